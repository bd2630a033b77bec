"""While clients wait for a rollout or a resize, a known fault ends it within seconds, and the message names it."""

import errno
from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from provisioning import selectors, services
from provisioning.backends.engine.cluster import choose_message
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.local.files import translate_os_errors
from provisioning.domain.data_loss import DataLoss
from provisioning.errors import RegionUnreachable
from provisioning.models import Cluster
from provisioning.policy.actions import DISCARDED_WORK
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.operator_site.operators import act
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    latest_operation,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
    run_until_restart,
)

ALL_FULL = dict.fromkeys(range(3), NodeStatus.DISK_FULL)


@pytest.fixture
def begin(alice, region):
    put_on_plan(alice, "team")

    def request(change, size):
        cluster = create_healthy(alice, cluster_request(size=size, channel="next", release=CURRENT_RELEASE))
        target = {"actor": alice.actor, "cluster_id": cluster.pk}
        if change == "upgrade":
            return cluster, services.upgrade_cluster(**target, release=LATER_RELEASE)
        if change == "restore":
            return cluster, services.restore_backup(**target, backup_id=create_backup(alice, cluster).pk)
        return cluster, services.resize_cluster(**target, size=change)

    return request


def let_ten_seconds_pass():
    Cluster.objects.update(failing_since=F("failing_since") - timedelta(seconds=10))


def state_after_ten_seconds(cluster, operation):
    reconcile_now(cluster)
    let_ten_seconds_pass()
    reconcile_now(cluster)
    operation.refresh_from_db()
    return operation.state


@pytest.mark.parametrize(
    ("change", "size", "discards_work"),
    [
        ("upgrade", "small", True),
        ("upgrade", "resilient", False),
        ("restore", "resilient", True),
        ("micro", "small", False),
        ("resilient", "small", False),
    ],
)
def test_a_fault_of_the_restarted_engine_ends_the_change(region, begin, change, size, discards_work):
    cluster, operation = begin(change, size)
    run_until_restart(cluster)
    region.clusters[cluster.pk].blocked = ALL_FULL

    assert state_after_ten_seconds(cluster, operation) == "failed"
    assert "disk is full" in operation.error_message
    assert ("is discarded" in operation.error_message) == discards_work
    row = reloaded(cluster)
    assert (row.release_id, row.timeline, row.size_id) == (CURRENT_RELEASE, 0, size)
    assert row.failing_since is None


def test_brief_faults_and_a_slow_start_do_not_end_a_rollout(region, begin):
    cluster, operation = begin("upgrade", "small")
    run_until_restart(cluster)
    region.has_leaders = False
    for _ in range(2):
        region.clusters[cluster.pk].blocked = ALL_FULL
        reconcile_now(cluster)
        let_ten_seconds_pass()
        region.clusters[cluster.pk].blocked = {}
        assert state_after_ten_seconds(cluster, operation) == "running"


def test_a_restore_that_has_served_keeps_its_new_work_through_a_fault(region, begin):
    cluster, operation = begin("restore", "resilient")
    run_until_restart(cluster)
    for faults in ({2: NodeStatus.DISK_FULL}, ALL_FULL):
        region.clusters[cluster.pk].blocked = faults
        assert state_after_ten_seconds(cluster, operation) == "running"


def test_a_restore_still_counts_as_having_served_after_its_deadline_was_extended(region, begin):
    cluster, operation = begin("restore", "resilient")
    run_until_restart(cluster)
    for faults in ({2: NodeStatus.DISK_FULL}, ALL_FULL):
        region.clusters[cluster.pk].blocked = faults
        reconcile_now(cluster)
    # A retry does this, and so does the end of a region's outage or maintenance.
    Cluster.objects.update(rollout_deadline=F("rollout_deadline") + timedelta(hours=1))

    assert state_after_ten_seconds(cluster, operation) == "running"


@pytest.mark.parametrize(("has_caught_up", "state"), [(False, "running"), (True, "failed")])
def test_a_lack_of_memory_ends_a_rollout_only_once_the_node_has_read_its_data(region, begin, has_caught_up, state):
    cluster, operation = begin("upgrade", "small")
    run_until_restart(cluster)
    region.clusters[cluster.pk].blocked = {0: NodeStatus.MEMORY_LOW}
    region.clusters[cluster.pk].has_caught_up = has_caught_up

    assert state_after_ten_seconds(cluster, operation) == state


def test_the_fault_that_a_restore_is_to_cure_does_not_end_it(region, begin):
    cluster, operation = begin("restore", "resilient")
    region.clusters[cluster.pk].blocked = {2: NodeStatus.MAJORITY_LOST}
    region.clusters[cluster.pk].data_loss = DataLoss(empty_nodes=(0, 1), surviving_nodes=(2,))
    assert state_after_ten_seconds(cluster, operation) == "running"
    reconcile_until_idle(cluster)
    assert reloaded(cluster).timeline


def test_a_lost_majority_ends_an_upgrade_that_would_block_both_of_its_cures(region, begin):
    cluster, operation = begin("upgrade", "resilient")
    region.clusters[cluster.pk].data_loss = DataLoss(empty_nodes=(0, 1), surviving_nodes=(2,))

    assert state_after_ten_seconds(cluster, operation) == "failed"
    assert "data is missing on nodes 0 and 1" in operation.error_message
    assert "keeps its data" not in operation.error_message


def test_a_lost_majority_is_no_planned_pause(alice, region, begin):
    cluster, _ = begin("upgrade", "resilient")
    region.clusters[cluster.pk].data_loss = DataLoss(empty_nodes=(0, 1), surviving_nodes=(2,))
    reconcile_now(cluster)
    assert selectors.cluster(alice.actor, cluster.pk).phase == "unhealthy"


def test_a_full_disk_that_prevents_the_start_is_named_and_tried_again_soon(alice, region, begin):
    cluster, _ = begin("micro", "small")
    with pytest.raises(RegionUnreachable) as caught, translate_os_errors():
        raise OSError(errno.ENOSPC, "No space left on device")
    region.faults["start"] = [caught.value] * 8
    reconcile_now(cluster, 8)

    assert "disk is full" in latest_operation(cluster, alice).error_message
    assert Cluster.objects.filter(pk=cluster.pk, due_at__lte=Now() + timedelta(seconds=10))


def test_the_message_names_a_fault_rather_than_its_effect_on_another_node(begin):
    cluster, _ = begin("upgrade", "resilient")
    messages = enumerate([NodeStatus.LOG_UNAVAILABLE.message, NodeStatus.DISK_FULL.message])
    assert choose_message(cluster.size, messages).startswith("Node 1: The engine's disk is full.")


def test_a_backup_can_be_restored_after_a_conversion_has_lost_the_only_data(alice, region):
    cluster = create_healthy(alice, cluster_request())
    backup = create_backup(alice, cluster)
    services.resize_cluster(actor=alice.actor, cluster_id=cluster.pk, size="resilient")
    run_until_restart(cluster)
    engine = region.clusters[cluster.pk]
    engine.blocked = dict.fromkeys(range(3), NodeStatus.MAJORITY_LOST)
    engine.data_loss = DataLoss(empty_nodes=(1, 2), surviving_nodes=(), absent_nodes=(0,))
    reconcile_now(cluster)
    assert reloaded(cluster).previous_size_id == "small"

    engine.data_loss = DataLoss(empty_nodes=(0, 1, 2), surviving_nodes=())
    reconcile_now(cluster)
    services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    reconcile_until_idle(cluster)
    assert (latest_operation(cluster, alice).state, reloaded(cluster).size_id) == ("succeeded", "resilient")


def test_the_restart_of_a_crashed_node_does_not_complete_another_step(alice, region):
    cluster = create_healthy(alice, cluster_request())
    services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
    region.clusters[cluster.pk].nodes[0].running = False
    reconcile_now(cluster)
    assert [step.state for step in latest_operation(cluster, alice).steps] == ["running"]


@pytest.mark.parametrize(
    ("change", "size", "is_deleted", "discards"),
    [("restore", "small", False, True), ("upgrade", "small", True, True), ("upgrade", "resilient", False, False)],
)
def test_a_deletion_or_suspension_says_when_it_discards_a_rollouts_work(
    alice, begin, change, size, is_deleted, discards
):
    cluster, operation = begin(change, size)
    run_until_restart(cluster)

    if is_deleted:
        services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    else:
        act("cluster_suspend", cluster)

    operation.refresh_from_db()
    assert operation.error_code == "superseded"
    assert ("accepted since its restart is discarded" in operation.error_message) is discards


@pytest.mark.parametrize(
    ("change", "size", "has_restarted", "discards"),
    [
        ("restore", "small", True, True),
        ("upgrade", "small", True, True),
        ("upgrade", "small", False, False),
        ("upgrade", "resilient", True, False),
    ],
)
class TestPreviewsDuringARollout:
    @pytest.fixture
    def rolling_out(self, begin, change, size, has_restarted):
        cluster, _ = begin(change, size)
        if has_restarted:
            run_until_restart(cluster)
        return cluster

    def test_a_deletion_warns_of_discarded_work(self, alice, rolling_out, discards):
        preview = services.preview(services.request_deletion, actor=alice.actor, cluster_id=rolling_out.pk)

        assert (DISCARDED_WORK in " ".join(preview.warnings)) is discards

    def test_a_suspension_says_either_that_work_is_discarded_or_that_data_is_kept(self, rolling_out, discards):
        run = act("cluster_suspend", rolling_out, is_dry_run=True)

        assert (DISCARDED_WORK in run.notes) is discards
        assert ("data is kept" in run.effects[0].preview.how_to_undo) is not discards

    def test_an_operators_revocation_leaves_the_rollout_alone(self, rolling_out, discards):
        run = act("cluster_revoke_credentials", rolling_out)

        assert DISCARDED_WORK not in run.notes
        assert reloaded(rolling_out).is_rolling_out

    def test_on_an_older_engine_that_revocation_warns_of_discarded_work(self, rolling_out, discards):
        Cluster.objects.update(release="1.8.0")

        run = act("cluster_revoke_credentials", rolling_out, is_dry_run=True)

        assert (DISCARDED_WORK in run.notes) is discards
