"""During an upgrade or restore, the rollback state is preserved and repairs continue."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from common.errors import Permanent, Temporary
from provisioning import planner, reconciler, selectors, services
from provisioning.domain.enums import BackupState, OperationState, PauseReason, Phase, StepKind
from provisioning.domain.spec import ReleaseState
from provisioning.errors import ReleaseUnavailable
from provisioning.models import Backup, Cluster, Operation, Region
from provisioning.services import stale_database
from provisioning.services.cluster import schedules
from provisioning.services.cluster.clusters import restart_cluster
from tenants.paging import parse_page
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import (
    OPERATOR,
    create_backup,
    create_healthy,
    expect_error,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)

pytestmark = [pytest.mark.product, pytest.mark.django_db]


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    return create_healthy(alice, cluster_request(channel="next", release=CURRENT_RELEASE))


@pytest.fixture
def three_nodes(alice: Person, region: FakeRegion) -> Cluster:
    return create_healthy(
        alice, cluster_request(name="three", size="resilient", channel="next", release=CURRENT_RELEASE)
    )


def error_code_of(change: Callable[..., Any], **arguments: Any) -> str:
    return expect_error(change, **arguments).code


def start_slow_restore(person: Person, cluster: Cluster, region: FakeRegion) -> Operation:
    """Start a restore and leave it fetching data."""
    backup = create_backup(person, cluster)
    region.slow = True
    operation = services.restore_backup(actor=person.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    reconcile_now(cluster, 2)
    return operation


def test_engine_changes_are_rejected_during_a_restore(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    operation = start_slow_restore(alice, healthy, region)
    backup = Backup.objects.get(cluster=healthy)
    arguments: dict[str, Any] = {"actor": alice.actor, "cluster_id": healthy.pk}
    for change in (services.suspend_cluster, services.resume_cluster):
        assert error_code_of(change, **arguments) == "change_under_way"
    assert error_code_of(services.resize_cluster, **arguments, size="small-plus") == "change_under_way"
    assert error_code_of(services.upgrade_cluster, **arguments, release=LATER_RELEASE) == "change_under_way"
    assert error_code_of(services.restore_backup, **arguments, backup_id=backup.pk) == "change_under_way"
    services.update_cluster(**arguments, name="renamed")
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    region.slow = False
    region.finish()
    reconcile_until_idle(healthy)
    assert (reloaded(healthy).timeline, reloaded(healthy).is_rolling_out) == (0, False)


def test_failed_second_restore_of_the_same_backup_rolls_back_to_the_first(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    reconcile_until_idle(healthy)
    first = reloaded(healthy)
    region.failing.add("restore")
    again = services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    reconcile_now(healthy, 5)
    again.refresh_from_db()
    assert (again.state, again.error_code) == (OperationState.FAILED, "restore_failed")
    row = reloaded(healthy)
    assert (row.timeline, row.data_source_id) == (first.timeline, backup.pk)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_deletion_rolls_back_the_rollout_and_undo_returns_the_previous_state(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    region.slow = True
    services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    reconcile_now(healthy, 2)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    row = reloaded(healthy)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (CURRENT_RELEASE, None, False)
    region.slow = False
    region.finish()
    reconcile_now(healthy, 4)
    services.undo_deletion(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert region.clusters[healthy.pk].nodes[0].release == CURRENT_RELEASE
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@pytest.mark.parametrize("kind", ["restore", "upgrade"])
def test_rollout_cannot_be_cancelled_once_rollback_data_may_be_deleted(
    alice: Person, healthy: Cluster, region: FakeRegion, kind: str
) -> None:
    backup = create_backup(alice, healthy)
    # The region deletes the rollback data, but its response is lost.
    region.faults_after["discard_previous"] = [Temporary("The response was lost.")]
    if kind == "restore":
        services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    else:
        services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    while region.faults_after["discard_previous"]:
        reconcile_now(healthy)
    operation = Operation.objects.filter(cluster=healthy).latest("created_at")
    assert operation.state == OperationState.RUNNING
    assert error_code_of(services.cancel_operation, actor=alice.actor, operation_id=operation.pk) == "not_cancellable"
    reconcile_until_idle(healthy)
    operation.refresh_from_db()
    row = reloaded(healthy)
    assert operation.state == OperationState.SUCCEEDED
    assert (row.previous_release_id, row.is_rolling_out) == (None, False)


def test_failed_backup_does_not_stop_repairs(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.failing.add("backup")
    operation = services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_now(healthy, 3)
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.FAILED, "backup_failed")
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert reloaded(healthy).due_at is not None
    region.clusters[healthy.pk].nodes[0].running = False
    reconcile_until_idle(healthy)
    assert region.is_running(healthy.pk)


def fail_rolling_restart(person: Person, three: Cluster, region: FakeRegion) -> None:
    """Stall a cluster of three nodes, with a change that is not rolled back."""
    operation = restart_cluster(actor=person.actor, cluster_id=three.pk)
    region.faults["stop"] = [ReleaseUnavailable("The image is gone.")]
    reconcile_now(three, 2)
    operation.refresh_from_db()
    assert operation.state == OperationState.FAILED


def fail_committed_upgrade(person: Person, cluster: Cluster, region: FakeRegion) -> Operation:
    """Fail an upgrade after its point of no return, so that it can neither finish nor roll back."""
    operation = services.upgrade_cluster(actor=person.actor, cluster_id=cluster.pk, release=LATER_RELEASE)
    region.faults["discard_previous"] = [Temporary("Not now."), Permanent("Never.")]
    reconcile_until_idle(cluster)
    operation.refresh_from_db()
    assert (operation.state, reloaded(cluster).release_id) == (OperationState.FAILED, LATER_RELEASE)
    return operation


def test_exited_nodes_are_restarted_after_a_failed_change(
    alice: Person, three_nodes: Cluster, region: FakeRegion
) -> None:
    fail_rolling_restart(alice, three_nodes, region)
    nodes = region.clusters[three_nodes.pk].nodes
    for node in nodes.values():
        node.running = node.running and node is not nodes[1]
    Cluster.objects.filter(pk=three_nodes.pk).update(start_after=None)
    reconcile_now(three_nodes, 2)
    assert nodes[1].running
    view = selectors.cluster(alice.actor, three_nodes.pk)
    assert any(condition.type == "Stalled" and condition.status == "True" for condition in view.conditions), (
        "the change was resumed"
    )


def test_supporting_resources_are_repaired_after_a_failed_change(
    alice: Person, three_nodes: Cluster, region: FakeRegion
) -> None:
    """This matters most for network rules. The repair restarts no node."""
    fail_rolling_restart(alice, three_nodes, region)
    resources = region.clusters[three_nodes.pk]
    for node in resources.nodes.values():
        node.healthy = False
    resources.drift, starts = "NetworkPolicy default-deny is missing", resources.starts
    reconcile_now(three_nodes)
    assert (resources.drift, resources.starts) == ("", starts)


def test_a_failed_upgrade_adds_no_queries_to_lists(alice, healthy, region, django_assert_num_queries):
    fail_committed_upgrade(alice, healthy, region)
    with django_assert_num_queries(3):
        assert len(selectors.operations_of(alice.actor, parse_page("", "")).items) > 1
        assert selectors.clusters_of(alice.actor, parse_page("", "")).items


@pytest.mark.parametrize("error", [Temporary("Not now."), Permanent("Never.")])
def test_a_failed_repair_leaves_the_cluster_stalled(alice, three_nodes, region, error):
    fail_rolling_restart(alice, three_nodes, region)
    region.clusters[three_nodes.pk].drift = "Service gateway is missing"
    region.faults["repair"] = [error]
    reconcile_now(three_nodes)
    assert not region.faults["repair"]
    stalled = next(condition for condition in reloaded(three_nodes).conditions if condition["type"] == "Stalled")
    assert (stalled["status"], stalled["reason"]) == ("True", "ReleaseUnavailable")


@pytest.mark.parametrize("is_stalled", [False, True])
@pytest.mark.parametrize("obstacle", ["pause", "maintenance"])
def test_drift_is_not_repaired_while_paused_or_in_maintenance(
    alice: Person, three_nodes: Cluster, region: FakeRegion, obstacle: str, is_stalled: bool
) -> None:
    if is_stalled:
        fail_rolling_restart(alice, three_nodes, region)
    if obstacle == "pause":
        Cluster.objects.filter(pk=three_nodes.pk).update(pause_reason=PauseReason.STALE_DATABASE)
    else:
        Region.objects.filter(pk=three_nodes.region_id).update(maintenance_since=Now())
    region.clusters[three_nodes.pk].drift = "Service gateway is missing"
    region.calls.clear()
    reconcile_now(three_nodes, 2)
    assert region.calls == []
    assert "RepairDrift" in {condition["reason"] for condition in reloaded(three_nodes).conditions}


def test_a_repair_does_not_count_as_an_engine_start(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    region.slow = True
    services.upgrade_cluster(actor=alice.actor, cluster_id=three_nodes.pk, release=LATER_RELEASE, without_backup=True)
    region.release = ReleaseState.PREPARING
    region.clusters[three_nodes.pk].drift = "Service gateway is missing"
    reconcile_now(three_nodes, 2)
    row = reloaded(three_nodes)
    assert region.clusters[three_nodes.pk].drift == ""
    assert (row.start_attempts, row.start_after, row.rollout_deadline) == (0, None, None)


def test_an_upgrade_that_cannot_be_rolled_back_can_be_replaced_by_a_restore(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    fail_committed_upgrade(alice, healthy, region)
    assert error_code_of(services.suspend_cluster, actor=alice.actor, cluster_id=healthy.pk) == "change_under_way"
    backup = Backup.objects.get(cluster=healthy, state=BackupState.COMPLETED)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    reconcile_until_idle(healthy)
    row = reloaded(healthy)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (LATER_RELEASE, None, False)
    assert region.clusters[healthy.pk].nodes[0].timeline == row.timeline


def test_rolling_upgrade_waiting_for_an_unhealthy_node_can_be_cancelled(
    alice: Person, three_nodes: Cluster, region: FakeRegion
) -> None:
    operation = services.upgrade_cluster(
        actor=alice.actor, cluster_id=three_nodes.pk, release=LATER_RELEASE, without_backup=True
    )
    for node in region.clusters[three_nodes.pk].nodes.values():
        node.healthy = False
    region.slow = True
    reconcile_now(three_nodes, 3)
    step = operation.steps.get(kind=StepKind.ROLLING_RESTART)
    assert (step.state, step.attempts) == ("running", 0)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    assert reloaded(three_nodes).release_id == CURRENT_RELEASE


def test_quarantined_upgrade_is_retried_with_its_backup(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.slow = True
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    past = Now() - timedelta(seconds=1)
    Cluster.objects.filter(pk=healthy.pk).update(worker_crashes=9, due_at=past, lease_expires_at=past)
    reconciler.reconcile_once(healthy.pk)
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.FAILED, "worker_keeps_dying")
    region.slow = False
    services.retry_operation(actor=alice.actor, operation_id=operation.pk)
    reconcile_until_idle(healthy)
    assert Backup.objects.filter(cluster=healthy, state=BackupState.COMPLETED).count() == 1
    assert region.clusters[healthy.pk].nodes[0].release == LATER_RELEASE


# --- force and the deletion limit -------------------------------------------------------------------------------------


def test_force_waits_for_the_undo_window_and_for_the_operator(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    region.faults["stop"] = [Temporary("No response.") for _ in range(9)]
    reconcile_now(healthy)
    assert error_code_of(services.force_operation, actor=alice.actor, operation_id=operation.pk) == "not_forceable"
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    assert selectors.operation(alice.actor, operation.pk).can_force
    Cluster.objects.filter(pk=healthy.pk).update(pause_reason=PauseReason.STALE_DATABASE)
    assert not selectors.operation(alice.actor, operation.pk).can_force


def test_unpausing_approves_an_unrequested_deletion(
    alice: Person, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(selectors.deletion_limit, "MAX_UNREQUESTED_DELETIONS", 1)
    lost = [create_healthy(alice, cluster_request(name=name)) for name in ("first", "second")]
    for cluster in lost:
        # An earlier deletion request that was undone must not authorize this deletion.
        services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
        services.undo_deletion(actor=alice.actor, cluster_id=cluster.pk)
        reconcile_until_idle(cluster)
    Cluster.objects.filter(pk__in=[row.pk for row in lost]).update(lifecycle="deleted", delete_after=None)
    first, second = lost
    reconcile_now(first, 2)
    assert (reloaded(first).pause_reason, first.pk in region.clusters) == (PauseReason.DELETION_LIMIT, True)
    reconcile_now(second)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=reloaded(first))
    reconcile_now(first, 4)
    assert first.pk not in region.clusters
    reconcile_now(second, 2)
    assert (reloaded(second).pause_reason, second.pk in region.clusters) == (PauseReason.DELETION_LIMIT, True)


def test_paused_cluster_is_not_deleted_until_unpaused(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    del region.clusters[healthy.pk]
    Cluster.objects.filter(pk=healthy.pk).update(pause_reason=PauseReason.STALE_DATABASE)
    reconcile_now(healthy, 2)
    operation.refresh_from_db()
    assert (reloaded(healthy).deleted_at, operation.state) == (None, OperationState.RUNNING)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=reloaded(healthy))
    reconcile_now(healthy, 2)
    operation.refresh_from_db()
    assert reloaded(healthy).deleted_at is not None
    assert operation.state == OperationState.SUCCEEDED


def test_unpausing_a_corrected_cluster_does_not_delete_it(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    Cluster.objects.filter(pk=healthy.pk).update(pause_reason=PauseReason.DELETION_LIMIT)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=reloaded(healthy))
    reconcile_until_idle(healthy)
    assert not Operation.objects.filter(cluster=healthy, kind="delete").exists()
    assert region.is_running(healthy.pk)


def test_engine_on_a_later_release_than_desired_keeps_running(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    reconcile_until_idle(healthy)
    region.calls.clear()
    # Simulate a database restored from before the upgrade, and an operator who unpauses without a review.
    Cluster.objects.filter(pk=healthy.pk).update(release=CURRENT_RELEASE, pause_reason=PauseReason.STALE_DATABASE)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=reloaded(healthy))
    reconcile_now(healthy, 3)
    assert region.calls == []
    assert region.is_running(healthy.pk)
    _, _, action = reconciler.preview_action(healthy.pk)
    assert isinstance(action, planner.StopEngine), "the stop is planned but must not be executed"


# --- permissions and edge cases ---------------------------------------------------------------------------------------


def test_cancel_and_retry_require_the_permission_to_start_the_operation(
    alice: Person, bob: Person, healthy: Cluster, region: FakeRegion
) -> None:
    operation = start_slow_restore(alice, healthy, region)
    assert error_code_of(services.cancel_operation, actor=bob.actor, operation_id=operation.pk) == "not_permitted"
    deletion = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    Operation.objects.filter(pk=deletion.pk).update(state=OperationState.FAILED, error_code="internal")
    assert error_code_of(services.retry_operation, actor=bob.actor, operation_id=deletion.pk) == "not_permitted"


def test_undoing_a_deletion_keeps_a_suspended_cluster_suspended(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    services.undo_deletion(actor=alice.actor, cluster_id=healthy.pk)
    row = reloaded(healthy)
    assert (row.lifecycle, row.timeline) == ("suspended", 0)


def test_dry_run_of_cancelling_a_backup_shows_the_state_change(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    operation = services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    preview = services.preview(services.cancel_operation, actor=alice.actor, operation_id=operation.pk)
    assert (preview.changes, preview.is_reversible) == ({"state": ["pending", "cancelled"]}, False)
    operation.refresh_from_db()
    assert operation.state == OperationState.PENDING


def test_noop_change_works_on_a_cluster_without_operations(alice: Person, healthy: Cluster) -> None:
    """An adopted cluster has no operations."""
    Operation.objects.filter(cluster=healthy).delete()
    operation = services.resume_cluster(actor=alice.actor, cluster_id=healthy.pk)
    assert (operation.state, operation.kind) == (OperationState.SUCCEEDED, "update")


def test_restore_locks_its_backup_against_deletion(alice: Person, healthy: Cluster) -> None:
    backup = create_backup(alice, healthy)
    with CaptureQueriesContext(connection) as queries:
        services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    assert any("provisioning_backup" in query["sql"] and "FOR NO KEY UPDATE" in query["sql"] for query in queries)


def test_schedule_error_in_one_cluster_does_not_block_others(
    alice: Person, bob: Person, healthy: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    other = create_healthy(alice, cluster_request(name="other", channel="next", release=CURRENT_RELEASE))
    Cluster.objects.filter(pk=healthy.pk).update(backup_every_hours=1, backup_due_at=Now() - timedelta(hours=2))
    Cluster.objects.filter(pk=other.pk).update(backup_every_hours=1, backup_due_at=Now())
    back_up = services.back_up_cluster

    def fail_for_first(**arguments: Any) -> Any:
        if arguments["cluster_id"] == healthy.pk:
            raise RuntimeError("unexpected error")
        return back_up(**arguments)

    monkeypatch.setattr(schedules, "back_up_cluster", fail_for_first)
    assert schedules.start_due_backups() == 1
    assert schedules.start_due_backups() == 0, "the failing cluster must not stay first in the queue"
    assert Operation.objects.filter(cluster=other, kind="back_up").count() == 1
