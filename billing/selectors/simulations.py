"""What a budget would have done last month."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime, timedelta
from uuid import UUID

from billing.enums import Meter
from billing.models import Budget
from billing.pricing.periods import Period, start_of
from billing.pricing.projection import HISTORY
from billing.pricing.simulation import PastMonth, Simulation, cut_month, simulate
from billing.pricing.usage import UsageWindow
from billing.selectors.forecast import load_history
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage


def simulate_last_month(budget: Budget, development: Collection[UUID], now: datetime) -> Simulation:
    """Return what the budget would have done, had it been armed and allowed to suspend these resources."""
    key, rules, period = budget.organization_id, budget.rules, Period.at(now).previous
    terms = load_terms({key: budget.currency}, period)[key]
    intervals, midnights = cut_month(period, rules, terms), [start_of(day) for day in period.days]
    usage = measure_usage([UsageWindow(key, *interval) for interval in intervals])
    first_seconds = measure_usage([UsageWindow(key, at, at + timedelta(seconds=1)) for at in midnights])
    levels = ([used for used in second if used.meter is not Meter.INSTANCES] for second in first_seconds)
    month = PastMonth(
        period,
        terms,
        history=load_history([key], period.since - HISTORY, period.since)[key],
        usage=dict(zip(intervals, usage, strict=True)),
        levels=dict(zip(midnights, levels, strict=True)),
    )
    return simulate(rules, month, development)
