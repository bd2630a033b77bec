"""The files behind the links on the pages for usage and invoices."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_GET

from billing.documents.einvoice import write_xml
from billing.documents.exports import ExportedMonth
from billing.documents.focus import write_focus
from billing.documents.pdf import write_pdf
from billing.documents.spreadsheet import write_spreadsheet
from billing.selectors.exports import export_month
from billing.selectors.invoices import get_invoice
from console.views.common import organization_page
from tenants.actor import Actor


@require_GET
@organization_page
def invoice_pdf(request: HttpRequest, actor: Actor, invoice_id: UUID) -> HttpResponse:
    """Send an invoice as PDF."""
    return write_pdf(get_invoice(actor, invoice_id)).to_response()


@require_GET
@organization_page
def invoice_xml(request: HttpRequest, actor: Actor, invoice_id: UUID) -> HttpResponse:
    """Send an invoice as XML."""
    return write_xml(get_invoice(actor, invoice_id)).to_response()


@require_GET
@organization_page
def usage_csv(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Send a month's charges for a spreadsheet."""
    return write_spreadsheet(_export(request, actor)).to_response()


@require_GET
@organization_page
def usage_focus(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Send a month's charges in the columns of FOCUS."""
    return write_focus(_export(request, actor)).to_response()


def _export(request: HttpRequest, actor: Actor) -> ExportedMonth:
    flags = {name: request.GET.get(name) == "true" for name in ("with_tags", "as_invoiced")}
    return export_month(actor, request.GET.get("month", ""), **flags)
