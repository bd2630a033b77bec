"""From an unused free cluster to its deletion, and what counts as use."""

from datetime import time

import pytest

from billing.pricing.hours import WeeklyHours
from provisioning import services
from provisioning.domain.spec import ObservedActivity
from provisioning.models import Backup, Cluster, Region, SanctionCase
from provisioning.services.cluster import suspension_requests
from provisioning.services.operator.sanctions import cases
from tenants.models import User
from tests.console.pages import text_of
from tests.periodic_jobs import run_jobs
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


@pytest.mark.parametrize("reason", ["paid", "parked", "approved", "earlier release", "former data"])
def test_other_clusters_are_left_alone(market, ada, reason):
    market.add_card(ada)
    cluster = market.create(ada, "small" if reason in ("paid", "parked") else "micro")
    if reason == "approved":
        operate("approve", ada.organization)
    elif reason == "parked":
        services.suspend_cluster(actor=ada.actor, cluster_id=cluster.pk)
    elif reason == "former data":
        Cluster.objects.update(former_engine_release="8.0.0", former_engine_state="stopped")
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


@pytest.mark.parametrize("was_used", [True, False])
def test_a_cluster_with_a_schedule_is_judged_only_while_it_runs(market, ada, trial, was_used):
    days = WeeklyHours(frozenset(range(7)), time(8), time(18), "UTC")
    suspension_requests.save_schedule(actor=ada.actor, cluster_id=trial.pk, hours=days, now=market.now)
    market.run_until(ada, "warned")
    market.activity[trial.pk] = ObservedActivity(False, int(was_used))

    for hours in (8 * 24 + 12, 12, 12, 12):
        market.skip(hours * DAY / 24)
        run_jobs("budgets", "automatic_suspensions")
        market.reconcile()
        market.tick()

    assert market.runs(trial) == was_used


@pytest.mark.parametrize("answer", ["resume", "use"])
def test_an_answer_during_the_last_backup_leaves_it_running(market, ada, trial, answer):
    market.run_until(ada, "last_notice")
    market.skip(8 * DAY)
    cases.advance_due()
    market.skip()

    if answer == "resume":
        services.resume_cluster(actor=ada.actor, cluster_id=trial.pk)
    else:
        market.activity[trial.pk] = ObservedActivity(False, 1)
    market.reconcile()
    market.tick()

    assert market.runs(trial)
    assert not SanctionCase.objects.exists()
    assert not trial.operations.filter(state__in=("pending", "running")).exists()


@pytest.mark.parametrize("fault", ["folder", "no active owner"])
def test_a_notice_that_nobody_can_read_starts_no_clock(market, ada, trial, settings, tmp_path, fault):
    if fault == "folder":
        settings.MAILBOX_DIR = tmp_path
        settings.PUBLIC_URL = "https://flowplane.example"
    else:
        User.objects.update(is_active=False)

    case = market.run_until(ada, "announced")

    assert case.next_step_at is None
    assert fault in case.waits_for


def test_an_operator_holds_the_case(market, ada, trial):
    market.run_until(ada, "warned")

    operate("hold-case", trial)
    market.pass_days(100)

    assert market.runs(trial)
