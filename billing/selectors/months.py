"""A month's lines: those of its invoice, or what an invoice would have if the month ended now."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import JSONField, Q
from django.db.models.expressions import RawSQL

from billing.enums import InvoiceKind
from billing.models import Invoice, InvoiceLine
from billing.pricing.periods import Period
from billing.selectors.lines import build_lines, select_resources
from billing.selectors.statements import MonthlyStatement, compute_statements

# Read with the invoice, so that tags cost no statement.
_TAGS = RawSQL(
    "SELECT jsonb_object_agg(id, tags) FROM billing_resource "
    "WHERE organization_id = billing_invoice.organization_id AND tags <> '{}'",
    (),
    output_field=JSONField(),
)


@dataclass(frozen=True, slots=True)
class BilledMonth:
    """An organization's month. Without an `invoice`, its lines are not stored."""

    currency: str
    lines: list[InvoiceLine]
    # The latest, by resource id.
    tags: dict[str, Mapping[str, str]]
    invoice: Invoice | None = None

    @property
    def net(self) -> int:
        """The sum of the lines."""
        return sum(line.amount for line in self.lines)


def load_months(
    organization_ids: Collection[UUID],
    period: Period,
    *,
    now: datetime,
    known: Mapping[UUID, MonthlyStatement] | None = None,
    as_first_issued: bool = False,
) -> dict[UUID, BilledMonth]:
    """Return these organizations' months. The number of queries does not depend on theirs.

    A caller that has all their statements already passes them as `known`. An invoice that was issued again gives way
    to its last replacement, unless `as_first_issued` is set.
    """
    invoices = Invoice.objects.filter(
        Q(replaces=None) if as_first_issued else Q(replacements=None),
        organization_id__in=organization_ids,
        month=period.month,
        kind=InvoiceKind.INVOICE,
    )
    months = {
        invoice.organization_id: BilledMonth(invoice.currency, list(invoice.lines.all()), invoice.tags or {}, invoice)
        for invoice in invoices.annotate(tags=_TAGS).prefetch_related("lines")
    }
    if waiting := set(organization_ids) - set(months):
        statements = {key: known[key] for key in waiting} if known else compute_statements(waiting, period, now=now)
        months |= {key: BilledMonth(statement.currency, [], {}) for key, statement in statements.items()}
        resources = select_resources(waiting)
        for row in resources:
            months[row.organization_id].tags[str(row.id)] = row.tags
        for line in build_lines([Invoice(organization_id=key) for key in waiting], statements, resources):
            months[line.organization_id].lines.append(line)
    return months
