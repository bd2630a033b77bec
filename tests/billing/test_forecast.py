"""The forecast: what it projects, and how often its range holds."""

import random
from datetime import timedelta
from uuid import uuid4

import pytest

from billing.enums import Meter
from billing.pricing.periods import start_of
from billing.pricing.projection import HISTORY, Forecast, project_usage
from billing.pricing.usage import Usage
from billing.selectors.forecast import forecast_month
from billing.selectors.statements import compute_statements
from tests.billing.rows import NOVEMBER, backdate, make_count, make_price_book, make_resource, make_span

DAY, HOUR = timedelta(days=1), timedelta(hours=1)
MID_MONTH = NOVEMBER.since + 10 * DAY + 13 * HOUR
DAYS = [NOVEMBER.since + number * DAY for number in range(-35, 30)]


@pytest.fixture
def resource(acorn):
    backdate(acorn)
    make_price_book(monthly_fee=1000)
    resource = make_resource(acorn)
    make_span(resource, DAYS[0], meter=Meter.STORAGE, level=1024)
    return resource


def final_net(acorn):
    return compute_statements([acorn.pk], NOVEMBER, now=NOVEMBER.until)[acorn.pk].net


def test_what_runs_now_is_priced_as_its_invoice_will_be(acorn, resource):
    make_span(resource, DAYS[0], NOVEMBER.since + 3 * DAY, size="large")
    make_span(resource, NOVEMBER.since + 3 * DAY)

    net = final_net(acorn)

    assert forecast_month(acorn.pk, MID_MONTH) == Forecast(net, net, net)


def test_a_suspended_cluster_stays_suspended(acorn, resource):
    make_span(resource, DAYS[0], MID_MONTH - 2 * DAY)
    make_count(resource, MID_MONTH - 3 * DAY, 50_000)

    assert forecast_month(acorn.pk, MID_MONTH).high == final_net(acorn)


@pytest.mark.parametrize("hour", [3, 13, 22])
def test_a_cluster_that_sleeps_repeats_its_week(acorn, resource, hour):
    for day in DAYS:
        if day.weekday() < 5:
            make_span(resource, day + 8 * HOUR, day + 19 * HOUR)

    assert forecast_month(acorn.pk, NOVEMBER.since + 10 * DAY + hour * HOUR).net == final_net(acorn)


def test_instances_follow_their_weekly_pattern_through_the_tiers(acorn, resource):
    make_span(resource, DAYS[0])
    for day in DAYS:
        make_count(resource, day + 9 * HOUR, 4000 if day.weekday() < 5 else 100)

    assert forecast_month(acorn.pk, NOVEMBER.since + 2 * DAY).net == final_net(acorn)


def test_without_prices_nothing_costs_anything(acorn):
    make_span(make_resource(acorn), DAYS[0])

    assert forecast_month(acorn.pk, MID_MONTH) == Forecast(0, 0, 0)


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
    rng, resource_id, months, hits = random.Random(1), uuid4(), 1000, 0
    for _ in range(months):
        counts, today = simulate_instances(rng, **load), DAYS.index(start_of(rng.choice(NOVEMBER.days)))
        known = range(today - HISTORY.days, today)
        history = [Usage(resource_id, Meter.INSTANCES, "", counts[day], DAYS[day].date()) for day in known]
        _, instances = project_usage([Usage(resource_id, Meter.RUNNING_TIME, "small", 1)], history, DAYS[today])
        hits += abs(sum(counts[today:]) - instances.usage.quantity) <= instances.error

    assert round(100 * hits / months) == documented_percent
