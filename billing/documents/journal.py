"""The entries of the seller's journal, and their table."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, date

from billing.documents.download import CSV, Download
from billing.documents.exports import Cell, format_csv
from billing.models import Invoice, PaymentPosting
from billing.pricing.money import to_decimal
from billing.pricing.periods import Period

_COLUMNS = (
    *(
        "Entry",
        "Date",
        "Kind",
        "Document",
        "Corrects",
        "Month of usage",
        "Organization ID",
        "Buyer",
        "Country",
        "VAT ID",
    ),
    *("Currency", "Amount", "Net", "Tax", "Tax category", "Tax rate", "Converted tax", "Tax currency"),
    *("Method", "Reference", "ID at Stripe"),
)


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """A document, or a posting of a payment for it. `amount` is what it adds to the buyer's debt."""

    id: str
    day: date
    kind: str
    document: Invoice
    amount: int
    reference: str
    net: int = 0
    tax: int = 0
    converted_tax: int = 0
    tax_currency: str = ""
    corrects: str = ""
    method: str = ""
    provider_id: str = ""


def enter_document(document: Invoice) -> JournalEntry:
    """Return the entry of a final invoice, or with negative amounts that of a credit note."""
    assert document.issued_on is not None
    sign = -1 if document.credits_id else 1
    converted = document.converted_tax
    return JournalEntry(
        id=document.number,
        day=document.issued_on,
        kind=document.kind,
        document=document,
        amount=sign * document.total,
        reference=document.buyer["reference"],
        net=sign * document.net,
        tax=sign * document.tax,
        converted_tax=sign * (converted.amount if converted else document.tax),
        tax_currency=converted.currency if converted else document.currency,
        corrects=str(document.credits or document.replaces or ""),
    )


def enter_posting(posting: PaymentPosting) -> JournalEntry:
    """Return the entry of a payment that has begun or ceased to count."""
    payment = posting.payment
    return JournalEntry(
        id=f"PAY-{posting.pk}",
        day=posting.posted_at.astimezone(UTC).date(),
        kind="move" if posting.is_move else payment.kind.value,
        document=posting.invoice,
        amount=-posting.amount,
        reference=payment.reference,
        method=payment.method,
        provider_id=payment.provider_id,
    )


def write_journal(period: Period, entries: Iterable[JournalEntry]) -> Download:
    """Return a table with one row for each entry."""
    text = format_csv(_COLUMNS, map(_describe_entry, entries))
    # Excel reads UTF-8 only after a byte order mark.
    return Download(f"journal-{period}.csv", f"{CSV}; charset=utf-8", text.encode("utf-8-sig"))


def _describe_entry(entry: JournalEntry) -> dict[str, Cell]:
    document = entry.document
    cells: dict[str, Cell] = {
        "Entry": entry.id,
        "Date": entry.day.isoformat(),
        "Kind": entry.kind,
        "Document": document.number,
        "Month of usage": str(document.period),
        "Organization ID": str(document.organization_id),
        "Buyer": document.buyer["name"],
        "Country": document.buyer["country"],
        "VAT ID": document.buyer["vat_id"],
        "Currency": document.currency,
        "Amount": to_decimal(entry.amount, document.currency),
        "Reference": entry.reference,
    }
    if entry.method:
        return cells | {"Method": entry.method, "ID at Stripe": entry.provider_id}
    return cells | {
        "Corrects": entry.corrects,
        "Net": to_decimal(entry.net, document.currency),
        "Tax": to_decimal(entry.tax, document.currency),
        "Tax category": document.tax_category,
        "Tax rate": document.tax_percent,
        "Converted tax": to_decimal(entry.converted_tax, entry.tax_currency),
        "Tax currency": entry.tax_currency,
    }
