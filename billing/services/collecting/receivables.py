"""Takes in each final invoice and credit note once, and settles what needs no money."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now, TruncDate

from billing.enums import GIVEN_UP, TOO_SMALL, PaymentMethod
from billing.models import BillingAccount, Invoice, Payer, Payment, Receivable
from billing.providers import has_provider, load_provider
from billing.selectors.balances import query_balances, query_unpaid
from billing.selectors.charges import has_pending_charge
from billing.services.collecting.payments import build_payment, describe_payment, find_overdue_time
from billing.services.invoicing.numbers import lock_invoices, try_lock_invoices
from tenants import audit
from tenants.actor import SYSTEM

BATCH = 500


def query_new() -> QuerySet[Invoice]:
    """Return the final documents that are not taken in yet."""
    return Invoice.objects.exclude(number="").filter(receivable=None)


def take_in_invoices(*, now: datetime) -> int:
    """Take in a batch of new documents and return their number. Safe to run concurrently."""
    with transaction.atomic():
        # An invoice run may hold the lock for long, and the next run of this job comes soon.
        if not try_lock_invoices():
            return 0
        documents = list(query_new()[:BATCH])
        Receivable.objects.bulk_create(map(_build_receivable, documents))
        organization_ids = {document.organization_id for document in documents}
        accounts = BillingAccount.objects.filter(organization__in=organization_ids)
        cost_centres = dict(accounts.values_list("organization_id", "reference"))
        invoices = query_balances().filter(pk__in=[document.credits_id or document.pk for document in documents])
        minimums = _find_minimums({document.currency for document in documents})
        save_automatic_payments(
            [
                payment
                for invoice in invoices.prefetch_related("payments")
                for payment in _settle(invoice, cost_centres, minimums)
            ]
        )
        Payer.objects.filter(organization__in=organization_ids).update(due_at=now)
    return len(documents)


@lock_invoices()
def write_off_overdue(*, organization_id: UUID) -> None:
    """Give up the overdue invoices of an organization that was closed for its debt."""
    overdue = query_unpaid().filter(organization=organization_id, due_on__lt=TruncDate(Now()))
    save_automatic_payments(
        [
            build_payment(invoice, PaymentMethod.WRITE_OFF, invoice.balance, GIVEN_UP)
            for invoice in overdue.prefetch_related("payments")
            if not has_pending_charge(invoice)
        ]
    )


def save_automatic_payments(payments: list[Payment]) -> None:
    """Store and audit allocations, their reversals, and write-offs of small amounts."""
    Payment.objects.bulk_create(payments)
    audit.record_each(SYSTEM, action="payment.recorded", changes={row: describe_payment(row) for row in payments})


def _build_receivable(document: Invoice) -> Receivable:
    row = Receivable(organization_id=document.organization_id, invoice=document)
    if document.due_on and has_provider() and not document.is_allocated:
        row.check_at = find_overdue_time(document.due_on)
    return row


def _find_minimums(currencies: set[str]) -> dict[str, int]:
    return {currency: load_provider().find_minimum(currency) for currency in currencies if has_provider()}


def _settle(invoice: Any, cost_centres: Mapping[UUID, str], minimums: Mapping[str, int]) -> Iterator[Payment]:
    if invoice.balance < 0:
        yield from build_reversals(invoice)
    elif invoice.balance and (invoice.is_allocated or not has_provider()):
        cost_centre = cost_centres.get(invoice.organization_id, "")
        yield build_payment(invoice, PaymentMethod.ALLOCATION, invoice.balance, cost_centre)
    elif invoice.balance and invoice.balance < minimums[invoice.currency] and not has_pending_charge(invoice):
        yield build_payment(invoice, PaymentMethod.WRITE_OFF, invoice.balance, TOO_SMALL)


def build_reversals(invoice: Any) -> Iterator[Payment]:
    """Take a credit from what was written off or allocated, because nobody paid that. Only the rest is refunded."""
    credit = -invoice.balance
    for method in (PaymentMethod.WRITE_OFF, PaymentMethod.ALLOCATION):
        earlier = [row for row in invoice.payments.all() if row.method == method]
        amount = min(credit, sum(row.amount for row in earlier))
        if amount > 0:
            credit -= amount
            yield build_payment(invoice, method, -amount, earlier[0].reference)
