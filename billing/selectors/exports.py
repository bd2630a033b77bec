"""Finds what an organization's exports contain."""

from __future__ import annotations

from uuid import UUID

from billing.documents.exports import ExportedMonth
from billing.enums import InvoiceKind
from billing.models import Invoice
from billing.pricing.periods import Period
from billing.selectors.accounts import load_buyers, load_seller
from billing.selectors.lines import build_lines
from billing.selectors.statements import compute_statements
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


def export_month(actor: Actor, month: str = "") -> ExportedMonth:
    """Return the charges of a month such as `2026-11`, by default this one. Raises `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    period = Period.parse(month) if month else Period.at(database_now())
    invoices = Invoice.objects.for_organization(actor.organization)
    invoice = invoices.filter(kind=InvoiceKind.INVOICE, month=period.month).first()
    return _read_invoice(invoice) if invoice else _read_statement(actor.organization, period)


def _read_invoice(invoice: Invoice) -> ExportedMonth:
    return ExportedMonth(
        organization_id=invoice.organization_id,
        period=invoice.period,
        until=invoice.period.until,
        currency=invoice.currency,
        seller_name=invoice.seller["name"],
        buyer_name=invoice.buyer["name"],
        invoice_number=invoice.number,
        lines=list(invoice.lines.all()),
    )


def _read_statement(organization_id: UUID, period: Period) -> ExportedMonth:
    statement = compute_statements([organization_id], period, now=database_now())[organization_id]
    return ExportedMonth(
        organization_id=organization_id,
        period=period,
        until=statement.until,
        currency=statement.currency,
        seller_name=load_seller().name,
        buyer_name=load_buyers([organization_id])[organization_id].name,
        invoice_number="",
        lines=build_lines([Invoice(organization_id=organization_id)], {organization_id: statement}),
    )
