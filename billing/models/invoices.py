"""What was billed. An invoice copies all that it shows, so later changes elsewhere do not alter it."""

from __future__ import annotations

import uuid

from django.db import models

from billing.enums import ChargeKind, InvoiceKind, Meter, TaxCategory, choices_of
from tenants.models import OwnedByOrganization


class Invoice(OwnedByOrganization):
    """An invoice or a credit note. It is a draft until it has a number."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(max_length=12, choices=choices_of(InvoiceKind))
    month = models.DateField()
    credits = models.ForeignKey("self", null=True, blank=True, on_delete=models.PROTECT, related_name="credit_notes")
    review_until = models.DateTimeField()
    number = models.CharField(max_length=32, blank=True)
    issued_on = models.DateField(null=True, blank=True)
    due_on = models.DateField(null=True, blank=True)
    # Both are a `tax.Party`.
    seller = models.JSONField()
    buyer = models.JSONField()
    currency = models.CharField(max_length=3)
    tax_category = models.CharField(max_length=2, choices=choices_of(TaxCategory))
    tax_percent = models.DecimalField(max_digits=5, decimal_places=2)
    net = models.BigIntegerField()
    tax = models.BigIntegerField()

    def __str__(self) -> str:
        return self.number or f"Draft for {self.month:%B %Y}"

    @property
    def total(self) -> int:
        """The amount with tax."""
        return self.net + self.tax


class InvoiceLine(OwnedByOrganization):
    """A stored `rating.Charge`. Only usage has a meter, a tier and shares."""

    invoice = models.ForeignKey(Invoice, on_delete=models.CASCADE, related_name="lines")
    position = models.PositiveSmallIntegerField()
    kind = models.CharField(max_length=12, choices=choices_of(ChargeKind))
    description = models.CharField(max_length=200)
    since = models.DateTimeField()
    until = models.DateTimeField()
    price_book = models.CharField(max_length=100, blank=True)
    meter = models.CharField(max_length=16, choices=choices_of(Meter), blank=True)
    size = models.CharField(max_length=32, blank=True)
    quantity = models.BigIntegerField(default=0)
    above = models.BigIntegerField(default=0)
    price = models.BigIntegerField(default=0)
    per = models.PositiveIntegerField(default=1)
    amount = models.BigIntegerField()
    # For each resource: its `id`, `name`, `region`, `quantity` and `amount`.
    shares = models.JSONField(default=list)

    class Meta:
        ordering = ["position"]
