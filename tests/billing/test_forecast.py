"""The forecast agrees with the invoice that follows it."""

from datetime import timedelta

import pytest

from billing.enums import Meter
from billing.pricing.projection import Forecast
from billing.selectors.forecast import forecast_months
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


def forecast_month(key, now):
    return forecast_months([key], now)[key][1]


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
def test_a_cluster_that_pauses_repeats_its_week(acorn, resource, hour):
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
