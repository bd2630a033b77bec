"""The reconciler on real rows and an in-memory region: behaviour, fault tolerance and query counts."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from provisioning import planner, reconciler, selectors, services, workqueue
from provisioning.domain.enums import ConditionType, OperationKind, OperationState, Phase, StepKind, StepState
from provisioning.domain.operator_notes import TEAM_TEXTS
from provisioning.domain.spec import ObservedCluster, ObservedNode, ReleaseState
from provisioning.domain.verdicts import PRIORS, Baseline, Verdict
from provisioning.errors import Fenced, NoCapacity, RegionUnreachable, ReleaseUnavailable
from provisioning.models import Cluster, Operation
from provisioning.services.cluster.clusters import restart_cluster
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import latest_operation, make_due, reconcile_until_idle

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice: Person, region: FakeRegion) -> Cluster:
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster


@pytest.fixture
def healthy(cluster: Cluster) -> Cluster:
    reconcile_until_idle(cluster)
    cluster.refresh_from_db()
    assert cluster.was_healthy
    return cluster


def test_a_new_cluster_becomes_healthy(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    reconcile_until_idle(cluster)
    view = selectors.cluster(alice.actor, cluster.pk)
    assert view.phase is Phase.HEALTHY
    assert view.row.observed_generation == view.row.spec_generation == 1
    assert view.row.endpoint_grpc == f"{cluster.pk}.pretend.example:26500"
    assert region.verbs() == ["prepare", "start"]
    operation = latest_operation(cluster, alice)
    assert operation.state is OperationState.SUCCEEDED
    assert operation.percent == 100
    assert [step.state for step in operation.steps] == [StepState.DONE] * 3


def test_the_current_step_shows_what_it_waits_for(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    region.slow = True
    region.release_detail = "200 MB are being fetched"
    reconciler.reconcile_once(cluster.pk)
    make_due(cluster)
    reconciler.reconcile_once(cluster.pk)
    operation = latest_operation(cluster, alice)
    assert operation.waits_for == "200 MB are being fetched"
    assert [step.state for step in operation.steps] == [StepState.RUNNING, StepState.PENDING, StepState.PENDING]
    assert operation.verdict is Verdict.PROGRESSING
    assert selectors.cluster(alice.actor, cluster.pk).phase is Phase.CREATING


def test_a_skipped_step_does_not_count_as_progress(
    alice: Person, cluster: Cluster, region: FakeRegion, monkeypatch
) -> None:
    # Long enough that the time which this test takes does not count.
    monkeypatch.setitem(PRIORS, StepKind.AWAIT_HEALTHY, Baseline(median=30.0, p95=60.0))
    region.slow, region.release = True, ReleaseState.READY
    reconciler.reconcile_once(cluster.pk)
    operation = latest_operation(cluster, alice)
    assert [step.state for step in operation.steps] == [StepState.SKIPPED, StepState.DONE, StepState.RUNNING]
    assert operation.percent < 50


def test_a_repair_during_creation_keeps_its_steps_and_progress(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    """On Kubernetes, every new cluster has one repair when it first serves."""
    region.release = ReleaseState.READY
    reconciler.reconcile_once(cluster.pk)
    before = latest_operation(cluster, alice)
    region.clusters[cluster.pk].drift = "Service gateway is missing"
    make_due(cluster)
    reconciler.reconcile_once(cluster.pk)

    during, view = latest_operation(cluster, alice), selectors.cluster(alice.actor, cluster.pk)
    assert region.verbs() == ["start", "repair"]
    assert during.waits_for == "Changed objects are being repaired: Service gateway is missing."
    assert [(step.kind, step.state, step.attempts, step.started_at, step.finished_at) for step in during.steps] == [
        (step.kind, step.state, step.attempts, step.started_at, step.finished_at) for step in before.steps
    ]
    assert during.percent >= before.percent
    assert view.phase is Phase.CREATING
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state is OperationState.SUCCEEDED


def test_a_repair_before_a_change_skips_none_of_its_steps(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.clusters[healthy.pk].drift = "Service gateway is missing"
    restart_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconciler.reconcile_once(healthy.pk)
    steps = latest_operation(healthy, alice).steps
    assert [step.state for step in steps] == [StepState.RUNNING, StepState.PENDING, StepState.PENDING]
    assert [step.attempts for step in steps] == [0, 0, 0]


def test_a_converged_cluster_costs_two_statements_and_no_action(healthy: Cluster, region: FakeRegion) -> None:
    region.calls.clear()
    make_due(healthy)
    with CaptureQueriesContext(connection) as queries:
        assert reconciler.reconcile_once(healthy.pk) is False
    assert len(queries) == 2, [query["sql"] for query in queries]
    assert region.calls == []


def test_a_cluster_that_is_not_due_costs_one_statement(healthy: Cluster, region: FakeRegion) -> None:
    with CaptureQueriesContext(connection) as queries:
        assert reconciler.reconcile_once(healthy.pk) is False
    assert len(queries) == 1


def test_a_leased_cluster_cannot_be_claimed_again(cluster: Cluster, region: FakeRegion) -> None:
    assert Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))
    make_due(cluster)
    assert not Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))


def test_a_superseded_worker_can_neither_act_nor_record(cluster: Cluster, region: FakeRegion) -> None:
    assert Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))
    superseded = selectors.load_reconcile_input(cluster.pk)
    Cluster.objects.filter(pk=cluster.pk).update(lease_expires_at=Now() - timedelta(seconds=1))
    reconcile_until_idle(cluster)
    before = Cluster.objects.filter(pk=cluster.pk).values().get()
    with pytest.raises(Fenced):
        region.start(superseded.desired, [0], fencing_token=superseded.row.fencing_token)
    with pytest.raises(Fenced):
        services.record_reconciliation(
            superseded, services.ReconcileResult(None, None, error_code="late", error_message="late")
        )
    assert Cluster.objects.filter(pk=cluster.pk).values().get() == before
    assert region.starts == 1


def test_a_crashed_reconciliation_is_retried_when_its_lease_expires(cluster: Cluster, region: FakeRegion) -> None:
    assert Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.due_at == row.lease_expires_at
    past = Now() - timedelta(seconds=1)
    Cluster.objects.filter(pk=cluster.pk).update(due_at=past, lease_expires_at=past)
    assert [pk for pk, _ in selectors.due_clusters(10)] == [cluster.pk]
    reconcile_until_idle(cluster)
    assert region.starts == 1


def test_a_change_supersedes_the_reconciliation_in_progress(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    make_due(healthy)
    assert Cluster.objects.claim(healthy.pk, ttl=timedelta(seconds=20))
    inputs = selectors.load_reconcile_input(healthy.pk)
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    with pytest.raises(Fenced):
        services.record_reconciliation(inputs, services.ReconcileResult(None, None, due_in_seconds=300))
    assert healthy.pk in [pk for pk, _ in selectors.due_clusters(10)]


def test_an_enqueue_during_a_reconciliation_is_not_lost(healthy: Cluster, region: FakeRegion) -> None:
    make_due(healthy)
    assert Cluster.objects.claim(healthy.pk, ttl=timedelta(seconds=20))
    inputs = selectors.load_reconcile_input(healthy.pk)
    workqueue.enqueue(healthy.pk)
    services.record_reconciliation(inputs, services.ReconcileResult(ObservedCluster(), None, due_in_seconds=300))
    assert healthy.pk in [pk for pk, _ in selectors.due_clusters(10)]


def test_missing_capacity_needs_the_owner_only_if_they_can_free_some(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    def verdict() -> Verdict | None:
        region.faults["start"] = [NoCapacity("Memory: 640 MiB are needed and 100 MiB are free.", resource="memory")]
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
        return latest_operation(cluster, alice).verdict

    region.release = ReleaseState.READY
    assert verdict() is Verdict.NEEDS_US
    services.create_cluster(actor=alice.actor, request=cluster_request(name="other"))
    assert verdict() is Verdict.NEEDS_YOU


def test_a_rename_does_not_clear_a_stall(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    region.faults["prepare"] = [ReleaseUnavailable("It is not installed.")]
    reconciler.reconcile_once(cluster.pk)
    region.calls.clear()
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, name="renamed")
    make_due(cluster)
    reconciler.reconcile_once(cluster.pk)
    assert region.calls == []
    failed = Operation.objects.get(cluster=cluster, kind=OperationKind.CREATE)
    assert failed.state == OperationState.FAILED


@pytest.mark.parametrize("verb", ["observe", "prepare", "start"])
def test_a_temporary_failure_is_shown_and_retried(
    alice: Person, cluster: Cluster, region: FakeRegion, verb: str
) -> None:
    region.faults[verb] = [NoCapacity("Memory: 640 MiB are needed and 100 MiB are free.", resource="memory")]
    statuses: list[tuple[Verdict | None, str]] = []
    for _ in range(3):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
        view = latest_operation(cluster, alice)
        statuses.append((view.verdict, view.waits_for))
    assert (Verdict.NEEDS_US, TEAM_TEXTS["no_capacity"]) in statuses
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state is OperationState.SUCCEEDED
    assert region.starts == 1


def test_backoff_does_not_overflow_after_days_of_failures(cluster: Cluster, region: FakeRegion) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(failures=2000)
    region.faults["observe"] = [RegionUnreachable("The region is not responding.")]
    assert reconciler.reconcile_once(cluster.pk) is False
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.failures == 2001
    assert row.due_at is not None
    assert row.observed_at is not None
    longest = reconciler.delays.MAX_BACKOFF_SECONDS
    assert longest <= (row.due_at - row.observed_at).total_seconds() < 2 * longest


@pytest.mark.parametrize("verb", ["prepare", "start"])
def test_a_lost_response_does_not_repeat_the_action(cluster: Cluster, region: FakeRegion, verb: str) -> None:
    region.faults_after[verb] = [RegionUnreachable("The region is not responding.")]
    reconcile_until_idle(cluster)
    assert region.starts == 1
    assert Cluster.objects.get(pk=cluster.pk).was_healthy


def test_an_unreachable_region_does_not_make_a_cluster_look_absent(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    region.calls.clear()
    region.faults["observe"] = [RegionUnreachable("The region is not responding.")]
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert region.calls == []
    view = selectors.cluster(alice.actor, healthy.pk)
    available = next(c for c in view.conditions if c.type is ConditionType.AVAILABLE)
    assert (available.status, available.reason) == ("Unknown", "RegionUnreachable")


def test_a_damaged_archive_stalls_until_a_retry(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    region.release, region.release_detail = ReleaseState.FAILED, "The archive is damaged."
    reconciler.reconcile_once(cluster.pk)
    region.release = ReleaseState.FAILED
    reconcile_until_idle(cluster)
    failed = latest_operation(cluster, alice)
    assert (failed.state, failed.error_code) == (OperationState.FAILED, "release_unavailable")
    assert failed.error_message == TEAM_TEXTS["release_unavailable"]
    assert failed.verdict is Verdict.NEEDS_US
    assert failed.can_retry
    assert Cluster.objects.get(pk=cluster.pk).due_at is None
    region.calls.clear()
    Cluster.objects.filter(pk=cluster.pk).update(due_at=Now())
    reconciler.reconcile_once(cluster.pk)
    assert region.calls == []
    services.retry_operation(actor=alice.actor, operation_id=failed.id)
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state is OperationState.SUCCEEDED


def test_a_superseded_failure_cannot_be_retried_or_cancelled(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    region.faults["prepare"] = [ReleaseUnavailable("It is not installed.")]
    reconciler.reconcile_once(cluster.pk)
    failed = latest_operation(cluster, alice)
    assert (failed.can_retry, failed.can_cancel) == (True, True)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    replaced = selectors.operation(alice.actor, failed.id)
    assert (replaced.can_retry, replaced.can_cancel) == (False, False)


def test_a_missing_release_is_prepared_again_in_its_own_step(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    services.resume_cluster(actor=alice.actor, cluster_id=healthy.pk)
    for _ in range(4):
        region.release, region.release_detail = ReleaseState.FAILED, "The archive is damaged."
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    failed = latest_operation(healthy, alice)
    assert (failed.state, failed.error_code) == (OperationState.FAILED, "release_unavailable")
    assert next(iter(failed.steps)).kind is StepKind.PREPARE_RELEASE
    region.release = ReleaseState.ABSENT
    services.retry_operation(actor=alice.actor, operation_id=failed.id)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@pytest.mark.parametrize(("age_seconds", "at_most"), [(0.0, 30), (1.5, 400)])
def test_an_unwatched_engine_is_polled_often(
    healthy: Cluster, region: FakeRegion, age_seconds: float, at_most: float
) -> None:
    region.age_seconds = age_seconds
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    row = Cluster.objects.get(pk=healthy.pk)
    assert row.due_at is not None
    assert row.observed_at is not None
    assert (row.due_at - row.observed_at).total_seconds() < at_most


@pytest.mark.parametrize(
    ("clusters", "is_watched", "seconds"),
    [(1, True, 300), (10, True, 300), (1000, True, 14_000), (1, False, 20), (1000, False, 1400)],
)
def test_the_resync_request_rate_does_not_grow_with_the_cluster_count(
    clusters: int, is_watched: bool, seconds: float
) -> None:
    observed = ObservedCluster(exists=True, nodes=(ObservedNode(0, running=True),), observe_requests=14)
    assert reconciler.delays.resync_seconds(clusters, observed, is_watched=is_watched) == seconds


def test_a_crashed_engine_is_restarted(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.kill(healthy.pk)
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert region.starts == 2
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_a_missing_cluster_is_not_replaced_by_an_empty_one(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    kept, call_count = region.clusters.pop(healthy.pk), len(region.calls)
    reconcile_until_idle(healthy)
    assert len(region.calls) == call_count
    healthy.refresh_from_db()
    assert "No empty engine is started" in str(healthy.conditions)
    region.clusters[healthy.pk] = kept
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_a_missing_cluster_is_not_recreated_from_an_old_restore(healthy: Cluster, region: FakeRegion) -> None:
    Cluster.objects.filter(pk=healthy.pk).update(timeline=1)
    del region.clusters[healthy.pk]
    call_count = len(region.calls)
    reconcile_until_idle(healthy)
    healthy.refresh_from_db()
    assert len(region.calls) == call_count
    assert "This cluster and its data are missing" in str(healthy.conditions)


def test_a_crashed_engine_recovers_once_the_cause_is_fixed(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.kill(healthy.pk)
    region.faults["start"] = [ReleaseUnavailable("It is not installed.")]
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert Cluster.objects.get(pk=healthy.pk).due_at is not None
    for _ in range(2):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_an_unavailable_release_is_not_fetched_in_a_hot_loop(healthy: Cluster, region: FakeRegion) -> None:
    region.kill(healthy.pk)
    region.calls.clear()
    for _ in range(10):
        region.release, region.release_detail = ReleaseState.FAILED, "The archive is damaged."
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    row = Cluster.objects.get(pk=healthy.pk)
    assert len(region.calls) == 5, "only every second reconciliation retries, and those are minutes apart"
    assert row.due_at is not None
    assert row.observed_at is not None


def test_a_crash_looping_engine_is_restarted_with_backoff(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    region.release, region.crash_on_start = ReleaseState.READY, True
    past = Now() - timedelta(seconds=1)
    waits = []
    for _ in range(4):
        Cluster.objects.filter(pk=cluster.pk).update(start_after=past, due_at=past)
        reconciler.reconcile_once(cluster.pk)
        row = Cluster.objects.get(pk=cluster.pk)
        assert row.start_after is not None
        assert row.observed_at is not None
        # This reconciliation set both times, a moment apart.
        waits.append(math.ceil((row.start_after - row.observed_at).total_seconds()))
    assert region.starts == 4
    assert waits == [2, 4, 8, 16]
    for _ in range(6):
        Cluster.objects.filter(pk=cluster.pk).update(due_at=past)
        reconciler.reconcile_once(cluster.pk)
    assert region.starts == 4
    Cluster.objects.filter(pk=cluster.pk).update(due_at=past)
    reconciler.reconcile_once(cluster.pk)
    view = latest_operation(cluster, alice)
    assert view.error_code == "engine_keeps_ending"
    assert "The engine exited right after it started." in view.waits_for
    assert view.verdict is Verdict.NEEDS_US


def test_an_unexpected_error_backs_off_and_leaks_no_details(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    region.faults["observe"] = [RuntimeError("secret detail")]
    reconciler.reconcile_once(cluster.pk)
    row = Cluster.objects.get(pk=cluster.pk)
    view = latest_operation(cluster, alice)
    assert view.error_code == "internal"
    assert "secret detail" not in view.waits_for
    assert row.due_at is not None
    assert row.observed_at is not None
    assert (row.due_at - row.observed_at).total_seconds() > 200


@pytest.mark.parametrize(
    ("change", "phase", "verbs"),
    [
        (services.suspend_cluster, Phase.SUSPENDED, ["stop"]),
        (restart_cluster, Phase.HEALTHY, ["stop", "start"]),
    ],
)
def test_changes_of_a_healthy_cluster(
    alice: Person, healthy: Cluster, region: FakeRegion, change: Callable[..., Any], phase: Phase, verbs: list[str]
) -> None:
    region.calls.clear()
    change(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is phase
    assert region.verbs() == verbs
    operation = latest_operation(healthy, alice)
    assert operation.state is OperationState.SUCCEEDED
    assert {step.state for step in operation.steps} == {StepState.DONE}


def test_an_operation_without_steps_stays_open_until_convergence(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    region.slow = True
    restart_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconciler.reconcile_once(healthy.pk)
    operation = services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    faults: list[list[Exception]] = [[], [RegionUnreachable("The region is not responding.")]]
    for fault in faults:
        region.faults["observe"] = fault
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
        operation.refresh_from_db()
        assert region.is_running(healthy.pk)
        assert operation.state == OperationState.RUNNING
    region.finish()
    reconcile_until_idle(healthy)
    operation.refresh_from_db()
    assert operation.state == OperationState.SUCCEEDED


def test_a_rename_does_not_supersede_the_open_operation(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    creation = Operation.objects.get(cluster=cluster)
    renaming = services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, name="other")
    assert renaming.state == OperationState.SUCCEEDED
    for _ in range(3):
        region.release, region.release_detail = ReleaseState.FAILED, "The archive is damaged."
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
    assert selectors.operation(alice.actor, creation.pk).can_retry
    services.retry_operation(actor=alice.actor, operation_id=creation.pk)
    region.release = ReleaseState.ABSENT
    for _ in range(5):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
    creation.refresh_from_db()
    assert creation.state == OperationState.SUCCEEDED


def test_suspend_and_resume_keep_the_cluster(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    services.resume_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert "delete" not in region.verbs()


def test_a_deletion_waits_for_its_undo_window_and_then_deletes_everything(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    for _ in range(4):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    view = selectors.cluster(alice.actor, healthy.pk)
    assert view.phase is Phase.DELETION_SCHEDULED
    operation = latest_operation(healthy, alice)
    assert operation.state is OperationState.RUNNING
    assert operation.verdict is Verdict.PROGRESSING
    assert "undo window" in operation.waits_for
    assert healthy.pk in region.clusters
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    reconcile_until_idle(healthy)
    assert healthy.pk not in region.clusters
    row = Cluster.objects.get(pk=healthy.pk)
    assert row.deleted_at is not None
    assert row.due_at is None, "a soft-deleted row is still due"
    assert row.audience.closed_at is not None
    assert Operation.objects.filter(cluster=row, kind=OperationKind.DELETE).get().state == OperationState.SUCCEEDED


def test_an_enqueue_while_a_deletion_finishes_leaves_nothing_due(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    reconciler.reconcile_once(healthy.pk)
    make_due(healthy)
    assert Cluster.objects.claim(healthy.pk, ttl=timedelta(seconds=20))
    inputs = selectors.load_reconcile_input(healthy.pk)
    workqueue.enqueue(healthy.pk)  # the watch reports the engine's exit at this moment
    services.record_reconciliation(inputs, services.ReconcileResult(ObservedCluster(), planner.FinishDeletion()))
    assert Cluster.objects.get(pk=healthy.pk).due_at is None, "readiness would count it as overdue for ever"


def test_a_deletion_can_be_undone_inside_its_window(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy, limit=4)
    services.undo_deletion(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert "delete" not in region.verbs()


def test_undoing_the_deletion_of_a_suspended_cluster_keeps_it_suspended(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy, limit=3)
    services.undo_deletion(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.SUSPENDED
    assert "start" not in region.verbs()[2:]


def test_delete_while_creating_leaves_nothing(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    region.slow = True
    reconciler.reconcile_once(cluster.pk)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    region.finish()
    reconcile_until_idle(cluster)
    assert region.clusters == {}
    created = Operation.objects.get(cluster=cluster, kind=OperationKind.CREATE)
    assert (created.state, created.error_code) == (OperationState.CANCELLED, "superseded")
    assert Cluster.objects.get(pk=cluster.pk).deleted_at is not None


def test_a_superseded_worker_cannot_start_an_engine_for_a_deleted_cluster(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    region.release = ReleaseState.READY
    superseded = Cluster.objects.claim(cluster.pk, ttl=timedelta(seconds=20))
    assert superseded is not None
    inputs = selectors.build_reconcile_input(superseded)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    reconcile_until_idle(cluster)
    assert Cluster.objects.get(pk=cluster.pk).deleted_at is not None
    with pytest.raises(Fenced):
        region.start(inputs.desired, [0], fencing_token=superseded.fencing_token)
    assert region.clusters == {}


def test_cancelling_a_creation_leaves_nothing(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    reconciler.reconcile_once(cluster.pk)
    undoing = services.cancel_operation(actor=alice.actor, operation_id=latest_operation(cluster, alice).id)
    assert undoing.kind == OperationKind.DELETE
    reconcile_until_idle(cluster)
    assert region.clusters == {}


def test_a_preview_executes_nothing(cluster: Cluster, region: FakeRegion) -> None:
    inputs, observed, action = reconciler.preview_action(cluster.pk)
    assert inputs.row.pk == cluster.pk
    assert not observed.exists
    assert action is not None
    assert region.calls == []
