"""What is owed, as queries that the other selectors and the services share."""

from __future__ import annotations

from typing import Any

from django.db.models import BigIntegerField, F, Func, OuterRef, QuerySet, Subquery
from django.db.models.functions import Coalesce

from billing.enums import InvoiceKind, PaymentOutcome
from billing.models import Invoice, Payment


def query_balances() -> QuerySet[Any]:
    """Return the final invoices with `credited`, `settled` and `balance`. A negative balance is owed to the buyer."""
    credit_notes = Invoice.objects.filter(credits=OuterRef("pk")).exclude(number="")
    payments = Payment.objects.filter(invoice=OuterRef("pk"), outcome=PaymentOutcome.SUCCEEDED)
    return (
        Invoice.objects.filter(kind=InvoiceKind.INVOICE)
        .exclude(number="")
        .annotate(credited=_sum(credit_notes, F("net") + F("tax")), settled=_sum(payments, F("amount")))
        .annotate(balance=F("net") + F("tax") - F("credited") - F("settled"))
    )


def _sum(rows: QuerySet[Any], amount: Any) -> Coalesce:
    # Django would group by row for `Sum`.
    total = Func(amount, template="SUM(%(expressions)s)::bigint", output_field=BigIntegerField())
    return Coalesce(Subquery(rows.order_by().values(total=total)), 0, output_field=BigIntegerField())


def query_unpaid() -> QuerySet[Any]:
    """Return the invoices of `query_balances` for which the buyer still owes something."""
    return query_balances().filter(balance__gt=0)


def query_current(invoice: Invoice) -> QuerySet[Any]:
    """Return the one row of `query_balances` that takes this invoice's payments: itself, or its last replacement."""
    return query_balances().filter(organization=invoice.organization_id, month=invoice.month, replacements=None)
