"""Turns charges into lines, for an invoice to store or an export to show."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID

from billing.models import Invoice, InvoiceLine, Resource
from billing.pricing.descriptions import describe_charge
from billing.pricing.rating import Charge
from billing.selectors.statements import MonthlyStatement


def select_resources(organization_ids: Iterable[UUID]) -> Iterable[Any]:
    """Return what lines and reports say of these organizations' resources. One query, at the first iteration."""
    rows = Resource.objects.filter(organization_id__in=organization_ids)
    return rows.values_list("id", "organization_id", "name", "region", "tags", named=True)


def build_lines(
    drafts: Sequence[Invoice], statements: Mapping[UUID, MonthlyStatement], known: Iterable[Any] | None = None
) -> list[InvoiceLine]:
    """Return the drafts' unsaved lines from their statements. One query, unless `select_resources` is `known`."""
    rows = select_resources([draft.organization_id for draft in drafts]) if known is None else known
    resources = {row.id: {"name": row.name, "region": row.region} for row in rows}
    return [
        _build_line(draft, position, charge, resources)
        for draft in drafts
        for position, charge in enumerate(statements[draft.organization_id].charges, 1)
    ]


def _build_line(draft: Invoice, position: int, charge: Charge, resources: Mapping[UUID, dict[str, Any]]) -> InvoiceLine:
    line = InvoiceLine(
        organization_id=draft.organization_id,
        invoice_id=draft.pk,
        position=position,
        kind=charge.kind,
        description=describe_charge(charge),
        since=charge.terms.since,
        until=charge.terms.until,
        price_book=charge.terms.prices.title if charge.terms.prices else "",
        meter=charge.meter or "",
        size=charge.size,
        quantity=charge.quantity,
        amount=charge.amount,
        adjustment_id=charge.adjustment_id,
        shares=[
            {"id": str(share.resource_id), "quantity": share.quantity, "amount": share.amount}
            | resources[share.resource_id]
            for share in charge.shares
        ],
    )
    if charge.tier:
        line.above, line.price, line.per = charge.tier.above, charge.tier.price, charge.tier.per
    return line
