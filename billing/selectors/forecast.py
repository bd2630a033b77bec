"""What the current month will cost."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import astuple, replace
from datetime import UTC, datetime
from uuid import UUID

from billing.enums import Meter
from billing.models import UsageSpan
from billing.pricing.adjustments import apply_adjustments
from billing.pricing.periods import Period, start_of
from billing.pricing.projection import HISTORY, Forecast, price_forecast, project_usage
from billing.pricing.rating import Charge, rate
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.adjustments import load_late_charges, load_open_adjustments
from billing.selectors.statements import measure_terms
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage

__all__ = ["Forecast", "estimate_saving", "forecast_month", "forecast_months", "load_history"]


def forecast_month(organization_id: UUID, now: datetime) -> Forecast:
    """Return the forecast for the month of `now`."""
    return forecast_months([organization_id], now)[organization_id]


def forecast_months(organization_ids: Collection[UUID], now: datetime) -> dict[UUID, Forecast]:
    """Return these organizations' forecasts. The number of queries does not depend on theirs."""
    now = now.replace(microsecond=0)
    period, levels = Period.at(now), _load_levels(organization_ids)
    currencies = load_currencies(organization_ids, period)
    history = load_history(organization_ids, start_of(now.astimezone(UTC).date()) - HISTORY, now)
    late, adjustments = load_late_charges(currencies, period, until=now), load_open_adjustments(currencies, period)
    forecasts = {}
    for key, measured in measure_terms(currencies, period, until=now).items():
        rated = price_forecast(measured, project_usage(levels[key], history[key], now), now)
        amounts = (amount + _sum(late.get(key, [])) for amount in astuple(rated))
        forecasts[key] = Forecast(
            *(net + _sum(apply_adjustments(period, net, adjustments.get(key, []))) for net in amounts)
        )
    return forecasts


def load_history(organization_ids: Collection[UUID], since: datetime, until: datetime) -> dict[UUID, list[Usage]]:
    """Return the usage by day in a time that may span several months. One statement."""
    windows = [UsageWindow(key, *part) for key in organization_ids for part in _split_by_month(since, until)]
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


def _load_levels(organization_ids: Collection[UUID]) -> dict[UUID, list[Usage]]:
    levels = defaultdict(list)
    for span in UsageSpan.objects.filter(organization_id__in=organization_ids, until=None):
        levels[span.organization_id].append(Usage(span.resource_id, Meter(span.meter), span.size, span.level))
    return levels


def estimate_saving(
    organization_id: UUID, resource_id: UUID, size: str, *, share_asleep: float, now: datetime
) -> tuple[int, str]:
    """Return how much less a month costs if a resource sleeps for a share of it instead of never, and the currency.

    The organization's other resources count as they run now, because they share the tiers and the commitment.
    """
    period, currency = Period.at(now), load_currencies([organization_id], Period.at(now))[organization_id]
    present = next(it for it in load_terms({organization_id: currency}, period)[organization_id] if now < it.until)
    terms = replace(present, since=period.since, until=period.until)
    seconds = int((period.until - period.since).total_seconds())
    others = [
        replace(level, quantity=level.quantity * seconds)
        for level in _load_levels([organization_id])[organization_id]
        if (level.resource_id, level.meter) != (resource_id, Meter.RUNNING_TIME)
    ]

    def price(share: float) -> int:
        running = Usage(resource_id, Meter.RUNNING_TIME, size, round(share * seconds))
        return _sum(rate(terms, [*others, running], until=period.until))

    return price(1) - price(1 - share_asleep), currency
