"""The part of a month's charges that has not become money, and probably never will."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime
from fractions import Fraction

from django.db.models import Q, Sum

from billing.enums import PaymentMethod, PaymentOutcome
from billing.models import Invoice, Payment
from billing.pricing.money import round_amount
from billing.pricing.periods import Period
from billing.providers import has_provider
from billing.selectors.arrears import query_debtors
from billing.selectors.balances import query_unpaid
from billing.selectors.holds import WAITS_FOR_BUYER
from billing.selectors.statements import compute_statements


@dataclass(frozen=True, slots=True)
class Uncollectable:
    """Amounts by currency, without tax.

    Attributes:
        doubtful: overdue invoices, drafts that lack the buyer's details, and all that debtors have run up since.
    """

    written_off: Counter[str] = field(default_factory=Counter)
    doubtful: Counter[str] = field(default_factory=Counter)


def sum_uncollectable(period: Period, now: datetime) -> Uncollectable:
    """Return what `sum_revenue` includes for a month, although it cannot be collected."""
    found = Uncollectable()
    write_offs = Payment.objects.filter(
        invoice__month=period.month, method=PaymentMethod.WRITE_OFF, outcome=PaymentOutcome.SUCCEEDED
    )
    amounts = dict(write_offs.values_list("invoice").annotate(total=Sum("amount")).filter(total__gt=0))
    for invoice in Invoice.objects.filter(pk__in=amounts):
        found.written_off[invoice.currency] += _without_tax(amounts[invoice.pk], invoice)
    if not has_provider():
        return found

    debtors = set(query_debtors())
    is_debtors = Q(organization__in=debtors)
    for unpaid in query_unpaid().filter(is_debtors | Q(due_on__lt=now.date()), month=period.month):
        found.doubtful[unpaid.currency] += _without_tax(unpaid.balance, unpaid)
    documents = Invoice.objects.filter(month=period.month)
    for draft in documents.filter(is_debtors | WAITS_FOR_BUYER, number=""):
        found.doubtful[draft.currency] += draft.net
    if unbilled := debtors.difference(documents.filter(is_debtors).values_list("organization", flat=True)):
        for statement in compute_statements(unbilled, period, now=now).values():
            found.doubtful[statement.currency] += statement.net
    return found


def _without_tax(amount: int, invoice: Invoice) -> int:
    return round_amount(Fraction(amount * invoice.net, invoice.total or 1))
