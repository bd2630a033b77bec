"""What a budget would have done last month."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from billing.models import Budget
from billing.pricing.periods import Period
from billing.pricing.projection import HISTORY
from billing.pricing.simulation import PastMonth, Simulation, simulate
from billing.pricing.usage import UsageWindow
from billing.selectors.forecast import list_month_windows
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage


def simulate_last_month(budget: Budget, development: Collection[UUID], now: datetime) -> Simulation:
    """Return what the budget would have done, had it been armed and allowed to suspend these resources."""
    key, period = budget.organization_id, Period.at(now).previous
    all_terms = load_terms({key: budget.currency}, period)[key]
    windows = [UsageWindow(key, terms.since, terms.until) for terms in all_terms]
    measured = measure_usage(windows + list_month_windows([key], period.since - HISTORY, period.since), by_day=True)
    usage, history = measured[: len(windows)], [used for month in measured[len(windows) :] for used in month]
    return simulate(budget.rules, PastMonth(period, list(zip(all_terms, usage, strict=True)), history), development)
