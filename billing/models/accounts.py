"""Who is billed, and who bills."""

from __future__ import annotations

import uuid
from decimal import Decimal

from django.contrib.postgres.fields import ArrayField
from django.core.validators import MaxValueValidator, MinValueValidator
from django.db import models

from billing.enums import VatIdStatus
from billing.pricing.periods import Period
from tenants.models import OwnedByOrganization

NO_VAT_CHECK: dict[str, object] = {
    "checked_vat_id": "",
    "vat_status": VatIdStatus.UNCONFIRMED,
    "vat_evidence": {},
    "vat_confirmed_through": None,
    "vat_error": "",
    "vat_retry_at": None,
}


class PartyDetails(models.Model):
    """What an invoice says about either party."""

    legal_name = models.CharField(max_length=200, blank=True)
    street = models.CharField(max_length=200, blank=True)
    postcode = models.CharField(max_length=20, blank=True)
    city = models.CharField(max_length=100, blank=True)
    country = models.CharField(max_length=2, blank=True)
    vat_id = models.CharField(max_length=30, blank=True, verbose_name="VAT ID")
    email = models.EmailField(blank=True, verbose_name="e-mail address")

    class Meta:
        abstract = True


class BillingAccount(OwnedByOrganization, PartyDetails):
    """An organization's details for its invoices. Without this row it has its name, and the default currency."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    currency = models.CharField(max_length=3)
    # The last month of each, such as {"2026-11": "EUR"}. `currency` applies after them.
    former_currencies = models.JSONField(default=dict, editable=False)
    reference = models.CharField(max_length=100, blank=True, help_text="A cost centre or a purchase order.")
    cc_emails = ArrayField(
        models.EmailField(), default=list, db_default=[], blank=True, verbose_name="further e-mail addresses"
    )
    due_days = models.PositiveSmallIntegerField(
        "days to pay",
        null=True,
        blank=True,
        validators=[MaxValueValidator(365)],
        help_text="Applies to invoices that become final from now on. Empty: the installation’s term.",
    )
    # The last check. It counts only while `checked_vat_id` is the account's ID.
    checked_vat_id = models.CharField(max_length=30, default="", db_default="", editable=False)
    vat_status = models.CharField(max_length=12, default="unconfirmed", db_default="unconfirmed", editable=False)
    vat_evidence = models.JSONField(default=dict, db_default={}, editable=False)
    # The last month of usage that the confirmation covers.
    vat_confirmed_through = models.DateField(null=True, editable=False)
    vat_error = models.TextField(default="", db_default="", editable=False)
    vat_retry_at = models.DateTimeField(null=True, editable=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="billing_account_once")]

    def __str__(self) -> str:
        return str(self.organization)

    @property
    def has_address(self) -> bool:
        """Whether the address is complete. Not every country has postcodes."""
        return bool(self.street and self.city and self.country)

    @property
    def vat_id_status(self) -> VatIdStatus:
        """What the last check of the present VAT ID found."""
        return VatIdStatus(self.vat_status) if self.checked_vat_id == self.vat_id else VatIdStatus.UNCONFIRMED

    def currency_in(self, period: Period) -> str:
        """Return the currency of a month's charges."""
        later = [month for month in self.former_currencies if month >= str(period)]
        return str(self.former_currencies[min(later)]) if later else self.currency


class Seller(PartyDetails):
    """Who issues the invoices. Without this one row, invoices allocate costs inside a company and have no tax."""

    id = models.PositiveSmallIntegerField(primary_key=True, default=1, editable=False)
    tax_percent = models.DecimalField(
        max_digits=5,
        decimal_places=2,
        null=True,
        blank=True,
        validators=[MinValueValidator(Decimal(0)), MaxValueValidator(Decimal(100))],
        verbose_name="domestic tax rate",
        help_text="In percent, for buyers in the seller’s country. If empty: the standard rate in the EU, else no tax.",
    )
    iban = models.CharField(max_length=42, blank=True, verbose_name="IBAN", help_text="For payment by bank transfer.")
    legal_notice = models.CharField(
        max_length=300, blank=True, help_text="Printed on every invoice, such as the trade register and the directors."
    )

    class Meta:
        verbose_name_plural = "seller"
        constraints = [models.CheckConstraint(condition=models.Q(id=1), name="billing_seller_once")]

    def __str__(self) -> str:
        return self.legal_name
