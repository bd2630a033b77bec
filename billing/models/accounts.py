"""Who is billed."""

from __future__ import annotations

import uuid

from django.db import models

from tenants.models import OwnedByOrganization


class BillingAccount(OwnedByOrganization):
    """An organization's details for its invoices. Without this row it has its name, and the default currency."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    currency = models.CharField(max_length=3)
    legal_name = models.CharField(max_length=200, blank=True)
    street = models.CharField(max_length=200, blank=True)
    postcode = models.CharField(max_length=20, blank=True)
    city = models.CharField(max_length=100, blank=True)
    country = models.CharField(max_length=2, blank=True)
    vat_id = models.CharField(max_length=20, blank=True, verbose_name="VAT ID")
    email = models.EmailField(blank=True)
    reference = models.CharField(max_length=100, blank=True, help_text="A cost centre or a purchase order.")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organization"], name="billing_account_once")]

    def __str__(self) -> str:
        return str(self.organization)
