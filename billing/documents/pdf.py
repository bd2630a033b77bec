"""An invoice as PDF/A-3b. Only its rows and their dates go into it, so every download has the same bytes."""

from __future__ import annotations

import json
import subprocess
import sys
from datetime import UTC, datetime
from threading import Lock
from typing import Any

from django.db import connection
from django.template.loader import render_to_string
from stdnum import iban

from billing.documents import pdf_writer
from billing.documents.download import PDF, Download
from billing.documents.einvoice import explain_missing_xml, write_xml
from billing.documents.wording import (
    TAX_NOTES,
    describe_allocation,
    describe_payment_terms,
    describe_replacement,
    describe_rule,
    describe_shares,
    find_days,
    name_file,
)
from billing.enums import Meter, TaxCategory
from billing.errors import PdfUnavailable
from billing.models import Invoice, InvoiceLine
from billing.pricing.descriptions import describe_quantity
from billing.pricing.money import format_money
from billing.pricing.parties import list_countries
from billing.pricing.periods import start_of
from billing.pricing.tax import Party, TaxRule
from common import pools
from common.errors import Temporary

_TIMEOUT_SECONDS = 120
# Each child takes about 100 MB, and an export writes its PDFs with a download's slot.
_one_child = Lock()


def write_pdf(invoice: Invoice) -> Download:
    """Return the PDF, with the XML inside if there is one. Raises `PdfUnavailable` or `Temporary`."""
    pools.enter(pools.PDFS, is_read=True)
    created_at = start_of(invoice.issued_on) if invoice.issued_on else invoice.created_at.astimezone(UTC)
    html = render_to_string("billing/documents/invoice.html", _describe_invoice(invoice, created_at))
    xml = "" if explain_missing_xml(invoice) else write_xml(invoice).content.decode()
    with connection.cursor() as cursor:
        # The request's transaction waits for the child, and the database would end it after 30 s.
        cursor.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
    return Download(name_file(invoice, "pdf"), PDF, convert_html(html, xml, created_at))


def convert_html(html: str, xml: str, created_at: datetime) -> bytes:
    """Run `pdf_writer`, and return its PDF."""
    request = json.dumps({"html": html, "xml": xml, "created_at": created_at.isoformat()}).encode()
    # -P keeps the modules beside the program from hiding those of libraries.
    command = [sys.executable, "-P", pdf_writer.__file__]
    try:
        with _one_child:
            result = subprocess.run(command, input=request, capture_output=True, timeout=_TIMEOUT_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        raise Temporary("The PDF took too long to make. Try again in a minute.", retry_after_seconds=60) from None
    if result.returncode:
        is_missing = result.returncode == pdf_writer.LIBRARY_MISSING
        cause = "This server lacks the library Pango" if is_missing else "The program that writes PDFs failed"
        raise PdfUnavailable(
            "The PDF cannot be made. Tell an operator. The invoice’s page and its other downloads still work.",
            internal=f"{cause}: {result.stderr.decode(errors='replace')[-2000:]}",
        )
    return result.stdout


def _describe_invoice(invoice: Invoice, created_at: datetime) -> dict[str, Any]:
    seller, buyer = Party(**invoice.seller), Party(**invoice.buyer)
    category = TaxCategory(invoice.tax_category)
    lines = list(invoice.lines.all())
    amounts = {name: getattr(invoice, name) for name in ("net", "tax", "total", "prepaid", "payable")}
    return {
        "invoice": invoice,
        "title": f"{invoice.get_kind_display()} {invoice.number}" if invoice.is_final else "Draft invoice",
        "created_at": created_at.isoformat(timespec="seconds"),
        "seller": seller,
        "parties": [("From", seller.name, _list_details(seller)), ("To", buyer.name, _list_details(buyer))],
        "lines": [_describe_line(line, invoice) for line in lines],
        "price_books": sorted({line.price_book for line in lines} - {""}),
        "tax_rule": TaxRule(category, invoice.tax_percent) if category is TaxCategory.STANDARD else None,
        "tax_note": TAX_NOTES[category],
        "allocation": describe_allocation(invoice),
        "replacement": describe_replacement(invoice),
        "payment_terms": describe_payment_terms(invoice),
        "iban": iban.format(seller.iban),
        **{name: format_money(amount, invoice.currency) for name, amount in amounts.items()},
    }


def _list_details(party: Party) -> list[str]:
    place, country = f"{party.postcode} {party.city}".strip(), list_countries().get(party.country, party.country)
    vat_id, reference = party.vat_id and f"VAT ID {party.vat_id}", party.reference and f"Reference {party.reference}"
    return list(filter(None, (party.street, place, country, vat_id, party.email, reference)))


def _describe_line(line: InvoiceLine, invoice: Invoice) -> dict[str, Any]:
    is_whole_month = (line.since, line.until) == (invoice.period.since, invoice.period.until)
    return {
        "row": line,
        "days": None if is_whole_month else find_days(line),
        "rule": describe_rule(line, invoice.currency),
        "quantity": describe_quantity(Meter(line.meter), line.quantity) if line.meter else "",
        "amount": format_money(line.amount, invoice.currency),
        "shares": describe_shares(line, invoice.currency),
    }
