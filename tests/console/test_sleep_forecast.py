"""The forecast of a cluster that sleeps when it is unused. An hour costs 168 cents, and 240 hours are left."""

from datetime import timedelta

import pytest

from billing.enums import Meter
from billing.models import Resource, UsageSpan
from billing.pricing.projection import Forecast
from billing.selectors.forecast import forecast_months
from provisioning import services
from provisioning.models import Cluster, Operation, SleptTime, SuspensionState
from tests.billing.rows import NOVEMBER, backdate, make_price_book, make_span
from tests.provisioning.conftest import use_system_role
from tests.provisioning.rows import make_healthy

HOUR = timedelta(hours=1)
NOW = NOVEMBER.until - 240 * HOUR
# Six hours on each of the last ten days.
DAILY = [(24 * day, 24 * day - 6) for day in range(1, 11)]


@pytest.fixture
def forecast(acorn, orders):
    """Return the forecast of a cluster with an age, and with its times awake, all in hours before now."""
    make_healthy(orders.row)
    use_system_role()
    backdate(acorn)
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 168, 1)])

    def compute(age, awake, **fields):
        Cluster.objects.update(created_at=NOW - age * HOUR, **{"sleeps_when_unused": True, **fields})
        SleptTime.objects.create(organization=acorn, cluster=orders.row, month=NOVEMBER.month, seconds=1)
        UsageSpan.objects.all().delete()
        resource = Resource.objects.get()
        make_span(resource, NOW - age * HOUR, meter=Meter.STORAGE)
        for since, until in awake:
            make_span(resource, NOW - since * HOUR, NOW - until * HOUR if until else None)
        return forecast_months([acorn.pk], NOW)[acorn.pk][1]

    return compute


@pytest.mark.parametrize("awake", [(4, 3), (1, None)], ids=["asleep", "awake"])
def test_a_young_sleeper_keeps_its_share_of_awake_time(forecast, awake):
    # Of its first week's 168 hours, it is awake for at least 1 and at most 165.
    assert forecast(4, [awake]) == Forecast(168 + 60 * 168, 168 + 240 * 1, 168 + 240 * 165)


def test_a_wake_after_weeks_of_sleep_does_not_count_as_lasting(forecast):
    assert forecast(1000, [(1, None)]).net == (1 + 1) * 168


@pytest.mark.parametrize(
    ("fields", "hours_to_come"),
    [({}, 60), ({"stage": "prod"}, 240), ({"sleeps_when_unused": False}, 240)],
)
def test_the_last_week_repeats_until_sleep_ends(forecast, fields, hours_to_come):
    assert forecast(240, [*DAILY, (0, None)], **fields).net == (60 + hours_to_come) * 168


def test_a_suspended_sleeper_stays_suspended(forecast):
    assert forecast(240, DAILY, lifecycle="suspended").high == 60 * 168


@pytest.mark.parametrize(
    ("reason", "fields", "hours_to_come"),
    [("", {}, 60), ("budget", {}, 0), ("budget_confirmed", {}, 0), ("", {"suspension_reason": "Abuse"}, 0)],
)
def test_a_nightly_suspension_ends_unless_it_is_imposed(forecast, alice, orders, reason, fields, hours_to_come):
    for change in (services.suspend_cluster, services.resume_cluster, services.suspend_cluster):
        change(actor=alice.actor, cluster_id=orders.row.pk)
    Operation.objects.update(created_at=NOW)
    SuspensionState.objects.create(organization=alice.organization, cluster=orders.row, reason=reason)

    assert forecast(240, DAILY, **fields).net == (60 + hours_to_come) * 168


def test_an_old_cluster_that_begins_to_sleep_may_save_everything(forecast, alice, orders):
    services.update_cluster(actor=alice.actor, cluster_id=orders.row.pk, sleeps_when_unused=True)
    Operation.objects.update(created_at=NOW)

    assert forecast(240, [(240, None)]) == Forecast(480 * 168, 240 * 168, 480 * 168)


@pytest.mark.parametrize(("suspensions", "hours_to_come"), [(1, 240), (2, 60)])
def test_regular_suspensions_outlast_the_end_of_sleep(forecast, alice, orders, suspensions, hours_to_come):
    for change in [services.suspend_cluster, services.resume_cluster] * suspensions:
        change(actor=alice.actor, cluster_id=orders.row.pk)
    Operation.objects.update(created_at=NOW)

    assert forecast(240, [*DAILY, (0, None)], sleeps_when_unused=False).net == (60 + hours_to_come) * 168
