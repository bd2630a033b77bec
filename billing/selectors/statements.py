"""A month's charges. The usage page shows them while they grow, and an invoice stores them at the end."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from billing.pricing.adjustments import apply_adjustments
from billing.pricing.periods import Period
from billing.pricing.rating import Charge, Terms, rate_month
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.adjustments import load_late_charges, load_open_adjustments
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage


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


def compute_statements(
    organization_ids: Collection[UUID], period: Period, *, now: datetime
) -> dict[UUID, MonthlyStatement]:
    """Return these organizations' statements as they stand now. The number of queries does not depend on theirs."""
    until = min(period.until, now.replace(microsecond=0))
    currencies = load_currencies(organization_ids, period)
    parts = measure_terms(currencies, period, until=until)
    statements = {
        key: MonthlyStatement(period, until, currency, list(rate_month(parts[key], until=until)))
        for key, currency in currencies.items()
    }
    _add_adjustments(statements, period, until)
    return statements


def measure_terms(
    currencies: Mapping[UUID, str], period: Period, *, until: datetime
) -> dict[UUID, list[tuple[Terms, list[Usage]]]]:
    """Return all terms of the month, also those that have not begun, each with its usage up to `until`."""
    all_terms = load_terms(currencies, period)
    begun = [(key, terms) for key in all_terms for terms in all_terms[key] if terms.since < until]
    windows = [UsageWindow(key, terms.since, min(terms.until, until)) for key, terms in begun]
    usage = {(it.organization_id, it.since): used for it, used in zip(windows, measure_usage(windows), strict=True)}
    return {key: [(terms, usage.get((key, terms.since), [])) for terms in all_terms[key]] for key in all_terms}


def _add_adjustments(statements: dict[UUID, MonthlyStatement], period: Period, until: datetime) -> None:
    currencies = {key: statement.currency for key, statement in statements.items()}
    for key, charges in load_late_charges(currencies, period, until=until).items():
        statements[key].charges.extend(charges)
    for key, adjustments in load_open_adjustments(currencies, period).items():
        statements[key].charges.extend(apply_adjustments(period, statements[key].net, adjustments))
