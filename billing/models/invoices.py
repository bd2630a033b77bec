"""What was billed. An invoice copies all that it shows, so later changes elsewhere do not alter it."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Now

from billing.enums import ChargeKind, InvoiceKind, Meter, TaxCategory, choices_of
from billing.pricing.exchange import ConvertedTax
from billing.pricing.holds import HoldReason
from billing.pricing.periods import Period
from billing.pricing.rating import Tier
from billing.pricing.tax import TaxRule, list_standard_rates
from tenants.models import OwnedByOrganization

MAX_REASON_LENGTH = 150
# What a draft takes from the current billing details until it is final.
PARTY_AND_TAX_FIELDS = ("seller", "buyer", "tax_category", "tax_percent", "tax")


class Invoice(OwnedByOrganization):
    """An invoice or a credit note. It is a draft until it has a number. From then on the database refuses changes."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(max_length=12, choices=choices_of(InvoiceKind))
    month = models.DateField()
    credits = models.ForeignKey("self", null=True, blank=True, on_delete=models.PROTECT, related_name="credit_notes")
    # The fully credited invoice of the same month that this one issues again. Final invoices are never deleted.
    replaces = models.ForeignKey(
        "self",
        null=True,
        editable=False,
        on_delete=models.DO_NOTHING,
        db_constraint=False,
        db_index=False,
        related_name="replacements",
    )
    created_at = models.DateTimeField()
    review_until = models.DateTimeField()
    number = models.CharField(max_length=32, blank=True)
    issued_on = models.DateField(null=True, blank=True)
    due_on = models.DateField(null=True, blank=True)
    # Whether it was issued without a payment provider. Null for drafts, and for those of earlier releases.
    is_allocated = models.BooleanField(null=True, editable=False)
    # Both are a `tax.Party`.
    seller = models.JSONField()
    buyer = models.JSONField()
    currency = models.CharField(max_length=3)
    tax_category = models.CharField(max_length=2, choices=choices_of(TaxCategory))
    tax_percent = models.DecimalField(max_digits=5, decimal_places=2)
    net = models.BigIntegerField()
    tax = models.BigIntegerField()
    # What had been paid for the replaced invoice when this one was issued.
    prepaid = models.BigIntegerField(default=0, db_default=0)
    # Both are set when it becomes final, if they apply: a `ConvertedTax`, and what confirmed the buyer's VAT ID.
    conversion = models.JSONField(null=True, blank=True)
    vat_evidence = models.JSONField(null=True, blank=True)
    hold_reasons = ArrayField(models.CharField(max_length=24), default=list, db_default=[], blank=True)
    mailed_reasons = ArrayField(models.CharField(max_length=24), default=list, db_default=[], blank=True)
    # From then on, a draft that waits for its buyer counts like an unpaid invoice.
    details_due_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organization", "month"],
                condition=Q(credits=None, replaces=None),
                name="invoice_first_of_month",
            ),
            models.UniqueConstraint(
                fields=["replaces"], condition=Q(replaces__isnull=False), name="invoice_replaced_once"
            ),
            models.UniqueConstraint(fields=["number"], condition=~Q(number=""), name="invoice_number_once"),
            models.CheckConstraint(condition=Q(net__gte=0, tax__gte=0), name="invoice_not_negative"),
        ]
        indexes = [models.Index(F("month"), F("organization"), condition=Q(number=""), name="invoice_drafts")]

    def __str__(self) -> str:
        return self.number or f"Draft for {self.month:%B %Y}"

    @property
    def total(self) -> int:
        """The amount with tax."""
        return self.net + self.tax

    @property
    def payable(self) -> int:
        """What its documents ask for. It is negative if more than the total was paid in advance."""
        return self.total - self.prepaid

    @property
    def period(self) -> Period:
        """The month that it is about."""
        return Period(self.month)

    @property
    def tax_rule(self) -> TaxRule:
        """How it is taxed."""
        return TaxRule(TaxCategory(self.tax_category), self.tax_percent)

    @property
    def is_final(self) -> bool:
        """Whether it has been issued."""
        return bool(self.number)

    @property
    def holds(self) -> list[HoldReason]:
        """Why it is still a draft after its review. The previous release finalizes one without clearing them."""
        return [] if self.number else [HoldReason(reason) for reason in self.hold_reasons]

    @property
    def waits_for_buyer(self) -> bool:
        """Whether the organization has to change its billing details."""
        return any(reason.is_for_buyer for reason in self.holds)

    @property
    def converted_tax(self) -> ConvertedTax | None:
        """The tax in the currency in which the seller owes it, if that is another."""
        return ConvertedTax(**self.conversion) if self.conversion else None


class Adjustment(OwnedByOrganization):
    """An operator's charge, or with a negative amount a credit. What no invoice line has used of it is still open."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    month = models.DateField(verbose_name="first month")
    currency = models.CharField(max_length=3)
    amount = models.BigIntegerField()
    reason = models.CharField(max_length=MAX_REASON_LENGTH)
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    def __str__(self) -> str:
        return self.reason


class InvoiceLine(OwnedByOrganization):
    """A stored `rating.Charge`. Only usage has a tier. Usage and late usage have a meter and shares."""

    invoice = models.ForeignKey(Invoice, on_delete=models.CASCADE, related_name="lines")
    position = models.PositiveSmallIntegerField()
    kind = models.CharField(max_length=12, choices=choices_of(ChargeKind))
    description = models.CharField(max_length=200)
    since = models.DateTimeField()
    until = models.DateTimeField()
    price_book = models.CharField(max_length=200, blank=True)
    meter = models.CharField(max_length=16, choices=choices_of(Meter), blank=True)
    size = models.CharField(max_length=32, blank=True)
    size_name = models.TextField(blank=True, default="", db_default="")
    quantity = models.BigIntegerField(default=0)
    above = models.BigIntegerField(default=0)
    price = models.BigIntegerField(default=0)
    per = models.PositiveIntegerField(default=1)
    amount = models.BigIntegerField()
    # For each resource: its `id`, `name`, `region`, `quantity` and `amount`.
    shares = models.JSONField(default=list)
    adjustment = models.ForeignKey(Adjustment, null=True, blank=True, on_delete=models.PROTECT, related_name="lines")

    class Meta:
        ordering = ["position"]

    def __str__(self) -> str:
        return self.description

    @property
    def title(self) -> str:
        """The description for people. Programs read the size's slug from `description`, so that keeps it."""
        return self.description.removesuffix(self.size) + self.size_name if self.size_name else self.description

    @property
    def tier(self) -> Tier | None:
        """The price rule of a line for usage."""
        return Tier(self.above, self.price, self.per) if self.kind == ChargeKind.USAGE else None


class DraftProgress(models.Model):
    """How far a month has been drafted. Organizations are drafted in the order of their ids."""

    month = models.DateField(primary_key=True)
    drafted_through = models.UUIDField(default=uuid.UUID(int=0))
    is_finished = models.BooleanField(default=False)
    # The package has no dates, so an upgrade would give a waiting draft the rate of a later month.
    standard_rates = models.JSONField(null=True, default=list_standard_rates)

    def __str__(self) -> str:
        return f"{self.month:%Y-%m}"


class NumberSeries(models.Model):
    """The last number of a kind of invoice. A sequence would leave a gap after each rollback.

    A series is held after the database was restored, because later numbers may have been issued.
    """

    kind = models.CharField(primary_key=True, max_length=12, choices=choices_of(InvoiceKind))
    last = models.PositiveIntegerField(default=0)
    is_held = models.BooleanField(default=False)

    class Meta:
        verbose_name_plural = "number series"

    def __str__(self) -> str:
        return f"{self.get_kind_display()} numbers"


class UnannouncedInvoice(models.Model):
    """A final invoice whose mails have not been queued yet."""

    invoice = models.OneToOneField(Invoice, primary_key=True, on_delete=models.CASCADE, related_name="+")

    def __str__(self) -> str:
        return str(self.invoice)
