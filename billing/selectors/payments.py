"""The payments of invoices, and the organizations that are behind with them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, datetime
from typing import Any
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import OuterRef, Q, Sum
from django.db.models.functions import Now, TruncDate

from billing.enums import PaymentMethod, PaymentOutcome
from billing.models import Invoice, Payment
from billing.providers import has_provider
from billing.selectors.balances import query_balances, query_unpaid

# If an invoice was settled in several ways, the first of these names it.
_SETTLED_LABELS = {
    PaymentMethod.CARD: "Paid",
    PaymentMethod.BANK_TRANSFER: "Paid",
    PaymentMethod.ALLOCATION: "Allocated",
    PaymentMethod.WRITE_OFF: "Written off",
}


@dataclass(frozen=True, slots=True)
class PaymentState:
    """Where an invoice stands. `outstanding` is negative if money is owed to the buyer."""

    label: str
    outstanding: int = 0

    @property
    def code(self) -> str:
        """The label for programs, such as `written_off`."""
        return self.label.lower().replace(" ", "_")


@dataclass(frozen=True, slots=True)
class Arrears:
    """An organization's overdue invoices. `restricted_from` is None until it has been warned."""

    organization_id: UUID
    organization_name: str
    currency: str
    outstanding: int
    invoices: int
    due_on: date
    restricted_from: datetime | None
    is_restricted: bool


def load_payment_states(invoices: Iterable[Invoice]) -> dict[UUID, PaymentState]:
    """Return the state of each invoice. A draft is `Draft`, and a final credit note `Issued`. One query."""
    states = {invoice.pk: PaymentState("Issued" if invoice.number else "Draft") for invoice in invoices}
    methods = Payment.objects.filter(invoice=OuterRef("pk"), outcome=PaymentOutcome.SUCCEEDED).values("method")
    # A method whose money has all gone back has settled nothing.
    methods = methods.annotate(net=Sum("amount")).filter(net__gt=0).values("method")
    rows = query_balances().filter(pk__in=states).annotate(methods=ArraySubquery(methods), today=TruncDate(Now()))
    return states | {row.pk: PaymentState(_choose_label(row), row.balance) for row in rows.defer("seller", "buyer")}


def _choose_label(row: Any) -> str:
    if row.balance > 0:
        return "Overdue" if has_provider() and row.due_on < row.today else "Open"
    if row.balance < 0:
        return "Refund due"
    if row.credited and row.credited == row.total:
        return "Credited"
    return next((label for method, label in _SETTLED_LABELS.items() if method in row.methods), "Nothing to pay")


def list_organizations_in_arrears(now: datetime) -> list[Arrears]:
    """Return the organizations with overdue invoices, one entry for each currency, longest overdue first. One query."""
    if not has_provider():
        return []
    # An invoice that was settled when it fell due needs no balance.
    may_be_open = Q(receivable=None) | Q(receivable__check_at__isnull=False) | Q(receivable__warned_at__isnull=False)
    overdue = query_unpaid().filter(may_be_open, due_on__lt=now.date()).order_by("due_on", "number")
    columns = ("organization_id", "organization__name", "currency", "balance", "due_on", "receivable__restricted_from")
    groups = defaultdict(list)
    for row in overdue.values_list(*columns, named=True):
        groups[row.organization_id, row.currency].append(row)
    return [_summarize(rows, now) for rows in groups.values()]


def _summarize(rows: list[Any], now: datetime) -> Arrears:
    oldest = rows[0]
    restricted_from = min(filter(None, (row.receivable__restricted_from for row in rows)), default=None)
    return Arrears(
        organization_id=oldest.organization_id,
        organization_name=oldest.organization__name,
        currency=oldest.currency,
        outstanding=sum(row.balance for row in rows),
        invoices=len(rows),
        due_on=oldest.due_on,
        restricted_from=restricted_from,
        is_restricted=restricted_from is not None and restricted_from <= now,
    )
