"""The pages of invoices and credit notes."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from billing.documents.einvoice import explain_missing_xml
from billing.selectors.invoices import get_invoice, list_invoices
from billing.selectors.payments import load_payment_states
from console.views.common import organization_page
from tenants.actor import Actor


@require_GET
@organization_page
def invoice_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the invoices and credit notes."""
    return render(request, "console/billing/invoices.html", {"invoices": list_invoices(actor)})


@require_GET
@organization_page
def invoice_page(request: HttpRequest, actor: Actor, invoice_id: UUID) -> HttpResponse:
    """Show one with its lines, each of which opens to its usage and its price rule."""
    invoice = get_invoice(actor, invoice_id)
    context = {
        "invoice": invoice,
        "has_xml": not explain_missing_xml(invoice),
        "payment": load_payment_states([invoice])[invoice.pk],
        "credit_notes": list(invoice.credit_notes.order_by("number")),
    }
    return render(request, "console/billing/invoice.html", context)
