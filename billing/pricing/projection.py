"""Projects usage to the end of a month, and prices it. docs/billing/budgets.md has the method's error.

A cluster that ran part of the day on two of the last seven days repeats its last week. Instances continue at last
week's sum, spread over the weekdays as in the last four weeks, from a cluster's first whole day on.
A cluster that sleeps when it is unused repeats its last week too. Until it has one, it keeps its share of awake time.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta
from math import hypot, sqrt
from statistics import fmean
from uuid import UUID

from billing.enums import Meter
from billing.pricing.periods import Period, start_of
from billing.pricing.rating import Terms, rate_month
from billing.pricing.usage import Usage

WEEK = 7
HISTORY = timedelta(days=4 * WEEK)
_DAY = timedelta(days=1)
_DAY_SECONDS = 86_400
# Nine of ten normally distributed errors lie within this many standard deviations.
_DEVIATIONS = 1.645
# One suspension that lasts makes one day that is run in part. It takes two to make a habit.
_REGULAR_PART_DAYS = 2


@dataclass(frozen=True, slots=True)
class Forecast:
    """What a month is expected to cost without tax, and the range in which about nine of ten months end."""

    net: int
    low: int
    high: int


@dataclass(frozen=True, slots=True)
class Projection:
    """The usage that is still to come, and how much more or less it may be. `bounds` replace an even `error`."""

    usage: Usage
    error: float = 0.0
    bounds: tuple[float, float] | None = None

    @property
    def quantities(self) -> tuple[float, float, float]:
        """The expected, the low and the high quantity."""
        expected = self.usage.quantity
        low, high = self.bounds or (max(expected - self.error, 0), expected + self.error)
        return expected, low, high


@dataclass(frozen=True, slots=True)
class Sleeper:
    """A resource that has been allowed to sleep when it is unused from `since` on."""

    size: str
    created_at: datetime
    since: datetime


# None stands for a resource whose sleep has ended, so that its last week says nothing about its next.
Sleepers = Mapping[UUID, Sleeper | None]


def project_usage(
    levels: Sequence[Usage], history: Sequence[Usage], now: datetime, sleepers: Sleepers | None = None
) -> list[Projection]:
    """Return the usage from `now` to the end of its month.

    Args:
        levels: what is used in each second at present.
        history: the usage by day in the `HISTORY` before today, and today.
        sleepers: what sleeps when it is unused. Usage alone does not tell that from a suspension.
    """
    sleepers = sleepers or {}
    seconds_left = int((Period.at(now).until - now).total_seconds())
    series = _split_history(history, now.astimezone(UTC).date())
    existing = {level.resource_id for level in levels if level.meter is Meter.STORAGE}
    on_demand = {key: sleeper for key in existing if (sleeper := sleepers.get(key))}
    regular = {key for key in existing - set(sleepers) if series[key, Meter.RUNNING_TIME].pauses_regularly}
    part_time = regular | set(on_demand)
    running = {level.resource_id for level in levels if level.meter is Meter.RUNNING_TIME}
    steady = [level for level in levels if level.meter is not Meter.RUNNING_TIME or level.resource_id not in part_time]
    return [
        *(Projection(replace(level, quantity=level.quantity * seconds_left)) for level in steady),
        *(_project_running_time(key, series[key, Meter.RUNNING_TIME], now) for key in regular),
        *(_project_sleeper(key, sleeper, series[key, Meter.RUNNING_TIME], now) for key, sleeper in on_demand.items()),
        *(_project_instances(key, series[key, Meter.INSTANCES], now) for key in running | part_time),
    ]


def price_forecast(
    measured: Sequence[tuple[Terms, Sequence[Usage]]], projections: Sequence[Projection], now: datetime
) -> Forecast:
    """Price a month: each of its terms with the usage measured under them, and their part of what is to come.

    The errors are added up, because an organization's clusters tend to be busy together.
    """
    time_left = Period.at(now).until - now

    def price(quantities: Sequence[float]) -> int:
        parts = []
        for terms, usage in measured:
            part = max(terms.until - max(terms.since, now), timedelta()) / time_left
            coming = [
                replace(it.usage, quantity=round(quantity * part))
                for it, quantity in zip(projections, quantities, strict=True)
            ]
            parts.append((terms, [*usage, *coming]))
        return sum(charge.amount for charge in rate_month(parts, until=now + time_left))

    net, low, high = (price([it.quantities[case] for it in projections]) for case in range(3))
    return Forecast(net, min(net, low), max(net, high))


@dataclass(frozen=True, slots=True)
class _Series:
    """One meter of one resource: the whole days up to yesterday, today so far, the latest size, and all use."""

    days: Sequence[int] = ()
    today: int = 0
    size: str = ""
    total: int = 0

    @property
    def pauses_regularly(self) -> bool:
        return sum(0 < seconds < _DAY_SECONDS for seconds in self.days[-WEEK:]) >= _REGULAR_PART_DAYS


def _split_history(history: Sequence[Usage], today: date) -> dict[tuple[UUID, Meter], _Series]:
    quantities: dict[tuple[UUID, Meter], Counter[int]] = defaultdict(Counter)
    oldest: Counter[UUID] = Counter()
    sizes = {}
    for used in sorted(history, key=lambda used: used.day or today):
        age = (today - (used.day or today)).days
        quantities[used.resource_id, used.meter][age] += used.quantity
        oldest[used.resource_id] = max(oldest[used.resource_id], age)
        sizes[used.resource_id, used.meter] = used.size
    series: dict[tuple[UUID, Meter], _Series] = defaultdict(_Series)
    for key, by_age in quantities.items():
        # A resource's first day is not a whole one.
        days = [by_age[age] for age in range(oldest[key[0]] - 1, 0, -1)]
        series[key] = _Series(days, by_age[0], sizes[key], by_age.total())
    return series


def _project_running_time(resource_id: UUID, series: _Series, now: datetime) -> Projection:
    """Repeat the last week. A schedule does not vary, so earlier weeks only tell how well that has worked."""
    days, ahead = series.days, _count_days_left(now)
    today, *later = (_predict(days[-WEEK:], offset) for offset in range(ahead))
    rest_of_today = min(max(today - series.today, 0), _share_left_of_day(now) * _DAY_SECONDS)
    errors = [days[day] - _predict(days[:day][-WEEK:], 0) for day in _list_test_days(days)]
    usage = Usage(resource_id, Meter.RUNNING_TIME, series.size, round(rest_of_today + sum(later)))
    return Projection(usage, _sum_errors(errors, len(later) + _share_left_of_day(now), len(days)))


def _project_sleeper(resource_id: UUID, sleeper: Sleeper, series: _Series, now: datetime) -> Projection:
    """Continue its use, whether it is awake now or not. In the unseen part of its first week, it may do anything."""
    seconds_left = (Period.at(now).until - now).total_seconds()
    weekly = _project_running_time(resource_id, series, now)
    expected = weekly.usage.quantity
    if len(series.days) < WEEK:
        age_seconds = (now - sleeper.created_at).total_seconds()
        share_awake = series.total / age_seconds if age_seconds > series.total else 1
        expected = round(share_awake * seconds_left)
    share_seen = min(max((now - sleeper.since) / (WEEK * _DAY), 0), 1)
    low = share_seen * max(expected - weekly.error, 0)
    high = share_seen * min(expected + weekly.error, seconds_left) + (1 - share_seen) * seconds_left
    return Projection(Usage(resource_id, Meter.RUNNING_TIME, sleeper.size, expected), bounds=(low, high))


def _project_instances(resource_id: UUID, series: _Series, now: datetime) -> Projection:
    days = series.days
    today, *later = (_predict(days, offset) for offset in range(_count_days_left(now)))
    errors = [days[day] - _predict(days[:day], 0) for day in _list_test_days(days)]
    usage = Usage(resource_id, Meter.INSTANCES, "", round(today * _share_left_of_day(now) + sum(later)))
    return Projection(usage, _sum_errors(errors, len(later) + _share_left_of_day(now), len(days)))


def _predict(days: Sequence[int], offset: int) -> float:
    """Return the quantity `offset` days after the next: the last week's sum, times that weekday's usual share."""
    if len(days) < WEEK:
        return fmean(days) if days else 0.0
    weeks = days[len(days) % WEEK :]
    return sum(weeks[-WEEK:]) * sum(weeks[offset % WEEK :: WEEK]) / (sum(weeks) or 1)


def _list_test_days(days: Sequence[int]) -> range:
    """Return the days on which the prediction is tried. The first week counts only until there are enough others."""
    return range(WEEK if len(days) >= 2 * WEEK else 1, len(days))


def _sum_errors(errors: Sequence[float], days_left: float, days_known: int) -> float:
    """Return the error of a sum of days, from the errors of predicting single ones.

    Noise partly cancels out. An error in the last week's level repeats on each day, and a trend grows with each week.
    """
    if not errors:
        return 0.0
    noise = sqrt(fmean(error**2 for error in errors) * (days_left + days_left**2 / min(days_known, WEEK)))
    trend = fmean(errors) * days_left * (1 + days_left / WEEK) / 2
    return _DEVIATIONS * hypot(noise, trend)


def _count_days_left(now: datetime) -> int:
    return (Period.at(now).next.month - now.astimezone(UTC).date()).days


def _share_left_of_day(now: datetime) -> float:
    return (start_of(now.astimezone(UTC).date()) + _DAY - now) / _DAY
