"""Plans, subscriptions and their history, and exceptions to limits."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models.functions import Now

from billing.enums import PlanRequirement, choices_of
from tenants.models import OwnedByOrganization

_TOTAL = "The sum over all nodes of an organization’s clusters, also suspended ones. Empty: no limit."


class Plan(models.Model):
    """The limits for organizations on this plan. Organizations without a subscription use the `free` plan."""

    slug = models.SlugField(primary_key=True, max_length=32)
    name = models.CharField(max_length=50)
    max_clusters = models.PositiveIntegerField("cluster limit")
    max_members = models.PositiveIntegerField("member limit")
    max_credentials_per_cluster = models.PositiveIntegerField("credential limit per cluster")
    max_memory_mib = models.PositiveIntegerField("memory limit in MiB", null=True, blank=True, help_text=_TOTAL)
    max_disk_mib = models.PositiveIntegerField("disk limit in MiB", null=True, blank=True, help_text=_TOTAL)
    is_offered = models.BooleanField(
        "offered",
        default=False,
        db_default=False,
        help_text="Under the service rules, visitors see this plan, and owners can choose it and leave it.",
    )
    requirement = models.CharField(
        "anything priced requires",
        max_length=8,
        blank=True,
        choices=choices_of(PlanRequirement),
        default="",
        db_default="",
        help_text="Empty: nothing. Applies under the service rules. An operator’s approval also stands in for a card.",
    )

    def __str__(self) -> str:
        return self.name


class Subscription(OwnedByOrganization):
    """The plan an organization is on."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    plan = models.ForeignKey(Plan, on_delete=models.PROTECT, related_name="subscriptions")
    trial_until = models.DateTimeField(null=True, blank=True, help_text="Everything is free from now until this time.")
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="subscription_once")]

    def __str__(self) -> str:
        return f"{self.organization} on {self.plan}"


class PastSubscription(OwnedByOrganization):
    """What applied to an organization up to a change of its subscription. Only a trigger writes these rows.

    A row records the state that ended, so a subscription that has never changed needs none. Without `plan`, the
    organization had no subscription.
    """

    # No constraint: a plan without prices may be deleted after its last subscriber has left.
    plan = models.ForeignKey(Plan, null=True, on_delete=models.DO_NOTHING, db_constraint=False, related_name="+")
    trial_until = models.DateTimeField(null=True)
    until = models.DateTimeField()


class LimitException(OwnedByOrganization):
    """One organization's own limits, on whichever plan it is. An empty field leaves the plan's limit in force."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    max_clusters = models.PositiveIntegerField("cluster limit", null=True, blank=True)
    max_members = models.PositiveIntegerField("member limit", null=True, blank=True)
    max_credentials_per_cluster = models.PositiveIntegerField("credential limit per cluster", null=True, blank=True)
    max_memory_mib = models.PositiveIntegerField("memory limit in MiB", null=True, blank=True)
    max_disk_mib = models.PositiveIntegerField("disk limit in MiB", null=True, blank=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="limit_exception_once")]

    def __str__(self) -> str:
        return f"Limits of {self.organization}"
