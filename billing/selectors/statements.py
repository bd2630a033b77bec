"""A month's charges. The usage page shows them while they grow, and an invoice stores them at the end."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from billing.models import LateCount
from billing.pricing.adjustments import OpenAdjustment, apply_adjustments
from billing.pricing.periods import Period
from billing.pricing.projection import Sleeper, Sleepers
from billing.pricing.rating import Charge, Terms, rate_month
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import choose_currencies, query_accounts
from billing.selectors.adjustments import (
    group_adjustments,
    load_late_charges,
    query_open_adjustments,
)
from billing.selectors.sleepers import SLEEPER_SOURCES
from billing.selectors.terms import load_terms
from billing.selectors.usage import group_levels, measure_usage, query_open_spans
from tenants.joint_reads import read_together


@dataclass(frozen=True, slots=True)
class MonthlyStatement:
    """An organization's charges from the start of a period up to `until`, without tax."""

    period: Period
    until: datetime
    currency: str
    charges: list[Charge]

    @property
    def net(self) -> int:
        """The sum of the charges."""
        return sum(charge.amount for charge in self.charges)


@dataclass(frozen=True, slots=True)
class MeasuredMonth:
    """What an organization's statement is computed from. Its forecast also needs `levels` and `sleepers`."""

    period: Period
    until: datetime
    currency: str
    parts: list[tuple[Terms, list[Usage]]]
    late: list[Charge]
    adjustments: list[OpenAdjustment]
    levels: list[Usage]
    sleepers: Sleepers

    def to_statement(self) -> MonthlyStatement:
        """Return the charges. No query."""
        charges = [*rate_month(self.parts, until=self.until), *self.late]
        charges.extend(apply_adjustments(self.period, sum(charge.amount for charge in charges), self.adjustments))
        return MonthlyStatement(self.period, self.until, self.currency, charges)


def compute_statements(
    organization_ids: Collection[UUID], period: Period, *, now: datetime
) -> dict[UUID, MonthlyStatement]:
    """Return these organizations' statements as they stand now. The number of queries does not depend on theirs."""
    return {key: month.to_statement() for key, month in measure_months(organization_ids, period, now=now).items()}


def measure_months(
    organization_ids: Collection[UUID], period: Period, *, now: datetime, with_levels: bool = False
) -> dict[UUID, MeasuredMonth]:
    """Return these organizations' months as they stand now. Three queries, unless there are late instances."""
    until = min(period.until, now.replace(microsecond=0))
    sources = SLEEPER_SOURCES if with_levels else []
    accounts, counts, open_adjustments, spans, *found = read_together(
        query_accounts(organization_ids),
        LateCount.objects.filter(organization_id__in=organization_ids, read_at__lt=until),
        query_open_adjustments(organization_ids, period),
        query_open_spans(organization_ids if with_levels else ()),
        *(source.query(organization_ids, now) for source in sources),
    )
    sleepers: dict[UUID, dict[UUID, Sleeper | None]] = defaultdict(dict)
    for source, rows in zip(sources, found, strict=True):
        for row in rows:
            sleepers[row.organization_id][row.pk] = source.describe(row)
    currencies = choose_currencies(organization_ids, accounts, period)
    parts, late = measure_terms(currencies, period, until=until), load_late_charges(currencies, period, counts)
    adjustments, levels = group_adjustments(currencies, open_adjustments), group_levels(spans)
    return {
        key: MeasuredMonth(period, until, currency, parts[key], late[key], adjustments[key], levels[key], sleepers[key])
        for key, currency in currencies.items()
    }


def measure_terms(
    currencies: Mapping[UUID, str], period: Period, *, until: datetime
) -> dict[UUID, list[tuple[Terms, list[Usage]]]]:
    """Return all terms of the month, also those that have not begun, each with its usage up to `until`."""
    all_terms = load_terms(currencies, period)
    begun = [(key, terms) for key in all_terms for terms in all_terms[key] if terms.since < until]
    windows = [UsageWindow(key, terms.since, min(terms.until, until)) for key, terms in begun]
    usage = {(it.organization_id, it.since): used for it, used in zip(windows, measure_usage(windows), strict=True)}
    return {key: [(terms, usage.get((key, terms.since), [])) for terms in all_terms[key]] for key in all_terms}
