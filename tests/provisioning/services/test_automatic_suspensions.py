"""Schedules and budgets suspend and resume clusters, through the reconciler."""

from datetime import UTC, datetime, timedelta

import pytest
from django.db.models.functions import Now

from billing.enums import Meter
from billing.models import Budget
from billing.services import budget_evaluation, budgets
from common.errors import Conflict, NotPermitted
from provisioning import selectors, services
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import OperationKind, SuspensionReason
from provisioning.errors import ConfirmationNeeded
from provisioning.models import Cluster, Installation, SuspensionState
from provisioning.selectors.suspensions import find_suspension
from provisioning.services.cluster import automatic_suspensions, suspension_requests
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.billing.budget_rows import make_budget, make_question, make_schedule
from tests.billing.rows import make_price_book
from tests.factories import make_person
from tests.periodic_jobs import JOBS, run_jobs
from tests.provisioning.conftest import cluster_request, make_clusters, put_on_plan
from tests.provisioning.helpers import create_healthy, race, reconcile_now, reconcile_until_idle, reloaded

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
# Far later than the operations that these tests create. Berlin's office hours are 07:00 to 18:00 UTC.
MONDAY = datetime(2080, 1, 8, tzinfo=UTC)
NOON, EVENING, MORNING = MONDAY + 12 * HOUR, MONDAY + 18 * HOUR, MONDAY + DAY + 7 * HOUR
MONTH_END = datetime(2080, 2, 1, tzinfo=UTC)


@pytest.fixture
def cluster(region, alice):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 100, 1), (Meter.STORAGE, "", 0, 100, 1)])
    return create_healthy(alice, cluster_request())


def runs_at(cluster, now):
    """Do what the clock process and a worker would, and return whether the cluster is meant to run."""
    automatic_suspensions.evaluate_due_budgets(now=now)
    automatic_suspensions.check_due_clusters(now=now)
    reconcile_until_idle(cluster)
    return reloaded(cluster).lifecycle == "running"


def request_at(change, person, cluster, now):
    operation = change(actor=person.actor, cluster_id=cluster.pk)
    cluster.operations.filter(pk=operation.pk).update(created_at=now)


def reason_of(cluster):
    state = find_suspension(reloaded(cluster))
    return state and state.reason


def test_a_schedule_stops_and_starts_the_engine(alice, cluster):
    make_schedule(alice, cluster, now=NOON)

    assert runs_at(cluster, EVENING - MINUTE)
    assert not runs_at(cluster, EVENING)
    assert selectors.cluster(alice.actor, cluster.pk).phase == "suspended"
    assert (reason_of(cluster), SuspensionState.objects.get().until) == (SuspensionReason.SCHEDULE, MORNING)
    assert runs_at(cluster, MORNING)
    assert selectors.cluster(alice.actor, cluster.pk).is_available
    events = AuditEvent.objects.filter(actor_label="Suspension schedule").order_by("at")
    assert [event.action for event in events] == ["cluster.suspend_requested", "cluster.resume_requested"]


def test_a_resume_wins_until_the_next_evening(alice, cluster):
    make_schedule(alice, cluster, now=NOON)
    runs_at(cluster, EVENING)
    request_at(services.resume_cluster, alice, cluster, EVENING + HOUR)

    assert all(runs_at(cluster, now) for now in (EVENING + HOUR + MINUTE, MORNING - MINUTE, MORNING))
    assert not runs_at(cluster, EVENING + DAY)


def test_a_schedule_resumes_only_what_it_suspended(alice, cluster):
    make_schedule(alice, cluster, now=NOON)
    runs_at(cluster, EVENING)
    request_at(services.resume_cluster, alice, cluster, EVENING + MINUTE)
    request_at(services.suspend_cluster, alice, cluster, EVENING + 2 * MINUTE)

    assert not any(runs_at(cluster, now) for now in (MORNING, EVENING + DAY, MORNING + DAY))
    assert reason_of(cluster) is None


def test_removing_a_schedule_resumes_its_cluster(alice, cluster):
    make_schedule(alice, cluster, now=EVENING + HOUR)
    assert not runs_at(cluster, EVENING + HOUR)

    suspension_requests.remove_schedule(actor=alice.actor, cluster_id=cluster.pk, now=EVENING + HOUR)

    assert runs_at(cluster, EVENING + HOUR)


@pytest.mark.parametrize("obstacle", [{"is_rolling_out": True}, {"pause_reason": "set_back"}])
def test_a_refused_suspension_is_tried_again(alice, cluster, obstacle):
    make_schedule(alice, cluster, now=NOON)
    Cluster.objects.update(**obstacle)
    automatic_suspensions.check_due_clusters(now=EVENING)
    Cluster.objects.update(is_rolling_out=False, pause_reason="")

    assert runs_at(cluster, EVENING)
    assert not runs_at(cluster, EVENING + automatic_suspensions.RETRY_DELAY)


def test_a_backup_finishes_before_the_suspension(alice, cluster):
    make_schedule(alice, cluster, now=NOON)
    backup = services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)

    assert runs_at(cluster, EVENING)
    assert not runs_at(cluster, EVENING + automatic_suspensions.RETRY_DELAY)
    assert cluster.operations.get(pk=backup.pk).state == "succeeded"


def test_the_nodes_that_survived_a_loss_are_not_suspended(alice, cluster, region):
    make_schedule(alice, cluster, now=NOON)
    region.clusters[cluster.pk].data_loss = DataLoss((0, 1), (2,))
    reconcile_now(cluster)

    automatic_suspensions.check_due_clusters(now=EVENING)

    assert not cluster.operations.filter(kind="suspend").exists()


@pytest.mark.parametrize("change", [{"stage": "test"}, {"stage": "prod"}, {"is_protected": True}])
def test_other_clusters_are_suspended_only_with_a_confirmation(alice, cluster, change):
    make_schedule(alice, cluster, now=NOON)
    make_budget(alice, "1 spent suspend", is_armed=True, now=NOON)
    assert not runs_at(cluster, EVENING)

    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, **change)

    assert runs_at(cluster, EVENING + MINUTE)
    assert runs_at(cluster, EVENING + DAY)
    with pytest.raises(ConfirmationNeeded):
        make_schedule(alice, cluster, now=EVENING + DAY)
    make_schedule(alice, cluster, now=EVENING + DAY, is_confirmed=True)
    assert not runs_at(cluster, EVENING + DAY)
    assert runs_at(cluster, MORNING + DAY)


@pytest.mark.parametrize("change", [{"stage": "prod"}, {"is_protected": True}])
def test_a_confirmation_for_a_test_cluster_does_not_cover_what_it_becomes(alice, cluster, change):
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, stage="test")
    make_schedule(alice, cluster, now=NOON, is_confirmed=True)

    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, **change)

    assert runs_at(cluster, EVENING)
    make_schedule(alice, cluster, now=EVENING, is_confirmed=True)
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, name="renamed", **change)
    assert not runs_at(cluster, EVENING)


def test_a_budget_that_fails_keeps_no_other_from_being_evaluated(alice, charlie, monkeypatch):
    for person in (alice, charlie):
        make_budget(person, "1 forecast tell", amount=1, now=database_now())
    forecast_months = budget_evaluation.forecast_months

    def fail_for_one(budgets, now):
        assert alice.organization.pk not in budgets
        return forecast_months(budgets, now)

    monkeypatch.setattr(budget_evaluation, "forecast_months", fail_for_one)
    Budget.objects.update(due_at=Now(), evaluated_at=None)

    run_jobs("budgets")

    assert [it.organization for it in Budget.objects.exclude(evaluated_at=None)] == [charlie.organization]


def test_a_stale_database_suspends_nothing(alice, cluster):
    make_budget(alice, "1 forecast suspend", amount=1, is_armed=True, now=database_now())
    Installation.objects.update_or_create(defaults={"stale_since": Now()})
    run_jobs("budgets", "automatic_suspensions")
    assert reloaded(cluster).lifecycle == "running"
    assert JOBS["budgets"].is_due()

    Installation.objects.update(stale_since=None)
    run_jobs("budgets", "automatic_suspensions")
    assert not JOBS["budgets"].is_due()


def test_several_clocks_suspend_a_cluster_once(committed, shared):
    (cluster,) = make_clusters(committed.organization, 1, region=shared.folder.name, due_seconds_ago=None)
    make_schedule(committed, cluster, now=NOON)

    race([lambda: automatic_suspensions.check_due_clusters(now=EVENING)] * 4)

    assert [operation.kind for operation in cluster.operations.all()] == [OperationKind.SUSPEND]


def test_a_budget_suspends_once_armed_and_until_the_month_ends(alice, cluster):
    budget = make_budget(alice, "100 spent suspend", now=NOON)
    assert runs_at(cluster, NOON)

    budgets.arm_budget(actor=alice.actor, revision=str(budget.revision), now=NOON)

    assert not runs_at(cluster, NOON)
    assert reason_of(cluster) == SuspensionReason.BUDGET
    assert not runs_at(cluster, MONTH_END - MINUTE)
    assert runs_at(cluster, MONTH_END)


def test_what_is_suspended_at_night_comes_back_in_the_morning(alice, cluster):
    make_budget(alice, "100 spent suspend_at_night", is_armed=True, now=NOON)

    assert runs_at(cluster, EVENING)
    assert not runs_at(cluster, EVENING + 2 * HOUR)
    assert reason_of(cluster) == SuspensionReason.BUDGET_AT_NIGHT
    assert runs_at(cluster, MORNING)


def test_a_budget_does_not_overrule_a_resume(alice, cluster):
    make_budget(alice, "100 spent suspend", "50 spent suspend_at_night", is_armed=True, now=NOON)
    runs_at(cluster, NOON)
    resumed_at = EVENING + 2 * HOUR - MINUTE
    request_at(services.resume_cluster, alice, cluster, resumed_at)

    assert runs_at(cluster, resumed_at + HOUR - MINUTE)
    assert not runs_at(cluster, resumed_at + HOUR)
    assert runs_at(cluster, MORNING)


@pytest.mark.parametrize(
    "change",
    [
        lambda person: budgets.disarm_budget(actor=person.actor),
        lambda person: budgets.remove_budget(actor=person.actor),
        lambda person: make_budget(person, "100 spent suspend", amount=10**10, is_armed=True, now=NOON),
    ],
    ids=["disarmed", "removed", "raised"],
)
def test_clusters_come_back_when_the_budget_changes(alice, cluster, change):
    make_budget(alice, "100 spent suspend", is_armed=True, now=NOON)
    assert not runs_at(cluster, NOON)

    change(alice)

    assert runs_at(cluster, NOON + MINUTE)


def test_a_confirmed_suspension_lasts_until_somebody_resumes(acorn, alice, cluster):
    put_on_plan(alice, "team")
    protected = create_healthy(alice, cluster_request(name="payments"))
    services.update_cluster(actor=alice.actor, cluster_id=protected.pk, is_protected=True)
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, stage="prod")
    make_question(alice)

    def answer(person, chosen):
        suspension_requests.answer_budget(actor=person.actor, cluster_ids=[str(chosen.pk)], now=database_now())

    with pytest.raises(NotPermitted):
        answer(make_person(acorn, role=Role.BILLING), cluster)
    with pytest.raises(Conflict):
        answer(alice, protected)
    answer(alice, cluster)

    assert not runs_at(cluster, MONTH_END)
    assert reason_of(cluster) == SuspensionReason.BUDGET_CONFIRMED
