"""When a threshold is reached, and for how long it suspends clusters."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from billing.enums import BudgetAction
from billing.pricing.periods import Period
from billing.pricing.thresholds import SuspensionOrder, list_orders
from tests.billing.budget_rows import make_rules

BERLIN = replace(make_rules(), time_zone="Europe/Berlin")


def utc(text):
    return datetime.fromisoformat(f"2026-{text}Z")


def orders_at(now, action, since):
    return list_orders(BERLIN, [(action, since)], now=now, month_ends=Period.at(now).until)


@pytest.mark.parametrize(("basis", "other"), [("spent", "forecast"), ("forecast", "spent")])
@pytest.mark.parametrize(("amount", "first_reached"), [(1000, 800), (1003, 803)])
def test_a_threshold_compares_only_its_own_figure_without_rounding(basis, other, amount, first_reached):
    (threshold,) = make_rules(f"80 {basis} tell").thresholds
    assert threshold.is_reached(amount, **{basis: first_reached, other: 0})
    assert not threshold.is_reached(amount, **{basis: first_reached - 1, other: amount})


def test_only_actions_that_suspend_without_asking_need_arming_and_give_orders():
    now, suspending = utc("11-10T12:00"), [BudgetAction.SUSPEND_AT_NIGHT, BudgetAction.SUSPEND]
    assert [it for it in BudgetAction if make_rules("50 spent tell", f"80 spent {it}").needs_arming] == suspending
    assert [it for it in BudgetAction if orders_at(now, it, now)] == suspending


def test_a_suspension_lasts_until_the_month_ends():
    since, action = utc("11-10T12:00"), BudgetAction.SUSPEND
    assert orders_at(since + timedelta(days=3), action, since) == [SuspensionOrder(action, since, utc("12-01T00:00"))]


@pytest.mark.parametrize(
    ("now", "since", "until"),
    [
        pytest.param("11-10T06:00", "11-10T19:00", "11-11T06:00", id="the next night"),
        pytest.param("11-10T23:00", "11-10T23:00", "11-11T06:00", id="the rest of this night"),
        pytest.param("03-28T12:00", "03-28T19:00", "03-29T05:00", id="daylight saving begins"),
        pytest.param("10-24T12:00", "10-24T18:00", "10-25T06:00", id="daylight saving ends"),
        pytest.param("11-30T12:00", "11-30T19:00", "12-01T00:00", id="the month ends"),
    ],
)
def test_a_night_follows_the_local_clock(now, since, until):
    action = BudgetAction.SUSPEND_AT_NIGHT
    assert orders_at(utc(now), action, utc(now)) == [SuspensionOrder(action, utc(since), utc(until))]


def test_a_night_that_begins_in_the_next_month_gives_no_order():
    rules, now = replace(BERLIN, time_zone="America/New_York"), utc("11-30T18:00")
    assert list_orders(rules, [(BudgetAction.SUSPEND_AT_NIGHT, now)], now=now, month_ends=utc("12-01T00:00")) == []
