"""A past month, replayed under a budget."""

from dataclasses import replace
from datetime import date, timedelta
from uuid import UUID

import pytest

from billing.enums import Meter
from billing.pricing.periods import Period
from billing.pricing.simulation import PastMonth, simulate
from billing.pricing.usage import Usage
from tests.billing.budget_rows import make_rules
from tests.billing.pricing.terms import whole
from tests.billing.rows import NOVEMBER

DEVELOPMENT, PRODUCTION = UUID(int=1), UUID(int=2)


def running(days, resource_id=DEVELOPMENT, *, hours=24, size="small"):
    return [Usage(resource_id, Meter.RUNNING_TIME, size, hours * 3600, day) for day in days]


def replay(rules, usage, period=NOVEMBER):
    return simulate(rules, PastMonth(period, [(whole(period), usage)], []), [DEVELOPMENT])


def test_a_suspension_saves_only_the_running_time_of_development_clusters():
    storage = [Usage(DEVELOPMENT, Meter.STORAGE, "", 86_400, day) for day in NOVEMBER.days]
    usage = [*running(NOVEMBER.days), *running(NOVEMBER.days, PRODUCTION), *storage]
    result = replay(make_rules("100 spent suspend", "250 spent tell", amount=48_000), usage)
    # The month would have reached 250 % without the suspension.
    assert list(result.fired_at.values()) == [NOVEMBER.since + timedelta(days=10)]
    assert (result.suspended_seconds, result.saving) == ({DEVELOPMENT: 20 * 86_400}, 48_000)


def test_a_threshold_that_the_leap_day_reaches_fires_as_the_month_ends():
    february = Period(date(2028, 2, 1))
    result = replay(make_rules("100 spent suspend", amount=29 * 2400), running(february.days), february)
    assert (list(result.fired_at.values()), result.saving) == ([february.until], 0)


@pytest.mark.parametrize(("month", "hours"), [(1, 31 * 11), (3, 31 * 11 - 1), (11, 30 * 11 + 1)])
def test_nights_follow_daylight_saving(month, hours):
    period = Period(date(2026, month, 1))
    # In this zone, a month of UTC has only whole nights.
    rules = replace(make_rules("1 forecast suspend_at_night"), time_zone="America/Los_Angeles")
    assert replay(rules, running(period.days), period).suspended_seconds == {DEVELOPMENT: hours * 3600}


def test_a_cluster_that_ran_for_less_than_the_daytime_saves_nothing_at_night():
    result = replay(make_rules("1 spent suspend_at_night"), running(NOVEMBER.days, hours=13))
    assert (len(result.fired_at), result.suspended_seconds, result.saving) == (1, {}, 0)


def test_the_sizes_of_one_day_share_its_daytime():
    usage = running(NOVEMBER.days, hours=12) + running(NOVEMBER.days, hours=12, size="large")
    assert replay(make_rules("1 spent suspend_at_night"), usage).suspended_seconds == {DEVELOPMENT: 29 * 11 * 3600}
