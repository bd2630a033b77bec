"""What the documents say about a stored invoice, in the same words in each format."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, date, timedelta

from billing.enums import Meter, TaxCategory
from billing.models import Invoice, InvoiceLine
from billing.pricing.descriptions import describe_quantity, describe_tier
from billing.pricing.money import format_money

TAX_NOTES = {
    TaxCategory.STANDARD: "",
    TaxCategory.REVERSE_CHARGE: "Reverse charge: the buyer accounts for the VAT (Article 196, Directive 2006/112/EC).",
    TaxCategory.OUT_OF_SCOPE: "Not subject to VAT.",
}


@dataclass(frozen=True, slots=True)
class ShareText:
    """A resource's part of a line."""

    name: str
    quantity: str
    amount: str


def name_file(invoice: Invoice, suffix: str) -> str:
    """Return a file name such as `INV-000117.pdf`."""
    return f"{invoice.number or f'draft-{invoice.period}'}.{suffix}"


def describe_allocation(invoice: Invoice) -> str:
    """Say that an invoice needs no payment, or nothing."""
    is_allocated = invoice.is_allocated and invoice.due_on and invoice.total
    return "This invoice is allocated to your cost centre. There is nothing to pay." if is_allocated else ""


def describe_replacement(invoice: Invoice) -> str:
    """Say which invoice this one replaces, or nothing."""
    if invoice.replaces is None:
        return ""
    return (
        f"This invoice replaces {invoice.replaces}, which is credited. What you have paid for it counts for this one."
    )


def describe_payment_terms(invoice: Invoice) -> str:
    """Return how to pay by transfer, or nothing. The words must stay true however the invoice is settled later."""
    if not (invoice.due_on and invoice.payable > 0 and invoice.seller["iban"]):
        return ""
    # An invoice of an earlier release keeps the words that it was issued with.
    otherwise = " or allocated to a cost centre" if invoice.is_allocated is None else ""
    return (
        f"Transfer nothing if this invoice is charged to your card{otherwise}, as its mail tells you. "
        f"Otherwise, pay by {invoice.due_on.day} {invoice.due_on:%B %Y}, with the reference {invoice.number}."
    )


def find_days(line: InvoiceLine) -> tuple[date, date]:
    """Return the first and the last day that a line covers."""
    return line.since.astimezone(UTC).date(), (line.until.astimezone(UTC) - timedelta(seconds=1)).date()


def describe_rule(line: InvoiceLine, currency: str) -> str:
    """Return the price rule of a line for usage, and nothing for any other."""
    if line.tier is None:
        return ""
    return describe_tier(Meter(line.meter), line.tier, currency)


def describe_shares(line: InvoiceLine, currency: str) -> list[ShareText]:
    """Return each resource's part, ordered by name."""
    return [
        ShareText(
            share["name"],
            describe_quantity(Meter(line.meter), share["quantity"]),
            format_money(share["amount"], currency),
        )
        for share in sorted(line.shares, key=lambda share: (share["name"], share["id"]))
    ]
