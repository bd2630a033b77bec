"""The files of many invoices, for a ZIP file that is written after its request's transaction has ended."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any
from uuid import UUID

from django.db import transaction

from billing.documents.einvoice import explain_missing_xml, write_xml
from billing.documents.pdf import write_pdf
from billing.errors import PdfUnavailable
from billing.models import Invoice
from common.errors import Temporary


def write_documents(
    invoice_ids: Iterable[UUID], enter_scope: Callable[[], None], *, prefers_xml: bool = False
) -> Iterator[tuple[str, Iterable[Any]]]:
    """Yield the files for `stream_zip`. A server that cannot write PDFs lists them, and withholds nothing else.

    Args:
        enter_scope: gives each document's own transaction access to it.
        prefers_xml: only a document without XML gets a PDF, which takes far longer.
    """
    missing = []
    for invoice_id in invoice_ids:
        with transaction.atomic():
            enter_scope()
            invoice = Invoice.objects.get(pk=invoice_id)
            files = [] if explain_missing_xml(invoice) else [write_xml(invoice)]
            if not (files and prefers_xml):
                try:
                    files.append(write_pdf(invoice))
                except (PdfUnavailable, Temporary) as error:
                    missing.append({"number": invoice.number, "reason": error.message})
        yield from ((f"invoices/{it.name}", it.content) for it in files)
    if missing:
        yield "invoices/missing-pdfs", missing
