"""Resizes, upgrades, backups, restores and their rollbacks, against a real database and an in-memory region."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.conf import settings
from django.db.models.functions import Now
from django.utils import timezone

from common.errors import NotFound, Temporary
from provisioning import reconciler, selectors, services, workqueue
from provisioning.backends.engine.node import explain_failed_restore
from provisioning.domain import verdicts
from provisioning.domain.enums import (
    BackupReason,
    BackupState,
    OperationKind,
    OperationState,
    Phase,
    StepKind,
    StepState,
)
from provisioning.domain.verdicts import Verdict
from provisioning.errors import NoCapacity, RegionUnreachable, ReleaseUnavailable
from provisioning.models import Backup, Channel, Cluster, Operation, Orphan, Region, Release
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services import orphans
from provisioning.services.cluster import schedules
from provisioning.services.cluster.clusters import restart_cluster
from tenants.paging import Page
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    expect_error,
    latest_operation,
    make_due,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)
from tests.provisioning.rows import make_backup

pytestmark = pytest.mark.django_db
PAGE = Page(limit=50)


@pytest.fixture
def three_nodes(alice: Person, region: FakeRegion) -> Cluster:
    """A healthy three-node cluster on the current release, in a channel that also has a later one."""
    return create_healthy(
        alice, cluster_request(name="three", size="resilient", channel="next", release=CURRENT_RELEASE)
    )


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    """A healthy single-node cluster on the current release."""
    return create_healthy(alice, cluster_request(channel="next", release=CURRENT_RELEASE))


# --- size -------------------------------------------------------------------------------------------------------------


def test_scaling_up_only_starts_the_new_node(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    region.calls.clear()
    services.resize_cluster(actor=alice.actor, cluster_id=three_nodes.pk, size="resilient-4")
    reconcile_until_idle(three_nodes)
    assert region.verbs() == ["start"]
    assert sorted(region.clusters[three_nodes.pk].nodes) == [0, 1, 2, 3]
    operation = latest_operation(three_nodes, alice)
    assert operation.state is OperationState.SUCCEEDED
    assert {step.state for step in operation.steps} == {StepState.DONE}


def test_scaling_down_only_retires_the_highest_node(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    services.resize_cluster(actor=alice.actor, cluster_id=three_nodes.pk, size="resilient-4")
    reconcile_until_idle(three_nodes)
    region.calls.clear()
    services.resize_cluster(actor=alice.actor, cluster_id=three_nodes.pk, size="resilient")
    reconcile_until_idle(three_nodes)
    assert region.verbs() == ["retire"]
    assert sorted(region.clusters[three_nodes.pk].nodes) == [0, 1, 2]


@pytest.mark.parametrize(
    ("verb", "change", "arguments"),
    [
        ("delete", services.request_deletion, {"purge": True}),
        ("retire", services.resize_cluster, {"size": "resilient"}),
        ("discard_previous", services.upgrade_cluster, {"release": LATER_RELEASE, "without_backup": True}),
    ],
)
def test_incremental_removal_is_not_stuck_after_many_attempts(
    alice: Person,
    region: FakeRegion,
    monkeypatch: pytest.MonkeyPatch,
    verb: str,
    change: Callable[..., Operation],
    arguments: dict[str, Any],
) -> None:
    cluster = create_healthy(
        alice,
        cluster_request(size="resilient-4" if verb == "retire" else "small", channel="next", release=CURRENT_RELEASE),
    )
    monkeypatch.setattr(region, verb, lambda *_, **__: False)
    # Only the attempt count is under test. On a busy machine, the elapsed time alone could give a "slow" verdict.
    monkeypatch.setattr(verdicts, "PRIORS", dict.fromkeys(verdicts.PRIORS, verdicts.Baseline(median=600.0, p95=600.0)))
    change(actor=alice.actor, cluster_id=cluster.pk, **arguments)
    reconcile_until_idle(cluster)
    operation = latest_operation(cluster, alice)
    assert next(step for step in operation.steps if step.state is StepState.RUNNING).attempts > 3
    assert operation.verdict is Verdict.PROGRESSING


@pytest.mark.parametrize(
    ("is_watched", "seconds"),
    [(False, reconciler.delays.REMOVE_RETRY_SECONDS), (True, reconciler.delays.REMOVE_WATCHED_RETRY_SECONDS)],
)
def test_slow_removal_is_polled_at_the_removal_interval(
    alice: Person,
    healthy: Cluster,
    region: FakeRegion,
    monkeypatch: pytest.MonkeyPatch,
    *,
    is_watched: bool,
    seconds: float,
) -> None:
    monkeypatch.setattr(region, "delete", lambda *_, **__: False)
    monkeypatch.setattr(workqueue, "is_watched", lambda slug: is_watched and slug == healthy.region_id)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    for _ in range(2):
        make_due(healthy)
        assert not reconciler.reconcile_once(healthy.pk)
        assert latest_operation(healthy, alice).waits_for == "The cluster’s resources are being deleted."
        row = reloaded(healthy)
        assert row.due_at is not None
        assert row.observed_at is not None
        delay = (row.due_at - row.observed_at).total_seconds()
        assert seconds <= delay < seconds + 20


def test_resize_to_fewer_partitions_is_rejected_with_a_message(alice: Person, three_nodes: Cluster) -> None:
    error = expect_error(services.resize_cluster, actor=alice.actor, cluster_id=three_nodes.pk, size="small")
    assert error.code == "path_blocked"
    assert "It has 3 partitions, and none can be removed. Nor can it go back to one node." in error.message
    assert reloaded(three_nodes).size_id == "resilient"


def test_more_nodes_without_capacity_are_rolled_back(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    region.faults["start"] = [NoCapacity("Memory is short.")] * 9
    operation = services.resize_cluster(actor=alice.actor, cluster_id=three_nodes.pk, size="resilient-4")
    make_due(three_nodes)
    reconciler.reconcile_once(three_nodes.pk)
    assert selectors.operation(alice.actor, operation.pk).error_code == "no_capacity"
    reconcile_until_idle(three_nodes)
    assert reloaded(three_nodes).size_id == "resilient"
    assert selectors.cluster(alice.actor, three_nodes.pk).phase is Phase.HEALTHY


# --- rolling restarts -------------------------------------------------------------------------------------------------


def test_a_restart_replaces_nodes_one_at_a_time(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    region.calls.clear()
    operation = restart_cluster(actor=alice.actor, cluster_id=three_nodes.pk)
    for _ in range(20):
        make_due(three_nodes)
        reconciler.reconcile_once(three_nodes.pk)
        nodes = region.clusters[three_nodes.pk].nodes.values()
        assert sum(node.running for node in nodes) >= 2
        assert selectors.cluster(alice.actor, three_nodes.pk).is_available
    assert region.verbs() == ["stop", "start"] * 3
    operation.refresh_from_db()
    assert operation.state == OperationState.SUCCEEDED


def test_only_the_crashed_node_is_restarted(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    region.calls.clear()
    region.kill(three_nodes.pk, node=1)
    make_due(three_nodes)
    reconciler.reconcile_once(three_nodes.pk)
    assert region.verbs() == ["start"]
    assert selectors.cluster(alice.actor, three_nodes.pk).is_available


# --- upgrade ----------------------------------------------------------------------------------------------------------


def test_an_upgrade_takes_a_backup_first(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.calls.clear()
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    kinds = [StepKind(step.kind) for step in operation.steps.all()]
    assert kinds[0] is StepKind.TAKE_BACKUP
    reconcile_until_idle(healthy)
    assert region.verbs() == ["back_up", "stop", "start", "discard_previous"]
    assert region.clusters[healthy.pk].nodes[0].release == LATER_RELEASE
    row = reloaded(healthy)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (LATER_RELEASE, None, False)
    backup = Backup.objects.get(cluster=healthy)
    assert (backup.state, backup.reason, backup.release_id) == ("completed", "before_upgrade", CURRENT_RELEASE)
    assert latest_operation(healthy, alice).state is OperationState.SUCCEEDED


def test_previous_release_serves_until_the_backup_is_complete(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    region.slow = True
    services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    for _ in range(3):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    region.kill(healthy.pk)
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert region.clusters[healthy.pk].nodes[0].release == CURRENT_RELEASE, (
        "it was upgraded before its backup was complete"
    )


@pytest.mark.parametrize("cluster_fixture", ["healthy", "three_nodes"])
def test_upgrade_rolls_back_when_the_new_release_crashes(
    alice: Person, region: FakeRegion, cluster_fixture: str, request: pytest.FixtureRequest
) -> None:
    cluster: Cluster = request.getfixturevalue(cluster_fixture)
    region.crashing_release = LATER_RELEASE
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=cluster.pk, release=LATER_RELEASE)
    for _ in range(40):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.FAILED, "upgrade_failed")
    assert f"is rolled back to {CURRENT_RELEASE}" in operation.error_message
    row = reloaded(cluster)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (CURRENT_RELEASE, None, False)
    assert selectors.cluster(alice.actor, cluster.pk).phase is Phase.HEALTHY
    nodes = region.clusters[cluster.pk].nodes.values()
    assert {node.release for node in nodes} == {CURRENT_RELEASE}
    assert not any(node.previous for node in nodes)


@pytest.mark.parametrize("ending", ["crash", "cancel"])
def test_rolling_upgrade_that_ends_midway_rolls_back_while_the_cluster_serves(
    alice: Person, three_nodes: Cluster, region: FakeRegion, ending: str
) -> None:
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=three_nodes.pk, release=LATER_RELEASE)
    nodes = region.clusters[three_nodes.pk].nodes
    while nodes[2].release != LATER_RELEASE:
        reconcile_now(three_nodes)
    reconcile_now(three_nodes)
    if ending == "crash":
        region.crashing_release = LATER_RELEASE
    else:
        services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    for _ in range(16):
        reconcile_now(three_nodes)
        assert sum(node.healthy for node in nodes.values()) >= 2
    assert {(node.release, node.healthy) for node in nodes.values()} == {(CURRENT_RELEASE, True)}
    row = reloaded(three_nodes)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (CURRENT_RELEASE, None, False)
    operation.refresh_from_db()
    assert (f"is rolled back to {CURRENT_RELEASE}, and keeps its data" in operation.error_message) == (
        ending == "crash"
    )


def test_rolling_upgrade_completes_without_rollback_data(
    alice: Person, three_nodes: Cluster, region: FakeRegion
) -> None:
    region.calls.clear()
    services.upgrade_cluster(actor=alice.actor, cluster_id=three_nodes.pk, release=LATER_RELEASE)
    reconcile_until_idle(three_nodes)
    assert region.verbs() == ["back_up", *["stop", "start"] * 3]
    row = reloaded(three_nodes)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (LATER_RELEASE, None, False)


def test_failed_backup_aborts_the_upgrade(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.calls.clear()
    region.failing.add("backup")
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    for _ in range(5):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.FAILED, "backup_failed")
    assert reloaded(healthy).release_id == CURRENT_RELEASE
    assert region.verbs() == ["back_up"]
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert Orphan.objects.filter(cluster_id=healthy.pk, kind="backup").count() == 1


def test_upgrade_deadline_applies_even_if_the_start_was_not_recorded(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    """For example, the worker crashed right after the start, and the engine keeps running but never gets healthy."""
    operation = services.upgrade_cluster(
        actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE, without_backup=True
    )
    region.faults_after["start"] = [Temporary("The response was lost.")]
    while region.faults_after["start"]:
        region.slow = not region.clusters[healthy.pk].nodes[0].running
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    assert reloaded(healthy).rollout_deadline is None
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert reloaded(healthy).rollout_deadline is not None
    Cluster.objects.filter(pk=healthy.pk).update(rollout_deadline=Now() - timedelta(seconds=1))
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    region.slow = False
    reconcile_until_idle(healthy)
    operation.refresh_from_db()
    assert operation.error_code == "upgrade_failed"
    assert region.clusters[healthy.pk].nodes[0].release == CURRENT_RELEASE


def test_upgrade_rolls_back_after_its_deadline(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    for _ in range(3):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    region.slow = True
    for _ in range(3):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    assert reloaded(healthy).rollout_deadline is not None
    Cluster.objects.filter(pk=healthy.pk).update(rollout_deadline=Now() - timedelta(seconds=1))
    region.clusters[healthy.pk].nodes[0].healthy = False
    Region.objects.filter(pk="pretend").update(unreachable_since=Now())
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert reloaded(healthy).release_id == LATER_RELEASE, (
        "no rollback until the deadline is extended by the region's outage"
    )
    Region.objects.filter(pk="pretend").update(unreachable_since=None)
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    region.slow = False
    region.finish()
    reconcile_until_idle(healthy)
    operation.refresh_from_db()
    assert operation.error_code == "upgrade_failed"
    assert region.clusters[healthy.pk].nodes[0].release == CURRENT_RELEASE


def test_upgrade_can_be_cancelled_until_it_is_healthy(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.slow = True
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    region.slow = False
    region.finish()
    reconcile_until_idle(healthy)
    row = reloaded(healthy)
    assert (row.release_id, row.previous_release_id, row.is_rolling_out) == (CURRENT_RELEASE, None, False)
    assert region.clusters[healthy.pk].nodes[0].release == CURRENT_RELEASE
    assert Backup.objects.get(cluster=healthy).state == BackupState.FAILED


def test_unavailable_release_keeps_the_cluster_on_the_previous_one(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    region.faults["stop"] = [ReleaseUnavailable("It is not installed.")]
    operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    reconcile_until_idle(healthy)
    operation.refresh_from_db()
    assert operation.error_code == "release_unavailable"
    assert reloaded(healthy).release_id == CURRENT_RELEASE
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@pytest.mark.parametrize(
    ("release", "code", "message"),
    [
        (CURRENT_RELEASE, "", ""),
        ("9.9.9", "invalid_spec", "no release “9.9.9” on the channel"),
        ("0.9.0", "path_blocked", "supports no upgrades from other releases"),
    ],
)
def test_unsupported_upgrade_paths_are_rejected(
    alice: Person, healthy: Cluster, release: str, code: str, message: str
) -> None:
    older = Release.objects.get(pk=CURRENT_RELEASE)
    older.pk, older.upgrades_from = "0.9.0", []
    older.save(force_insert=True)
    Channel.objects.get(pk="next").releases.add(older)
    if not code:
        operation = services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=release)
        assert (operation.state, operation.changes, operation.spec_generation) == (
            "succeeded",
            {},
            healthy.spec_generation,
        )
        return
    error = expect_error(services.upgrade_cluster, actor=alice.actor, cluster_id=healthy.pk, release=release)
    assert error.code == code
    assert message in error.message


def test_an_upgrade_to_an_earlier_release_is_rejected(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    reconcile_until_idle(healthy)
    error = expect_error(services.upgrade_cluster, actor=alice.actor, cluster_id=healthy.pk, release=CURRENT_RELEASE)
    assert "only supports upgrades from" in error.message


def test_engine_changes_are_rejected_during_an_upgrade(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.upgrade_cluster(actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE)
    for change in (services.suspend_cluster, services.back_up_cluster):
        assert expect_error(change, actor=alice.actor, cluster_id=healthy.pk).code == "change_under_way"
    resize = expect_error(services.resize_cluster, actor=alice.actor, cluster_id=healthy.pk, size="small")
    assert resize.code == "change_under_way"
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, name="renamed")
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    reconcile_until_idle(healthy)
    assert reloaded(healthy).deleted_at is not None


def test_unhealthy_cluster_cannot_be_backed_up_or_upgraded(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    arguments = {"actor": alice.actor, "cluster_id": healthy.pk}
    assert expect_error(services.back_up_cluster, **arguments).code == "not_available"
    assert expect_error(services.upgrade_cluster, **arguments, release=LATER_RELEASE).code == "not_available"


# --- backups ----------------------------------------------------------------------------------------------------------


def test_a_backup_is_an_operation_of_one_step(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    assert (backup.nodes, backup.partitions, backup.release_id) == (1, 1, CURRENT_RELEASE)
    assert backup.finished_at is not None
    operation = latest_operation(healthy, alice)
    assert (operation.kind, operation.state) == (OperationKind.BACK_UP, OperationState.SUCCEEDED)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_failed_backup_is_retried_with_a_new_number(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.failing.add("backup")
    operation = services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    for _ in range(3):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    view = selectors.operation(alice.actor, operation.pk)
    assert (view.state, view.error_code, view.can_retry) == (OperationState.FAILED, "backup_failed", True)
    region.failing.clear()
    services.retry_operation(actor=alice.actor, operation_id=operation.pk)
    reconcile_until_idle(healthy)
    first, second = Backup.objects.filter(cluster=healthy).order_by("number")
    assert (first.state, second.state) == (BackupState.FAILED, BackupState.COMPLETED)
    assert second.number > first.number


def test_cancelled_backup_is_cleaned_up_after_a_delay(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.slow = True
    operation = services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    ended = services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    assert (ended.pk, ended.state) == (operation.pk, OperationState.CANCELLED)
    entry = Orphan.objects.get(cluster_id=healthy.pk)
    assert entry.reference == str(Backup.objects.get(cluster=healthy).number)
    assert orphans.claim_due(5, ttl=timedelta(minutes=1)) == [], "the engine may still be writing it"


def test_retention_keeps_the_newest_scheduled_backups(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    manual = create_backup(alice, healthy)
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=1, backups_kept=2)
    rows = Backup.objects.filter(cluster=healthy, reason=BackupReason.SCHEDULED).order_by("number")
    for number in range(4):
        Cluster.objects.filter(pk=healthy.pk).update(backup_due_at=Now())
        assert schedules.start_due_backups() == 1
        assert schedules.start_due_backups() == 0, "a scheduled backup ran twice"
        reconcile_until_idle(healthy)
        if number == 1:
            rows.filter(pk=rows.latest("number").pk).update(verified_at=Now())
    states = [row.state for row in rows]
    assert states == ["removing", "completed", "completed", "completed"], "the verified backup must also be kept"
    manual.refresh_from_db()
    assert manual.state == BackupState.COMPLETED


def test_worker_clock_skew_does_not_affect_ordering(
    alice: Person, healthy: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    real_time, numbers = time.time, []
    for hours in (1, -1, 0):
        monkeypatch.setattr(time, "time", lambda hours=hours: real_time() + 3600 * hours)
        monkeypatch.setattr(timezone, "now", lambda hours=hours: datetime.now(UTC) + timedelta(hours=hours))
        numbers.append(create_backup(alice, healthy).number)
        services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
        reconcile_until_idle(healthy)
        services.resume_cluster(actor=alice.actor, cluster_id=healthy.pk)
        reconcile_until_idle(healthy)
        assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert numbers == sorted(set(numbers)), "the engine requires increasing backup numbers"
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    row = reloaded(healthy)
    assert row.delete_after is not None
    assert (row.delete_after - operation.created_at).total_seconds() == pytest.approx(
        settings.UNDO_WINDOW_SECONDS, abs=5
    )


@pytest.mark.parametrize(
    ("field", "value"), [("backup_every_hours", 1000), ("backups_kept", 0), ("drill_every_days", 999)]
)
def test_a_schedule_has_bounds(alice: Person, healthy: Cluster, field: str, value: int) -> None:
    error = expect_error(services.update_cluster, actor=alice.actor, cluster_id=healthy.pk, **{field: value})
    assert error.code == "invalid_spec"
    assert error.details["field"] == field


def test_a_cluster_that_is_busy_is_backed_up_later(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=1)
    restart_cluster(actor=alice.actor, cluster_id=healthy.pk)
    assert schedules.start_due_backups() == 0
    reconcile_until_idle(healthy)
    assert schedules.start_due_backups() == 1


# --- restore ----------------------------------------------------------------------------------------------------------


def test_restore_replaces_the_clusters_data(alice: Person, three_nodes: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, three_nodes)
    region.calls.clear()
    services.restore_backup(actor=alice.actor, cluster_id=three_nodes.pk, backup_id=backup.pk)
    reconcile_until_idle(three_nodes)
    assert region.verbs()[:3] == ["restore", "stop", "start"]
    row = reloaded(three_nodes)
    assert row.data_source_id == backup.pk
    assert {node.timeline for node in region.clusters[three_nodes.pk].nodes.values()} == {row.timeline}
    assert not row.is_rolling_out
    assert latest_operation(three_nodes, alice).state is OperationState.SUCCEEDED


def test_failed_restore_leaves_the_cluster_unchanged(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    region.failing.add("restore")
    region.calls.clear()
    operation = services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    for _ in range(5):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.FAILED, "restore_failed")
    assert operation.error_message == "The backup cannot be read."
    assert region.verbs() == ["restore"]
    row = reloaded(healthy)
    assert (row.timeline, row.data_source_id, row.is_rolling_out) == (0, None, False)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_restore_rolls_back_when_the_engine_crashes_on_the_restored_data(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    operation = services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    for _ in range(3):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    region.crash_on_start = True
    region.clusters[healthy.pk].nodes[0].running = False
    for _ in range(12):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)
    operation.refresh_from_db()
    assert operation.error_code == "restore_failed"
    region.crash_on_start = False
    reconcile_until_idle(healthy)
    assert region.clusters[healthy.pk].nodes[0].timeline == 0
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_rollout_fails_when_the_region_keeps_restarting_the_engine(alice, healthy, region, monkeypatch):
    operation = services.upgrade_cluster(
        actor=alice.actor, cluster_id=healthy.pk, release=LATER_RELEASE, without_backup=True
    )
    observe = region.observe

    def crash_looping(desired):
        observed = observe(desired)
        return (
            replace(observed, available=False, failed_starts=3)
            if observed.node(0).release == LATER_RELEASE
            else observed
        )

    monkeypatch.setattr(region, "observe", crash_looping)
    for _ in range(12):
        make_due(healthy)
        reconciler.reconcile_once(healthy.pk)

    operation.refresh_from_db()
    assert operation.error_code == "upgrade_failed"
    assert region.clusters[healthy.pk].nodes[0].release == CURRENT_RELEASE


def test_clone_starts_from_another_clusters_backup(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    region.calls.clear()
    copy = create_healthy(alice, cluster_request(name="copy", channel="next", from_backup=backup.pk))
    assert region.verbs() == ["restore", "start"]
    assert (copy.timeline, copy.data_source_id, copy.release_id) == (1, backup.pk, CURRENT_RELEASE)
    assert not Orphan.objects.filter(cluster_id=copy.pk).exists()
    assert copy.audience.token_version == 2, "version 1 would accept the original's links to documents"


def test_clone_can_use_the_next_release(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    copy = create_healthy(
        alice, cluster_request(name="copy", channel="next", release=LATER_RELEASE, from_backup=backup.pk)
    )
    assert copy.release_id == LATER_RELEASE


def test_restore_requires_the_same_original_partitions(alice: Person, healthy: Cluster, three_nodes: Cluster) -> None:
    backup = create_backup(alice, healthy)
    arguments = {"actor": alice.actor, "cluster_id": three_nodes.pk, "backup_id": backup.pk}
    error = expect_error(services.restore_backup, **arguments)
    assert error.code == "backup_not_usable"
    assert "began with another number of partitions than this one (1 and 3)" in error.message


def test_clone_can_have_more_nodes_and_replicas(alice: Person, region: FakeRegion) -> None:
    backup = create_backup(alice, create_healthy(alice, cluster_request(size="medium")))
    copy = create_healthy(alice, cluster_request(name="copy", size="resilient", from_backup=backup.pk))
    assert sorted(region.clusters[copy.pk].nodes) == [0, 1, 2]


def test_another_organizations_backup_is_not_found(
    alice: Person, charlie: Person, healthy: Cluster, region: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    other = create_healthy(charlie, cluster_request(name="other", channel="next", release=CURRENT_RELEASE))
    calls: list[tuple[Callable[..., Any], dict[str, Any]]] = [
        (services.restore_backup, {"cluster_id": other.pk, "backup_id": backup.pk}),
        (services.create_cluster, {"request": cluster_request(name="theft", channel="next", from_backup=backup.pk)}),
        (services.drill_backup, {"backup_id": backup.pk}),
        (services.delete_backup, {"backup_id": backup.pk}),
        (services.restore_backup, {"cluster_id": other.pk, "backup_id": uuid4()}),
    ]
    for change, arguments in calls:
        with pytest.raises(NotFound):
            change(actor=charlie.actor, **arguments)


# --- restore tests ----------------------------------------------------------------------------------------------------


def test_drill_verifies_the_backup_and_deletes_its_copy(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    copy = operation.cluster
    assert copy.pk not in [view.row.pk for view in selectors.clusters_of(alice.actor, PAGE).items]
    for _ in range(3):
        reconcile_until_idle(copy)
    backup.refresh_from_db()
    assert backup.verified_at is not None
    assert backup.recovery_seconds is not None
    assert backup.recovery_seconds > 0
    assert backup.loss_seconds is not None
    assert reloaded(copy).deleted_at is not None
    assert copy.pk not in region.clusters
    assert backup.state == BackupState.COMPLETED


@pytest.mark.parametrize(("status", "stays_tested"), [(10, True), (11, False)], ids=["outage", "damage"])
def test_only_a_fault_of_the_backup_undoes_its_passed_test(alice, healthy, region, status, stays_tested) -> None:
    backup = create_backup(alice, healthy)
    Backup.objects.filter(pk=backup.pk).update(verified_at=Now(), recovery_seconds=1, loss_seconds=1)
    region.failing.add("restore")
    region.restore_failure = explain_failed_restore(status)
    copy = services.drill_backup(actor=alice.actor, backup_id=backup.pk).cluster
    for _ in range(3):
        reconcile_until_idle(copy)
    assert (OPERATOR_ALERTS["restore_test"].select(Backup.objects.all()).get().verified_at is not None) == stays_tested


def test_failed_drill_is_recorded_on_the_backup(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    region.failing.add("restore")
    copy = services.drill_backup(actor=alice.actor, backup_id=backup.pk).cluster
    for _ in range(3):
        reconcile_until_idle(copy)
    backup.refresh_from_db()
    assert backup.verified_at is None
    assert "The last restore test failed. The backup cannot be read." in backup.error_message
    concerned = OPERATOR_ALERTS["restore_test"].select(Backup.objects.all())
    make_backup(backup.cluster, verified_at=backup.created_at)
    assert concerned.get() == backup
    make_backup(backup.cluster, verified_at=Now())
    assert not concerned.exists()
    assert reloaded(copy).deleted_at is not None


def test_drill_does_not_count_toward_the_plan_limit(alice: Person, healthy: Cluster, three_nodes: Cluster) -> None:
    backup = create_backup(alice, healthy)
    services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    error = expect_error(services.drill_backup, actor=alice.actor, backup_id=backup.pk)
    assert error.code == "change_under_way"
    assert (
        expect_error(services.create_cluster, actor=alice.actor, request=cluster_request(name="third")).code
        == "entitlement_exceeded"
    )


def test_scheduled_drill_uses_the_newest_backup(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    create_backup(alice, healthy)
    newest = create_backup(alice, healthy)
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, drill_every_days=1)
    assert schedules.start_due_drills() == 0
    Cluster.objects.filter(pk=healthy.pk).update(drill_due_at=Now())
    assert schedules.start_due_drills() == 1
    assert schedules.start_due_drills() == 0
    copy = Cluster.objects.get(drill_of=newest)
    Cluster.objects.filter(pk=copy.pk).update(created_at=Now() - timedelta(hours=2))
    assert schedules.fail_timed_out_drills() == 1
    newest.refresh_from_db()
    assert "not healthy within an hour" in newest.error_message


# --- removal ----------------------------------------------------------------------------------------------------------


def test_backups_outlive_their_cluster_unless_it_is_purged(
    alice: Person, healthy: Cluster, three_nodes: Cluster, region: FakeRegion
) -> None:
    kept, purged = create_backup(alice, healthy), create_backup(alice, three_nodes)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    services.request_deletion(actor=alice.actor, cluster_id=three_nodes.pk, purge=True)
    for cluster in (healthy, three_nodes):
        reconcile_until_idle(cluster)
        assert reloaded(cluster).deleted_at is not None
    kept.refresh_from_db()
    purged.refresh_from_db()
    assert (kept.state, purged.state) == (BackupState.COMPLETED, BackupState.REMOVING)
    names = [f"Backup {backup.number} of {backup.created_at:%Y-%m-%d %H:%M} UTC" for backup in (kept, purged)]
    assert deletion_report_of(healthy) == {"removed": ["Node 0"], "kept": [names[0]]}
    assert deletion_report_of(three_nodes) == {
        "removed": ["Node 0", "Node 1", "Node 2"],
        "kept": [f"{names[1]}, being deleted"],
    }


def deletion_report_of(cluster: Cluster) -> object:
    report = cluster.operations.get(kind=OperationKind.DELETE).deletion_report
    return report and {key: report[key] for key in ("removed", "kept")}


def test_deletion_report_is_written_once_before_the_removal(
    alice: Person, three_nodes: Cluster, region: FakeRegion
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=three_nodes.pk, purge=True)
    region.faults_after["delete"] = [RegionUnreachable("The region is unreachable.")]
    make_due(three_nodes)
    reconciler.reconcile_once(three_nodes.pk)
    assert three_nodes.pk not in region.clusters, "the removal succeeded, but the worker got no response"
    assert reloaded(three_nodes).deleted_at is None
    full_report = {"removed": ["Node 0", "Node 1", "Node 2"], "kept": []}
    assert deletion_report_of(three_nodes) == full_report
    reconcile_until_idle(three_nodes)
    assert reloaded(three_nodes).deleted_at is not None
    assert deletion_report_of(three_nodes) == full_report


def test_nothing_is_removed_until_the_deletion_report_is_written(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    region.faults["list_resources"] = [RegionUnreachable("The region is unreachable.")]
    make_due(healthy)
    reconciler.reconcile_once(healthy.pk)
    assert healthy.pk in region.clusters
    reconcile_until_idle(healthy)
    assert healthy.pk not in region.clusters
    assert deletion_report_of(healthy) == {"removed": ["Node 0"], "kept": []}
