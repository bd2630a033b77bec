"""What the current month will cost."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from datetime import UTC, datetime
from uuid import UUID

from billing.enums import Meter
from billing.models import UsageSpan
from billing.pricing.periods import Period, start_of
from billing.pricing.projection import HISTORY, Forecast, price_forecast, project_usage
from billing.pricing.rating import Terms
from billing.pricing.usage import Usage, UsageWindow
from billing.selectors.accounts import load_currencies
from billing.selectors.terms import load_terms
from billing.selectors.usage import measure_usage

__all__ = ["Forecast", "forecast_month", "forecast_months", "load_history"]


def forecast_month(organization_id: UUID, now: datetime) -> Forecast:
    """Return the forecast for the month of `now`."""
    return forecast_months([organization_id], now)[organization_id]


def forecast_months(organization_ids: Collection[UUID], now: datetime) -> dict[UUID, Forecast]:
    """Return these organizations' forecasts. The number of queries does not depend on theirs."""
    now = now.replace(microsecond=0)
    levels = _load_levels(organization_ids)
    history = load_history(organization_ids, start_of(now.astimezone(UTC).date()) - HISTORY, now)
    return {
        key: price_forecast(measured, project_usage(levels[key], history[key], now), now)
        for key, measured in _measure_terms(organization_ids, now).items()
    }


def load_history(organization_ids: Collection[UUID], since: datetime, until: datetime) -> dict[UUID, list[Usage]]:
    """Return the usage by day in a time that may span several months. One statement."""
    windows = [UsageWindow(key, *part) for key in organization_ids for part in _split_by_month(since, until)]
    history = defaultdict(list)
    for window, usage in zip(windows, measure_usage(windows, by_day=True), strict=True):
        history[window.organization_id].extend(usage)
    return history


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


def _measure_terms(organization_ids: Collection[UUID], now: datetime) -> dict[UUID, list[tuple[Terms, list[Usage]]]]:
    """Return all terms of the month, also those that have not begun, each with its usage so far."""
    all_terms = load_terms(load_currencies(organization_ids), Period.at(now))
    begun = [(key, terms) for key in all_terms for terms in all_terms[key] if terms.since < now]
    windows = [UsageWindow(key, terms.since, min(terms.until, now)) for key, terms in begun]
    usage = {(it.organization_id, it.since): used for it, used in zip(windows, measure_usage(windows), strict=True)}
    return {key: [(terms, usage.get((key, terms.since), [])) for terms in all_terms[key]] for key in all_terms}
