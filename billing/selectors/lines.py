"""Turns charges into lines, for an invoice to store or an export to show."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from billing.models import Invoice, InvoiceLine, Resource
from billing.pricing.descriptions import describe_charge
from billing.pricing.rating import Charge
from billing.selectors.statements import MonthlyStatement


def build_lines(drafts: Sequence[Invoice], statements: Mapping[UUID, MonthlyStatement]) -> list[InvoiceLine]:
    """Return the drafts' unsaved lines, from their organizations' statements. One query."""
    rows = Resource.objects.filter(organization_id__in=[draft.organization_id for draft in drafts])
    resources = {
        key: {"name": name, "region": region} for key, name, region in rows.values_list("pk", "name", "region")
    }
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
