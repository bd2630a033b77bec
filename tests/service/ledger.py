"""What one customer owes, by the rules in docs/billing/prices.md. It imports nothing of Flowplane."""

from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from itertools import pairwise
from math import floor

NEVER = datetime.max.replace(tzinfo=UTC)
FEES = {"free": 0, "team": 2900}
# Cents for an hour. Each cluster has a disk of 1 GiB.
HOURLY = {"micro": 4, "small": 7, "disk": Fraction(10, 730)}
INCLUDED_HOURS = {("free", "micro"): 744, ("free", "disk"): 744}
INSTANCE = Fraction(5, 1000)
INCLUDED_INSTANCES = {"free": 10_000, "team": 0}
VAT = Fraction(19, 100)


def to_cents(amount):
    return floor(amount + Fraction(1, 2))


def bounds_of(month):
    start = datetime(month.year, month.month, 1, tzinfo=UTC)
    return start, (start + timedelta(days=31)).replace(day=1)


def count_seconds(since, until):
    return max(0, int((until.replace(microsecond=0) - since.replace(microsecond=0)).total_seconds()))


@dataclass
class Span:
    item: str
    since: datetime
    until: datetime = NEVER


@dataclass
class Ledger:
    """`plans` has the time and the name of each plan that the customer has chosen."""

    plans: list
    spans: list = field(default_factory=list)
    # The time and the number of each batch of started instances.
    starts: list = field(default_factory=list)
    closed_at: datetime = NEVER

    def open(self, item, since):
        self.spans.append(Span(item, since))
        return self.spans[-1]

    def net(self, month):
        start, end = bounds_of(month)
        lines, earlier = [], Counter()
        for (chosen_at, plan), (left_at, _) in pairwise([*self.plans, (NEVER, "")]):
            since, until = max(start, chosen_at), min(end, left_at, self.closed_at)
            lines.append(Fraction(FEES[plan] * count_seconds(since, until), count_seconds(start, end)))
            for item, price in HOURLY.items():
                spans = [it for it in self.spans if it.item == item]
                used = sum(count_seconds(max(since, it.since), min(until, it.until)) for it in spans)
                included = max(0, INCLUDED_HOURS.get((plan, item), 0) * 3600 - earlier[item])
                lines.append(Fraction(max(0, used - included), 3600) * price)
                earlier[item] += used
            started = sum(number for at, number in self.starts if since <= at < until)
            lines.append(max(0, started - max(0, INCLUDED_INSTANCES[plan] - earlier["instances"])) * INSTANCE)
            earlier["instances"] += started
        return sum(map(to_cents, lines))

    def total(self, month):
        return self.net(month) + to_cents(self.net(month) * VAT)
