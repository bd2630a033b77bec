"""A resize adds partitions and replicas, and goes back only while that loses nothing."""

from dataclasses import replace

import pytest

from provisioning import planner, selectors, services
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import Lifecycle
from provisioning.errors import Fenced, NoCapacity, RegionUnreachable
from provisioning.models import Channel, Cluster, Orphan, Release, Size
from provisioning.services.orphans import preview_adoption
from provisioning.services.validating.resizes import begin_growth
from tests.engine_releases import CURRENT_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    expect_error,
    latest_operation,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


@pytest.fixture
def target(alice, cluster):
    return {"actor": alice.actor, "cluster_id": cluster.pk}


def desired_of(cluster):
    return selectors.desired_of(reloaded(cluster), lifecycle=Lifecycle.RUNNING)


def settle(cluster, region):
    """Reconcile, and return the size, the running nodes, the partitions and those for messages."""
    reconcile_until_idle(cluster)
    reconcile_now(cluster)
    row, nodes = reloaded(cluster), region.clusters[cluster.pk].nodes.values()
    assert (row.previous_size_id, row.is_converting, row.rollout_deadline) == (None, False, None)
    assert {(node.healthy, node.digest) for node in nodes} == {(True, desired_of(row).digest)}
    return row.size_id, len(nodes), row.partitions, desired_of(row).message_partitions


def test_one_node_stops_to_become_three_and_then_rolls_to_more_partitions(region, cluster, target):
    preview = services.preview(services.resize_cluster, **target, size="resilient")
    assert preview.steps == [StepKind.STOP_ENGINE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY]
    assert (preview.is_reversible, preview.changes["replication_factor"]) == (False, [1, 3])
    assert "pause" in preview.warnings[0]
    services.resize_cluster(**target, size="resilient")
    assert settle(cluster, region) == ("resilient", 3, 3, 1)

    preview = services.preview(services.resize_cluster, **target, size="resilient-6")
    assert (preview.is_reversible, preview.interrupts_engine, preview.changes["partitions"]) == (False, False, [3, 6])
    assert "stay on partition 1" in preview.warnings[0]
    assert "with an idempotency key" in preview.warnings[0]
    services.resize_cluster(**target, size="resilient-6")
    assert settle(cluster, region) == ("resilient-6", 3, 6, 1)

    desired = desired_of(cluster)
    unopened = replace(region.observe(desired), open_partitions=3)
    assert planner.next_action(desired, unopened) == planner.Wait(StepKind.AWAIT_HEALTHY)
    adopted, _ = preview_adoption(Orphan(region=cluster.region, manifest=desired.manifest))
    assert adopted.layout == reloaded(cluster).layout


@pytest.mark.parametrize("is_suspended", [False, True])
def test_growth_without_room_touches_nothing(region, cluster, target, is_suspended):
    if is_suspended:
        services.suspend_cluster(**target)
        reconcile_until_idle(cluster)
    region.faults["reserve"] = [NoCapacity("No disk.")]
    region.calls.clear()
    services.resize_cluster(**target, size="resilient-6")
    reconcile_until_idle(cluster)
    services.resume_cluster(**target)

    assert settle(cluster, region) == ("small", 1, 1, 0)
    assert region.verbs() == ["start"] * is_suspended


@pytest.mark.parametrize(
    ("reconciliations", "result"), [(0, ("small", 1, 1, 0)), (1, ("small", 1, 1, 0)), (2, ("resilient", 3, 3, 1))]
)
def test_a_cancelled_conversion_goes_back_unless_the_replicas_have_served(
    alice, region, cluster, target, reconciliations, result
):
    operation = services.resize_cluster(**target, size="resilient")
    reconcile_now(cluster, reconciliations)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)

    assert settle(cluster, region) == result
    assert "retire" not in region.verbs()
    assert ("have joined" in latest_operation(cluster, alice).error_message) == (result[0] == "resilient")


def test_a_conversion_that_fails_goes_back_before_its_nodes_are_retired(alice, region, cluster, target):
    region.crash_on_start = True
    operation = services.resize_cluster(**target, size="resilient-6")
    reconcile_now(cluster, 5)
    operation.refresh_from_db()
    assert operation.error_code == "resize_failed"
    assert expect_error(services.resize_cluster, **target, size="resilient").code == "change_under_way"
    undoing = {"actor": alice.actor, "operation_id": cluster.operations.latest("created_at").pk}
    assert expect_error(services.cancel_operation, **undoing).code == "not_cancellable"
    region.crash_on_start = False

    assert settle(cluster, region) == ("small", 1, 1, 0)
    assert (region.verbs()[-2:], latest_operation(cluster, alice).state) == (["start", "retire"], "succeeded")


def test_more_partitions_are_final_even_if_the_first_stop_is_not_recorded(alice, region, cluster, target):
    operation = services.resize_cluster(**target, size="medium")
    region.faults_after["stop"] = [RegionUnreachable("No response.")]
    region.faults["start"] = [NoCapacity("No memory.")]
    reconcile_now(cluster)

    assert (
        expect_error(services.cancel_operation, actor=alice.actor, operation_id=operation.pk).code == "not_cancellable"
    )
    assert settle(cluster, region) == ("medium", 1, 3, 1)


def test_a_superseded_worker_cannot_begin_the_growth(alice, cluster, target):
    operation = services.resize_cluster(**target, size="medium")
    claimed = reloaded(cluster)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    with pytest.raises(Fenced):
        begin_growth(claimed, lacks_disk=False)


def test_an_older_database_does_not_stop_the_replicas(region, cluster, target):
    services.resize_cluster(**target, size="resilient")
    settle(cluster, region)
    Cluster.objects.update(size="small", partitions=1, original_partitions=None)
    region.calls.clear()
    reconcile_now(cluster, 2)
    services.resize_cluster(**target, size="resilient")

    assert (settle(cluster, region), region.verbs()) == (("resilient", 3, 3, 1), [])


@pytest.mark.parametrize(
    ("first", "second", "needed"),
    [("single-large", "resilient", "20,480 MiB of disk"), ("single-4g", "resilient-6", "4,096 MiB of memory")],
)
def test_growth_needs_at_least_the_same_room(region, cluster, target, first, second, needed):
    services.resize_cluster(**target, size=first)
    settle(cluster, region)
    assert needed in expect_error(services.resize_cluster, **target, size=second).message


def test_going_back_waits_for_room_and_is_final_with_a_low_disk(alice, region, cluster, target):
    operation = services.resize_cluster(**target, size="resilient")
    reconcile_now(cluster)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    region.faults["start"] = [NoCapacity("No memory.")]
    region.clusters[cluster.pk].blocked = {0: NodeStatus.DISK_LOW}
    reconcile_now(cluster, 4)

    row = reloaded(cluster)
    assert (row.size_id, row.previous_size_id, row.is_converting) == ("small", None, False)


def test_nodes_that_are_all_short_of_room_restart_to_grow(alice, region):
    cluster = create_healthy(alice, cluster_request(size="resilient"))
    services.resize_cluster(actor=alice.actor, cluster_id=cluster.pk, size="resilient-6")
    observed = region.observe(desired := desired_of(cluster))

    def plan(**state):
        nodes = tuple(replace(node, healthy=False, **state) for node in observed.nodes)
        return planner.next_action(desired, replace(observed, nodes=nodes, open_partitions=3))

    assert plan(has_caught_up=True, has_fault=True) == planner.StopEngine((2,), StepKind.ROLLING_RESTART)
    # Nodes that have lost their folders, or their links to other cells, still report that they serve.
    assert plan(has_caught_up=True) == planner.Wait(StepKind.ROLLING_RESTART)
    assert plan() == planner.Wait(StepKind.ROLLING_RESTART)


def test_each_refusal_says_what_to_do(alice, region):
    Release.objects.filter(pk="1.6.0").update(is_offered=True)
    Channel.objects.get(pk="stable").releases.add("1.6.0")
    cluster = create_healthy(alice, cluster_request(release="1.6.0"))
    target = {"actor": alice.actor, "cluster_id": cluster.pk}
    copy = cluster_request(name="copy", size="resilient", from_backup=create_backup(alice, cluster).pk)
    assert "needs release 1.7.0" in expect_error(services.create_cluster, actor=alice.actor, request=copy).message
    assert "Upgrade the cluster to 1.7.0" in expect_error(services.resize_cluster, **target, size="resilient").message

    services.upgrade_cluster(**target, release=CURRENT_RELEASE)
    reconcile_until_idle(cluster)
    services.resize_cluster(**target, size="resilient")
    settle(cluster, region)
    for size, reason in (("small", "none can be removed"), ("medium", "nor go back to one node")):
        assert reason in expect_error(services.resize_cluster, **target, size=size).message
    assert expect_error(services.downgrade_cluster, **target, release="1.6.0").code == "path_blocked"

    new = services.create_cluster(actor=alice.actor, request=cluster_request(name="new")).cluster
    error = expect_error(services.resize_cluster, actor=alice.actor, cluster_id=new.pk, size="resilient")
    assert "only once it has run" in error.message


def test_backups_from_before_and_after_keep_the_partitions_of_messages(alice, region, cluster, target):
    before = create_backup(alice, cluster)
    services.resize_cluster(**target, size="resilient")
    assert expect_error(services.restore_backup, **target, backup_id=before.pk).code == "change_under_way"
    settle(cluster, region)
    after = create_backup(alice, cluster)

    services.restore_backup(**target, backup_id=before.pk)
    assert settle(cluster, region) == ("resilient", 3, 3, 1)
    assert desired_of(services.drill_backup(actor=alice.actor, backup_id=after.pk).cluster).message_partitions == 1
    request = cluster_request(name="copy", from_backup=after.pk)
    assert expect_error(services.create_cluster, actor=alice.actor, request=request).code == "backup_not_usable"
    assert settle(create_healthy(alice, replace(request, size="resilient-10")), region) == ("resilient-10", 5, 10, 1)


def test_a_size_says_how_much_it_holds():
    assert [Size.objects.get(pk=slug).estimated_instances for slug in ("small", "resilient-10")] == [26_000, 1_000_000]
