"""The rules under which an installation sells to the public, and what each organization has agreed to."""

from __future__ import annotations

import uuid

from django.core.validators import MaxValueValidator, MinValueValidator, URLValidator
from django.db import models
from django.db.models.functions import Now

from tenants.models import OwnedByOrganization

_WEB_ADDRESS = [URLValidator(schemes=["https", "http"])]


class ServiceRules(models.Model):
    """Without this one row, nothing is offered, no plan requires anything, and nobody is suspended automatically."""

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    terms_url = models.CharField("address of the terms", max_length=300, validators=_WEB_ADDRESS)
    terms_version = models.CharField(
        "version of the terms", max_length=40, help_text="Such as 2027-01. Owners are asked to accept each new one."
    )
    privacy_url = models.CharField("address of the privacy notice", max_length=300, validators=_WEB_ADDRESS)
    imprint_url = models.CharField("address of the imprint", max_length=300, blank=True, validators=_WEB_ADDRESS)
    support_email = models.EmailField("e-mail address of support")
    suspends_debtors = models.BooleanField("suspend and close organizations that do not pay", default=True)
    unused_days = models.PositiveSmallIntegerField(
        "days until a free cluster counts as unused",
        null=True,
        blank=True,
        default=30,
        validators=[MinValueValidator(7), MaxValueValidator(730)],
        help_text="It is then announced, suspended and deleted. Empty: never.",
    )
    notice_days = models.PositiveSmallIntegerField(
        "days after each notice",
        default=7,
        validators=[MinValueValidator(1), MaxValueValidator(90)],
        help_text="Two notices precede a suspension, and one more a deletion.",
    )
    return_days = models.PositiveSmallIntegerField(
        "days to return",
        default=21,
        validators=[MinValueValidator(7), MaxValueValidator(365)],
        help_text="From a suspension to the notice of deletion, and from a debtor’s deleted clusters to its closure.",
    )

    class Meta:
        verbose_name = verbose_name_plural = "service rules"
        constraints = [models.CheckConstraint(condition=models.Q(id=1), name="billing_service_rules_once")]

    def __str__(self) -> str:
        return "Service rules"


class TermsAcceptance(OwnedByOrganization):
    """An owner's acceptance of one version of the terms. The audit trail says who that was."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    version = models.CharField(max_length=40)
    url = models.CharField(max_length=300)
    accepted_at = models.DateTimeField(db_default=Now())

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization", "version"], name="terms_accepted_once")]

    def __str__(self) -> str:
        return f"Terms {self.version}"


class Approval(OwnedByOrganization):
    """An operator's word that an organization may run up costs, on any plan and without a card."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="approval_once")]

    def __str__(self) -> str:
        return f"Approval of {self.organization}"
