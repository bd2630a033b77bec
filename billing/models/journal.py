"""When payments began and ceased to count, so that the journal of a past month never changes."""

from __future__ import annotations

from django.db import models

from billing.models.invoices import Invoice
from billing.models.payments import Payment
from tenants.models import OwnedByOrganization


class PaymentPosting(OwnedByOrganization):
    """A change of what a payment settles of an invoice. A trigger on the payments writes these rows.

    A payment's own row changes later, as when a dispute is won or a refund fails.
    """

    payment = models.ForeignKey(Payment, on_delete=models.CASCADE, related_name="+")
    invoice = models.ForeignKey(Invoice, on_delete=models.DO_NOTHING, related_name="+")
    amount = models.BigIntegerField()
    # Whether it is one of the two rows that move a payment from an invoice to its replacement.
    is_move = models.BooleanField()
    posted_at = models.DateTimeField(db_index=True)

    def __str__(self) -> str:
        return str(self.payment)
