"""Numbers invoices and credit notes without gaps."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

from django.db import connection, transaction

from billing.enums import InvoiceKind
from billing.errors import NumbersHeld
from billing.models import Invoice, NumberSeries, PriceBook, UnannouncedInvoice
from billing.models.invoices import PARTY_AND_TAX_FIELDS
from billing.providers import has_provider
from billing.selectors.accounts import load_due_days
from billing.services.webhook_events import announce_invoices
from common.errors import Conflict, InvalidRequest
from tenants import audit
from tenants.actor import Actor
from tenants.services.webhooks.outbox import Event

_LOCK = "hashtext('flowplane.invoices')"
_PREFIXES = {InvoiceKind.INVOICE: "INV", InvoiceKind.CREDIT_NOTE: "CN"}
_SET_WHEN_ISSUED = (
    *("number", "issued_on", "due_on", *PARTY_AND_TAX_FIELDS),
    *("conversion", "vat_evidence", "hold_reasons", "is_allocated"),
)


@contextmanager
def lock_invoices() -> Iterator[None]:
    """Run the block in a transaction, as the only writer of invoices. A process that dies releases the lock."""
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute(f"SELECT pg_advisory_xact_lock({_LOCK})")
        yield


def try_lock_invoices() -> bool:
    """Take the lock of `lock_invoices` for the current transaction if it is free, and return whether it was."""
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT pg_try_advisory_xact_lock({_LOCK})")
        return bool(cursor.fetchone()[0])


def format_number(kind: InvoiceKind, counter: int) -> str:
    """Return a number as documents show it, such as `INV-000042`."""
    return f"{_PREFIXES[kind]}-{counter:06}"


def issue_drafts(*, kind: InvoiceKind, drafts: Sequence[Invoice], now: datetime) -> None:
    """Give stored drafts the next numbers, which makes them final. Needs `lock_invoices`. Raises `NumbersHeld`."""
    series, _ = NumberSeries.objects.get_or_create(kind=kind)
    if series.is_held:
        raise NumbersHeld(
            "The database was restored, so later numbers may have been issued already. An operator has to confirm the "
            "last number under “Number series”. Drafts are kept until then."
        )
    today = now.astimezone(UTC).date()
    due_days = load_due_days([draft.organization_id for draft in drafts])
    for draft in drafts:
        due_on = today + timedelta(days=due_days[draft.organization_id]) if kind is InvoiceKind.INVOICE else None
        series.last += 1
        draft.number, draft.issued_on, draft.due_on = format_number(kind, series.last), today, due_on
        draft.is_allocated = draft.is_allocated or not has_provider()
    series.save()
    # `bulk_update` would build a CASE with a branch for each row and field, which takes several times as long.
    Invoice.objects.bulk_create(drafts, update_conflicts=True, unique_fields=["id"], update_fields=_SET_WHEN_ISSUED)
    UnannouncedInvoice.objects.bulk_create(UnannouncedInvoice(invoice=draft) for draft in drafts)
    announce_invoices(Event.INVOICE_ISSUED, drafts)


@lock_invoices()
def hold_numbers() -> None:
    """Stop numbering, because the database is stale. An installation without prices has issued nothing."""
    if PriceBook.objects.exists() or NumberSeries.objects.exists():
        for kind in InvoiceKind:
            NumberSeries.objects.update_or_create(kind=kind, defaults={"is_held": True})


@lock_invoices()
def resume_numbers(*, actor: Actor, kind: InvoiceKind, last: int) -> None:
    """Continue a held series after the last number that was really issued. Raises `Conflict` or `InvalidRequest`."""
    series = NumberSeries.objects.filter(kind=kind, is_held=True).first()
    if series is None:
        raise Conflict("This series is not held, so it continues by itself.")
    if last < series.last:
        raise InvalidRequest(f"{format_number(kind, series.last)} has been issued. Enter {series.last} or more.")
    audit.record(actor, action="operator.numberseries.resumed", target=series, changes={"last": (series.last, last)})
    NumberSeries.objects.filter(kind=kind).update(last=last, is_held=False)
