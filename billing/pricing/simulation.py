"""Replays a past month under a budget. A suspension lowers the later figures, and so delays later thresholds."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import pairwise
from uuid import UUID

from billing.enums import Meter
from billing.pricing.hours import Interval
from billing.pricing.periods import Period, start_of
from billing.pricing.projection import HISTORY, price_forecast, project_usage
from billing.pricing.rating import Terms, rate
from billing.pricing.thresholds import BudgetRules, Threshold, list_orders
from billing.pricing.usage import Usage


@dataclass(frozen=True, slots=True)
class PastMonth:
    """What happened in a month.

    Attributes:
        history: the usage by day before the month.
        usage: the usage in each interval of `cut_month`.
        levels: what was used in the first second of each day.
    """

    period: Period
    terms: Sequence[Terms]
    history: Sequence[Usage]
    usage: Mapping[Interval, Sequence[Usage]]
    levels: Mapping[datetime, Sequence[Usage]]


@dataclass(frozen=True, slots=True)
class Simulation:
    """What a budget would have done in a month. `fired_at` lacks the thresholds that would not have fired."""

    period: Period
    fired_at: Mapping[Threshold, datetime]
    slept_seconds: Mapping[UUID, int]
    actual_net: int
    net: int

    @property
    def saving(self) -> int:
        """How much less the month would have cost."""
        return self.actual_net - self.net


def cut_month(period: Period, rules: BudgetRules, terms: Iterable[Terms]) -> list[Interval]:
    """Split a month wherever a day, a night or terms begin or end."""
    nights = rules.daytime.list_pauses(period.since, period.until)
    cuts = {*map(start_of, period.days), *(it.until for it in terms), *(moment for night in nights for moment in night)}
    return list(pairwise(sorted(cut for cut in cuts if period.since <= cut <= period.until)))


def simulate(rules: BudgetRules, month: PastMonth, development: Collection[UUID]) -> Simulation:
    """Return what the armed budget would have done to the `development` resources. It is evaluated once a day.

    Only running time is saved. Instances count as before, because their clients may start them later.
    """
    replay, actual = _Replay(rules, month, development), _Totals(month.terms)
    for (since, _), usage in month.usage.items():
        if since in month.levels:
            replay.evaluate(since)
        replay.use(since, usage)
        actual.add(since, usage)
    until = month.period.until
    net = replay.totals.price(until)
    replay.fire(until, spent=net, forecast=net)
    return Simulation(month.period, replay.fired_at, replay.slept_seconds, actual.price(until), net)


@dataclass(slots=True)
class _Totals:
    """The usage so far under each of a month's terms, which are known by their start."""

    terms: Sequence[Terms]
    usage: dict[datetime, list[Usage]] = field(default_factory=lambda: defaultdict(list))

    def add(self, since: datetime, usage: Iterable[Usage]) -> None:
        self.usage[max(terms.since for terms in self.terms if terms.since <= since)].extend(usage)

    def price(self, until: datetime) -> int:
        begun = (terms for terms in self.terms if terms.since < until)
        return sum(charge.amount for terms in begun for charge in rate(terms, self.usage[terms.since], until=until))


class _Replay:
    """A month as it would have gone."""

    def __init__(self, rules: BudgetRules, month: PastMonth, development: Collection[UUID]) -> None:
        self._rules, self._month, self._development = rules, month, development
        self._history = list(month.history)
        self.totals = _Totals(month.terms)
        self.fired_at: dict[Threshold, datetime] = {}
        self.slept_seconds: Counter[UUID] = Counter()

    def evaluate(self, now: datetime) -> None:
        levels, _ = self._split(now, self._month.levels[now])
        recent = [used for used in self._history if used.day and used.day >= (now - HISTORY).date()]
        measured = [(terms, self.totals.usage[terms.since]) for terms in self._month.terms]
        forecast = price_forecast(measured, project_usage(levels, recent, now), now)
        self.fire(now, spent=self.totals.price(now), forecast=forecast.net)

    def fire(self, now: datetime, *, spent: int, forecast: int) -> None:
        for threshold in self._rules.thresholds:
            if threshold.is_reached(self._rules.amount, spent=spent, forecast=forecast):
                self.fired_at.setdefault(threshold, now)

    def use(self, since: datetime, usage: Sequence[Usage]) -> None:
        kept, saved = self._split(since, usage)
        self.totals.add(since, kept)
        self._history.extend(replace(used, day=since.date()) for used in kept)
        for used in saved:
            self.slept_seconds[used.resource_id] += used.quantity

    def _split(self, now: datetime, usage: Sequence[Usage]) -> tuple[list[Usage], list[Usage]]:
        """Return the usage that remains, and the running time that the budget would have prevented."""
        in_force = [(it.action, at) for it, at in self.fired_at.items()]
        orders = list_orders(self._rules, in_force, now=now, month_ends=self._month.period.until)
        asleep = self._development if any(order.since <= now for order in orders) else ()
        kept: list[Usage] = []
        saved: list[Usage] = []
        for used in usage:
            (saved if used.meter is Meter.RUNNING_TIME and used.resource_id in asleep else kept).append(used)
        return kept, saved
