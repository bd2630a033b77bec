"""From an unused free cluster to its deletion, and what counts as use."""

from datetime import time

import pytest

from billing.pricing.hours import WeeklyHours
from provisioning import services
from provisioning.domain.spec import ObservedActivity
from provisioning.models import Backup, Cluster, Region, SanctionCase
from provisioning.services.cluster import sleep, sleep_requests
from tests.console.pages import text_of
from tests.provisioning.helpers import reloaded
from tests.service.market import DAY, operate, subjects_for

pytestmark = [pytest.mark.django_db, pytest.mark.product]


@pytest.fixture
def ada(market):
    return market.sign_up()


@pytest.fixture
def trial(market, ada):
    return market.create(ada, "micro", "trial")


def test_it_is_announced_suspended_and_deleted_and_its_backup_stays(market, ada, trial, browser, settings):
    settings.UNDO_WINDOW_SECONDS = 0
    market.run_until(ada, "warned")
    assert market.runs(trial)
    assert "will be suspended" in text_of(browser(ada), "/notifications")
    market.run_until(ada, "last_notice")
    assert not market.runs(trial)

    market.pass_days(8)
    market.pass_days(1)

    assert reloaded(trial).deleted_at
    assert Backup.objects.get(state="completed").verified_at
    assert not SanctionCase.objects.exists()
    endings = [it.rpartition("” ")[2] for it in subjects_for(ada)]
    assert endings == ["will be suspended", "will be suspended", "is suspended", "will be deleted", "was deleted"]


@pytest.mark.parametrize("activity", [ObservedActivity(True, 0), ObservedActivity(False, 1), None])
def test_use_at_the_last_moment_or_a_silent_engine_prevents_the_suspension(market, ada, trial, activity):
    market.run_until(ada, "warned")
    market.activity[trial.pk] = activity

    market.tick(8 * DAY.total_seconds())

    assert market.runs(trial)
    assert SanctionCase.objects.exists() == (activity is None)


def test_resuming_it_ends_the_case(market, ada, trial):
    market.run_until(ada, "last_notice")

    services.resume_cluster(actor=ada.actor, cluster_id=trial.pk)
    market.pass_days(29)

    assert market.runs(trial)
    assert not SanctionCase.objects.exists()


@pytest.mark.parametrize("reason", ["paid", "approved", "earlier release"])
def test_other_clusters_are_left_alone(market, ada, reason):
    market.add_card(ada)
    market.create(ada, "small" if reason == "paid" else "micro")
    if reason == "approved":
        operate("approve", ada.organization)
    elif reason == "earlier release":
        Cluster.objects.update(release="1.8.0")

    market.pass_days(1)
    market.pass_days(40)

    assert not SanctionCase.objects.exists()


def test_instances_that_show_only_at_the_last_backup_keep_a_suspended_cluster(market, ada, trial):
    market.activity[trial.pk] = ObservedActivity(True, 5)
    services.suspend_cluster(actor=ada.actor, cluster_id=trial.pk)
    market.run_until(ada, "last_notice")

    market.pass_days(8)
    market.pass_days(100)

    assert reloaded(trial).lifecycle == "suspended"
    assert not SanctionCase.objects.exists()


def test_nothing_is_deleted_before_its_backup_has_passed_a_test(market, ada, trial):
    market.run_until(ada, "last_notice")
    Region.objects.update(max_clusters=0)

    market.pass_days(100)

    assert reloaded(trial).lifecycle == "suspended"
    assert "has not passed its restore test" in SanctionCase.objects.get().waits_for
    Region.objects.update(max_clusters=None)
    Backup.objects.update(error_message="The last restore test failed.")
    market.pass_days(2)
    assert reloaded(trial).lifecycle == "deleted"
    assert Backup.objects.get(state="completed").verified_at


def test_its_calendar_does_not_wake_it(market, ada, trial):
    evenings = WeeklyHours(frozenset(range(7)), time(18), time(20), "UTC")
    sleep_requests.save_calendar(actor=ada.actor, cluster_id=trial.pk, hours=evenings, now=market.now)
    sleep.run_due()
    market.run_until(ada, "suspended")

    market.skip(DAY / 4)
    sleep.run_due()

    assert reloaded(trial).lifecycle == "suspended"


def test_an_operator_holds_the_case(market, ada, trial):
    market.run_until(ada, "warned")

    operate("hold-case", trial)
    market.pass_days(100)

    assert market.runs(trial)
