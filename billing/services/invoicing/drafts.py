"""Stores statements as draft invoices."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import fields
from datetime import datetime
from functools import cache
from uuid import UUID, uuid5

from django.db import connection

from billing.enums import ChargeKind, InvoiceKind
from billing.models import DraftProgress, Invoice, InvoiceLine
from billing.models.invoices import PARTY_AND_TAX_FIELDS
from billing.pricing.periods import Period
from billing.pricing.tax import Party, choose_tax_rule
from billing.selectors.accounts import load_buyers, load_seller, load_vat_rates
from billing.selectors.lines import build_lines
from billing.selectors.sizes import load_size_names
from billing.selectors.statements import MonthlyStatement, compute_statements

_COLUMNS = [field.attname for field in InvoiceLine._meta.fields if not field.primary_key]
_INSERT_LINES = (
    f"INSERT INTO billing_invoiceline ({', '.join(_COLUMNS)})"  # noqa: S608 - the model's own columns
    f" SELECT {', '.join(_COLUMNS)} FROM json_populate_recordset(NULL::billing_invoiceline, %s::json)"
)


def write_drafts(
    *, organization_ids: Collection[UUID], period: Period, now: datetime, review_until: datetime
) -> list[Invoice]:
    """Draft an ended period for those of these organizations that need an invoice. Needs `lock_invoices`."""
    invoiced = Invoice.objects.filter(organization_id__in=organization_ids, month=period.month)
    waiting = set(organization_ids) - set(invoiced.values_list("organization_id", flat=True))
    statements = compute_statements(waiting, period, now=period.until)
    drafts = [
        Invoice(
            # A second draft keeps the address of the first, even if a restore has removed that one.
            id=uuid5(organization_id, str(period)),
            organization_id=organization_id,
            kind=InvoiceKind.INVOICE,
            month=period.month,
            created_at=now,
            review_until=review_until,
            currency=statement.currency,
            net=statement.net,
        )
        for organization_id, statement in statements.items()
        if needs_invoice(statement)
    ]
    set_parties_and_tax(drafts)
    Invoice.objects.bulk_create(drafts)
    lines, size_names = build_lines(drafts, statements), load_size_names()
    for line in lines:
        line.size_name = size_names.get(line.size, "")
    _insert_lines(lines)
    return drafts


def set_parties_and_tax(drafts: Sequence[Invoice]) -> None:
    """Copy today's seller and buyers into the drafts, with the tax of each draft's month. The caller saves them."""
    seller, buyers = load_seller(), load_buyers([draft.organization_id for draft in drafts])
    load_rates = cache(load_vat_rates)
    months = DraftProgress.objects.filter(month__in={draft.month for draft in drafts})
    standard_rates = dict(months.values_list("month", "standard_rates"))
    for draft in drafts:
        buyer = buyers[draft.organization_id]
        rule = choose_tax_rule(seller, buyer, load_rates(Period(draft.month)), standard_rates.get(draft.month))
        draft.seller, draft.buyer = _to_json(seller), _to_json(buyer)
        draft.tax_category, draft.tax_percent, draft.tax = rule.category, rule.percent, rule.apply(draft.net)


def refresh_drafts() -> None:
    """Give all drafts the tax that they would get if they became final now. Needs `lock_invoices`."""
    drafts = list(Invoice.objects.filter(number=""))
    before = {draft.pk: draft.tax_rule for draft in drafts}
    set_parties_and_tax(drafts)
    Invoice.objects.bulk_create(
        [draft for draft in drafts if draft.tax_rule != before[draft.pk]],
        batch_size=1000,
        update_conflicts=True,
        unique_fields=["id"],
        update_fields=PARTY_AND_TAX_FIELDS,
    )


def _to_json(party: Party) -> dict[str, str]:
    # `asdict` copies each value deeply, which took a twentieth of a run.
    return {field.name: getattr(party, field.name) for field in fields(party)}


def _insert_lines(lines: Sequence[InvoiceLine]) -> None:
    # `bulk_create` would prepare each of a month's million values in Python, and row-level security forbids COPY.
    rows = [{column: getattr(line, column) for column in _COLUMNS} for line in lines]
    with connection.cursor() as cursor:
        cursor.execute(_INSERT_LINES, [json.dumps(rows, default=str)])


def needs_invoice(statement: MonthlyStatement) -> bool:
    """Return whether to invoice it. An invoice over nothing only serves as the record of where an adjustment went."""
    return statement.net > 0 or any(
        charge.amount for charge in statement.charges if charge.kind is ChargeKind.ADJUSTMENT
    )
