"""Replays a past month under a budget. A suspension lowers the later figures, and so delays later thresholds.

A final month keeps its usage only by day, so the replay advances a day at a time.

The simulation uses each cluster's latest stage. It counts only running time as saved. It assumes that a cluster which
ran for part of a day ran outside the night, and that nobody answers a question.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from uuid import UUID

from billing.enums import BudgetAction, Meter
from billing.pricing.periods import Period, start_of
from billing.pricing.projection import HISTORY, price_forecast, project_usage
from billing.pricing.rating import Terms, rate_month
from billing.pricing.thresholds import BudgetRules, Threshold
from billing.pricing.usage import Usage

_DAY, _SECOND = timedelta(days=1), timedelta(seconds=1)


@dataclass(frozen=True, slots=True)
class PastMonth:
    """A month's terms, each with its usage by day, and the usage by day before the month."""

    period: Period
    measured: Sequence[tuple[Terms, Sequence[Usage]]]
    history: Sequence[Usage]


@dataclass(frozen=True, slots=True)
class Simulation:
    """What a budget would have done in a month. `fired_at` lacks the thresholds that would not have fired."""

    period: Period
    fired_at: Mapping[Threshold, datetime]
    suspended_seconds: Mapping[UUID, int]
    actual_net: int
    net: int

    @property
    def saving(self) -> int:
        """How much less the month would have cost."""
        return self.actual_net - self.net


def simulate(rules: BudgetRules, month: PastMonth, development: Collection[UUID]) -> Simulation:
    """Return what the armed budget would have done to the `development` resources.

    Only running time is saved. Instances count as before, because their clients may start them later.
    """
    replay = _Replay(rules, development, [(terms, []) for terms, _ in month.measured], list(month.history))
    for day in month.period.days:
        parts = [[used for used in usage if used.day == day] for _, usage in month.measured]
        replay.evaluate(start_of(day), [used for part in parts for used in part])
        replay.use(start_of(day), parts)
    until = month.period.until
    net = _price(replay.measured, until)
    replay.fire(until, spent=net, forecast=net)
    return Simulation(month.period, replay.fired_at, +replay.suspended_seconds, _price(month.measured, until), net)


def _price(measured: Iterable[tuple[Terms, Sequence[Usage]]], until: datetime) -> int:
    return sum(charge.amount for charge in rate_month(measured, until=until))


@dataclass(slots=True)
class _Replay:
    """A month as it would have gone."""

    rules: BudgetRules
    development: Collection[UUID]
    measured: list[tuple[Terms, list[Usage]]]
    history: list[Usage]
    fired_at: dict[Threshold, datetime] = field(default_factory=dict)
    suspended_seconds: Counter[UUID] = field(default_factory=Counter)

    def evaluate(self, midnight: datetime, usage: Sequence[Usage]) -> None:
        """Fire the thresholds that are reached as a day begins. What ran for most of that day counts as running."""
        totals: Counter[Usage] = Counter()
        for used in self._cut(midnight, usage):
            totals[replace(used, quantity=0)] += used.quantity
        averages = (replace(key, quantity=round(total / _DAY.total_seconds())) for key, total in totals.items())
        levels = [level for level in averages if level.quantity and level.meter is not Meter.INSTANCES]
        recent = [used for used in self.history if used.day and used.day >= (midnight - HISTORY).date()]
        forecast = price_forecast(self.measured, project_usage(levels, recent, midnight), midnight)
        self.fire(midnight, spent=_price(self.measured, midnight), forecast=forecast.net)

    def fire(self, now: datetime, *, spent: int, forecast: int) -> None:
        for threshold in self.rules.thresholds:
            if threshold.is_reached(self.rules.amount, spent=spent, forecast=forecast):
                self.fired_at.setdefault(threshold, now)

    def use(self, midnight: datetime, parts: Sequence[Sequence[Usage]]) -> None:
        """Add a day's usage, which has a part for each of the terms."""
        remaining = iter(self._cut(midnight, [used for part in parts for used in part]))
        for (_, usage), part in zip(self.measured, parts, strict=True):
            for used in part:
                kept = next(remaining)
                self.suspended_seconds[used.resource_id] += used.quantity - kept.quantity
                usage.append(kept)
                self.history.append(kept)

    def _cut(self, midnight: datetime, usage: Sequence[Usage]) -> list[Usage]:
        """Return what remains of a day's usage. A resource that ran for part of the day is taken to run by day."""
        seconds_left: dict[UUID, int] = dict.fromkeys(self.development, self._count_seconds_awake(midnight))
        kept = []
        for used in usage:
            quantity = used.quantity
            if used.meter is Meter.RUNNING_TIME and used.resource_id in seconds_left:
                quantity = min(quantity, seconds_left[used.resource_id])
                seconds_left[used.resource_id] -= quantity
            kept.append(replace(used, quantity=quantity))
        return kept

    def _count_seconds_awake(self, midnight: datetime) -> int:
        actions, end = {threshold.action for threshold in self.fired_at}, midnight + _DAY
        if BudgetAction.SUSPEND in actions:
            return 0
        nights = self.rules.daytime.list_pauses(midnight, end) if BudgetAction.SUSPEND_AT_NIGHT in actions else []
        return _DAY // _SECOND - sum((min(until, end) - max(since, midnight)) // _SECOND for since, until in nights)
