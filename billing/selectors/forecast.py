"""What the current month will cost."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import astuple, replace
from datetime import UTC, datetime
from uuid import UUID

from billing.enums import Meter
from billing.pricing.adjustments import apply_adjustments
from billing.pricing.periods import Period, start_of
from billing.pricing.projection import HISTORY, Forecast, price_forecast, project_usage
from billing.pricing.rating import Charge, rate, rate_month
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.statements import MonthlyStatement, measure_months, measure_terms
from billing.selectors.terms import load_terms
from billing.selectors.usage import group_levels, measure_usage, query_open_spans

__all__ = ["Forecast", "estimate_saving", "forecast_months", "list_month_windows", "price_further_usage"]


def forecast_months(organization_ids: Collection[UUID], now: datetime) -> dict[UUID, tuple[MonthlyStatement, Forecast]]:
    """Return each organization's statement so far, and its forecast. More organizations take no more queries."""
    now = now.replace(microsecond=0)
    period = Period.at(now)
    history = _load_history(organization_ids, start_of(now.astimezone(UTC).date()) - HISTORY, now)
    months = {}
    for key, month in measure_months(organization_ids, period, now=now, with_levels=True).items():
        rated = price_forecast(month.parts, project_usage(month.levels, history[key], now, month.sleepers), now)
        amounts = (amount + _sum(month.late) for amount in astuple(rated))
        forecast = Forecast(*(net + _sum(apply_adjustments(period, net, month.adjustments)) for net in amounts))
        months[key] = month.to_statement(), forecast
    return months


def list_month_windows(organization_ids: Collection[UUID], since: datetime, until: datetime) -> list[UsageWindow]:
    """Return a window for each organization and each month of a time."""
    return [UsageWindow(key, *part) for key in organization_ids for part in _split_by_month(since, until)]


def _load_history(organization_ids: Collection[UUID], since: datetime, until: datetime) -> dict[UUID, list[Usage]]:
    """Return the usage by day in a time that may span several months. One statement."""
    windows = list_month_windows(organization_ids, since, until)
    history = defaultdict(list)
    for window, usage in zip(windows, measure_usage(windows, by_day=True), strict=True):
        history[window.organization_id].extend(usage)
    return history


def _sum(charges: Iterable[Charge]) -> int:
    return sum(charge.amount for charge in charges)


def _split_by_month(since: datetime, until: datetime) -> Iterator[tuple[datetime, datetime]]:
    while since < until:
        end = min(Period.at(since).until, until)
        yield since, end
        since = end


def estimate_saving(
    organization_id: UUID, resource_id: UUID, size: str, *, share_paused: float, now: datetime
) -> tuple[int, str]:
    """Return how much less a month costs if a resource pauses for a share of it instead of never, and the currency.

    The organization's other resources count as they run now, because they share the tiers and the commitment.
    """
    period, currency = Period.at(now), load_currencies([organization_id], Period.at(now))[organization_id]
    present = next(it for it in load_terms({organization_id: currency}, period)[organization_id] if now < it.until)
    terms = replace(present, since=period.since, until=period.until)
    seconds = int((period.until - period.since).total_seconds())
    others = [
        replace(level, quantity=level.quantity * seconds)
        for level in group_levels(query_open_spans([organization_id]))[organization_id]
        if (level.resource_id, level.meter) != (resource_id, Meter.RUNNING_TIME)
    ]

    def price(share: float) -> int:
        running = Usage(resource_id, Meter.RUNNING_TIME, size, round(share * seconds))
        return _sum(rate(terms, [*others, running], until=period.until))

    return price(1) - price(1 - share_paused), currency


def price_further_usage(
    organization_id: UUID, period: Period, further: Sequence[tuple[Usage, datetime, datetime]], *, until: datetime
) -> int:
    """Return how much more a month would have cost so far. The terms between each usage's two times share it."""
    measured = measure_terms(load_currencies([organization_id], period), period, until=until)[organization_id]

    def split(start: datetime, end: datetime) -> list[float]:
        return [max((min(it.until, end, until) - max(it.since, start)).total_seconds(), 0) for it, _ in measured]

    enlarged = [(terms, list(usage)) for terms, usage in measured]
    for used, start, end in further:
        seconds = split(start, end)
        if not any(seconds):
            seconds = split(period.since, until)
        for (_, usage), own_seconds in zip(enlarged, seconds, strict=True):
            usage.append(replace(used, quantity=round(used.quantity * own_seconds / (sum(seconds) or 1))))
    return _sum(rate_month(enlarged, until=until)) - _sum(rate_month(measured, until=until))
