"""The usage that is still to come, its price, and how often its range holds."""

import random
from dataclasses import replace
from datetime import datetime, timedelta
from uuid import UUID

import pytest

from billing.enums import Meter
from billing.pricing.periods import start_of
from billing.pricing.projection import HISTORY, Forecast, Projection, price_forecast, project_usage
from billing.pricing.rating import Tier
from billing.pricing.usage import Usage
from tests.billing.pricing.terms import whole
from tests.billing.rows import NOVEMBER

ORDERS, DAY = UUID(int=1), timedelta(days=1)
DAYS = [NOVEMBER.since + number * DAY for number in range(-35, 30)]
RUNNING = Usage(ORDERS, Meter.RUNNING_TIME, "small", 1)


def hours(count):
    return replace(RUNNING, quantity=count * 3600)


@pytest.mark.parametrize(
    ("now", "seconds"),
    [("2028-02-28T00:00Z", 2 * 86_400), ("2026-12-31T23:59:59Z", 1), ("2026-12-01T00:30+01:00", 1800)],
)
def test_what_runs_continues_until_the_month_ends(now, seconds):
    running, instances = project_usage([RUNNING], [], datetime.fromisoformat(now))
    assert (running, instances.usage.quantity) == (Projection(replace(RUNNING, quantity=seconds)), 0)


def test_each_of_the_terms_prices_its_part_of_what_is_to_come():
    change = NOVEMBER.until - 5 * DAY
    early = replace(whole(NOVEMBER), until=change)
    late = replace(whole(NOVEMBER, {(Meter.RUNNING_TIME, ""): (Tier(0, 1),)}), since=change)
    forecast = price_forecast([(early, [hours(7)]), (late, [])], [Projection(hours(40))], change - 15 * DAY)
    assert forecast.net == (7 + 30) * 100 + 10


def test_the_range_never_goes_below_what_is_spent():
    coming = Projection(hours(2), error=5 * 3600)
    assert price_forecast([(whole(NOVEMBER), [hours(7)])], [coming], DAYS[-1]) == Forecast(900, 700, 1400)


def simulate_instances(rng, *, noise=0.2, growth=0.0, drift=0.0, bursts=0.0):
    """Return the instances on each of `DAYS`."""
    level, weekend, counts = rng.uniform(1e3, 1e6), rng.uniform(0.1, 1), []
    for day in DAYS:
        level *= (1 + growth) * rng.lognormvariate(0, drift)
        factor = (weekend if day.weekday() >= 5 else 1) * (4 if rng.random() < bursts else 1)
        counts.append(round(level * factor * rng.lognormvariate(0, noise)))
    return counts


@pytest.mark.parametrize(
    ("load", "documented_percent"),
    [({}, 98), ({"growth": 0.01}, 83), ({"drift": 0.04}, 92), ({"bursts": 0.05}, 91)],
    ids=["steady", "growing", "drifting", "bursts"],
)
def test_the_range_holds_as_often_as_the_docs_say(load, documented_percent):
    rng, months, hits = random.Random(1), 1000, 0
    for _ in range(months):
        counts, today = simulate_instances(rng, **load), DAYS.index(start_of(rng.choice(NOVEMBER.days)))
        known = range(today - HISTORY.days, today)
        history = [Usage(ORDERS, Meter.INSTANCES, "", counts[day], DAYS[day].date()) for day in known]
        _, instances = project_usage([RUNNING], history, DAYS[today])
        hits += abs(sum(counts[today:]) - instances.usage.quantity) <= instances.error

    assert round(100 * hits / months) == documented_percent
