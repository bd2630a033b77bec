"""Finds what an organization's exports contain."""

from __future__ import annotations

from uuid import UUID

from django.db.models import Max, Min, Q, Value
from django.db.models.functions import Coalesce

from billing.documents.exports import ExportedMonth, TimeInUse
from billing.enums import InvoiceKind
from billing.models import Invoice, UsageSpan
from billing.pricing.periods import Period
from billing.selectors.accounts import load_buyers, load_seller
from billing.selectors.months import load_months
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


def export_month(actor: Actor, month: str = "", *, with_tags: bool = False, as_invoiced: bool = False) -> ExportedMonth:
    """Return the charges of a month such as `2026-11`, by default this one. Raises `InvalidRequest`, `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    organization_id, now = actor.organization, database_now().replace(microsecond=0)
    period = Period.parse(month) if month else Period.at(now)
    billed = load_months([organization_id], period, now=now, as_first_issued=as_invoiced)[organization_id]
    invoice = billed.invoice
    return ExportedMonth(
        organization_id=organization_id,
        period=period,
        until=period.until if invoice else min(now, period.until),
        currency=billed.currency,
        seller_name=invoice.seller["name"] if invoice else load_seller().name,
        buyer_name=invoice.buyer["name"] if invoice else load_buyers([organization_id])[organization_id].name,
        invoice_number=invoice.number if invoice else "",
        lines=billed.lines,
        tags=billed.tags if with_tags else None,
        documents=[*filter(None, [invoice]), *_list_corrections(organization_id, period)] if as_invoiced else (),
        times_in_use=_load_times_in_use(organization_id, period),
    )


def _load_times_in_use(organization_id: UUID, period: Period) -> dict[str, list[TimeInUse]]:
    spans = UsageSpan.objects.for_organization(organization_id).filter(
        Q(until=None) | Q(until__gt=period.since), since__lt=period.until
    )
    rows = spans.values("resource", "meter", "size").annotate(
        first=Min("since"), last=Max(Coalesce("until", Value(period.until)))
    )
    times: dict[str, list[TimeInUse]] = {}
    for row in rows:
        times.setdefault(str(row["resource"]), []).append(
            TimeInUse(row["meter"], row["size"], row["first"], row["last"])
        )
    return times


def _list_corrections(organization_id: UUID, period: Period) -> list[Invoice]:
    """Credit notes and replacements count in their month of issue, because FinOps tools load no closed month again."""
    notes = Invoice.objects.for_organization(organization_id).filter(
        Q(kind=InvoiceKind.CREDIT_NOTE) | Q(replaces__isnull=False),
        issued_on__gte=period.month,
        issued_on__lt=period.next.month,
    )
    return list(notes.order_by("number").prefetch_related("lines"))
