"""Clusters of several cells through the services and the reconciler: growth, refusals, copies and usage."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db import IntegrityError, transaction
from django.db.models import F

from billing.models import InstanceCount, InstanceCounter
from billing.pricing.counts import hour_of
from common.errors import Permanent
from console.nodes import describe_nodes
from provisioning import selectors, services
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import Lifecycle, ObservedUsage
from provisioning.errors import NoCapacity
from provisioning.models import Backup, Cluster, Orphan, Size
from provisioning.services.cluster.clusters import restart_cluster
from provisioning.services.orphans import preview_adoption
from tenants.db_time import database_now
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    expect_error,
    latest_operation,
    reconcile_now,
    reconcile_repeatedly,
    reconcile_until_idle,
    reloaded,
)


@pytest.fixture
def create(alice, region):
    """Return a function that creates a cluster. The size "2x3" has two cells, each with three nodes and partitions."""
    put_on_plan(alice, "team")
    for cells, each in ((2, 1), (3, 1), (2, 3)):
        numbers = {"cells": cells, "nodes": cells * each, "partitions": cells * each, "replication_factor": each}
        Size.objects.create(slug=f"{cells}x{each}", name="Cells", memory_mib=640, disk_mib=1024, **numbers)
    return lambda size, **fields: create_healthy(alice, cluster_request(size=size, **fields))


@pytest.fixture
def create_earlier(create):
    """Like `create`, with the last engine release whose monitors need one cell."""

    def create_cluster(size):
        cluster = create(size)
        Cluster.objects.filter(pk=cluster.pk).update(release="1.9.0")
        reconcile_now(cluster)
        reconcile_until_idle(cluster)
        return reloaded(cluster)

    return create_cluster


def target(person, cluster):
    return {"actor": person.actor, "cluster_id": cluster.pk}


def desired_of(cluster):
    return selectors.desired_of(reloaded(cluster), lifecycle=Lifecycle.RUNNING)


def resize(person, cluster, size):
    services.resize_cluster(**target(person, cluster), size=size)
    reconcile_until_idle(cluster)
    return latest_operation(cluster, person)


def test_a_new_cell_starts_after_the_rolling_restart_and_may_be_empty_only_until_it_serves(alice, region, create):
    cluster = create("resilient")
    preview = services.preview(services.resize_cluster, **target(alice, cluster), size="2x3")
    assert preview.steps == [StepKind.ROLLING_RESTART, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY]
    assert (preview.is_reversible, preview.interrupts_engine, preview.changes["cells"]) == (False, False, [1, 2])
    operation = services.resize_cluster(**target(alice, cluster), size="2x3")

    for _ in range(6):
        reconcile_now(cluster)
        assert selectors.cluster(alice.actor, cluster.pk).is_available
    assert [node.cells for node in region.clusters[cluster.pk].nodes.values()] == [2, 2, 2]
    assert desired_of(cluster).new_cells == 1
    assert (
        expect_error(services.cancel_operation, actor=alice.actor, operation_id=operation.pk).code == "not_cancellable"
    )
    reconcile_until_idle(cluster)

    desired = desired_of(cluster)
    assert latest_operation(cluster, alice).state == "succeeded"
    assert (desired.new_cells, desired.size.partitions, desired.message_partitions) == (0, 6, 3)
    adopted, _ = preview_adoption(Orphan(region=cluster.region, manifest=desired.manifest))
    assert (adopted.layout, adopted.cells_with_data) == (reloaded(cluster).layout, 2)


def test_a_single_node_gets_one_cell_after_another(alice, region, create):
    cluster = create("small")
    for cells in (2, 3):
        assert resize(alice, cluster, f"{cells}x1").state == "succeeded"
        assert len(region.clusters[cluster.pk].nodes) == reloaded(cluster).cells_with_data == cells


@pytest.mark.parametrize(
    "sizes",
    [
        ("resilient", "resilient-2-cells", "resilient-4-cells"),
        ("small", "multicore-8"),
        ("resilient-6", "resilient-6-2-cells"),
        ("resilient-10", "resilient-10-3-nodes", "resilient-10-2-cells"),
    ],
)
def test_the_built_in_sizes_grow_into_each_other(alice, create, sizes):
    cluster = create(sizes[0])
    assert {resize(alice, cluster, size).state for size in sizes[1:]} == {"succeeded"}


@pytest.mark.parametrize(
    ("first", "second", "reason"),
    [
        ("3x1", "2x1", "It has 3 cells, and none can be removed."),
        ("2x3", "resilient-6", "It has 2 cells, and none can be removed."),
        ("2x1", "2x3", "Choose a size with more cells of the same shape."),
        ("small", "2x3", "First resize it to a single cell of the new shape"),
        ("resilient", "multicore-8", "Choose a size with more cells of the same shape."),
        ("resilient-plus", "2x3", "It has more nodes than replicas"),
    ],
)
def test_a_refused_resize_says_why(alice, create, first, second, reason):
    assert reason in expect_error(services.resize_cluster, **target(alice, create(first)), size=second).message


@pytest.mark.parametrize("obstacle", ["monitors", "no room", "more nodes than replicas"])
def test_a_growth_that_cannot_succeed_touches_nothing(alice, region, create, create_earlier, obstacle):
    cluster = (create_earlier if obstacle == "monitors" else create)("resilient")
    nodes = region.clusters[cluster.pk].nodes
    if obstacle == "monitors":
        region.has_monitors = True
    elif obstacle == "no room":
        region.faults["reserve"] = [NoCapacity("No memory.")]
    else:
        nodes[3] = replace(nodes[0])
    region.calls.clear()

    assert obstacle in resize(alice, cluster, "2x3").error_message
    assert (reloaded(cluster).size_id, reloaded(cluster).partitions, region.verbs()) == ("resilient", 3, [])


@pytest.mark.parametrize(("size", "is_warned"), [("small", True), ("2x1", False)])
def test_an_earlier_engine_that_can_have_monitors_is_warned_about_them(alice, create_earlier, size, is_warned):
    preview = services.preview(services.resize_cluster, **target(alice, create_earlier(size)), size="3x1")
    assert any("cannot have monitors" in warning for warning in preview.warnings) is is_warned


@pytest.mark.parametrize("is_suspended", [False, True])
def test_a_cluster_with_monitors_grows_without_a_warning(alice, region, create, is_suspended):
    cluster = create("small")
    region.has_monitors = True
    if is_suspended:
        services.suspend_cluster(**target(alice, cluster))
        reconcile_until_idle(cluster)
    preview = services.preview(services.resize_cluster, **target(alice, cluster), size="2x1")
    assert "monitors" not in str(preview.warnings)

    assert resize(alice, cluster, "2x1").state == "succeeded"

    if is_suspended:
        services.resume_cluster(**target(alice, cluster))
        reconcile_until_idle(cluster)
    assert (reloaded(cluster).cells_with_data, selectors.cluster(alice.actor, cluster.pk).cells_warning) == (2, "")


def test_a_growth_needs_an_earlier_engines_word_about_monitors(alice, region, create_earlier):
    cluster = create_earlier("small")
    region.has_monitors = None
    operation = services.resize_cluster(**target(alice, cluster), size="2x1")
    reconcile_now(cluster, 2)
    services.cancel_operation(actor=alice.actor, operation_id=operation.pk)
    assert "stop" not in region.verbs()

    services.suspend_cluster(**target(alice, cluster))
    assert "must be running" in expect_error(services.resize_cluster, **target(alice, cluster), size="2x1").message


def test_an_older_database_retires_no_cell(alice, region, create):
    cluster = create("resilient")
    resize(alice, cluster, "2x3")
    Cluster.objects.update(size="resilient", partitions=3, original_partitions=None, cells_with_data=1)
    region.calls.clear()
    reconcile_now(cluster, 2)

    assert (resize(alice, cluster, "2x3").state, region.verbs()) == ("succeeded", [])
    assert (reloaded(cluster).partitions, reloaded(cluster).cells_with_data) == (6, 2)


@pytest.mark.parametrize("is_short", [False, True])
def test_the_timeout_of_a_rolling_change_begins_again_with_each_node(alice, region, create, is_short):
    cluster = create("2x3")
    if is_short:
        region.fill_memory(cluster.pk)
    Size.objects.create(
        slug="more", cells=2, nodes=6, partitions=6, replication_factor=3, memory_mib=640, disk_mib=2048
    )
    services.resize_cluster(**target(alice, cluster), size="more")
    for _ in range(12):
        reconcile_now(cluster)
        Cluster.objects.update(rollout_deadline=F("rollout_deadline") - timedelta(minutes=5))
    region.clusters[cluster.pk].blocked = {}
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state == "succeeded"


def test_a_copy_keeps_each_partition_in_its_cell(alice, create):
    cluster = create("small")
    before = create_backup(alice, cluster)
    resize(alice, cluster, "2x1")
    after = create_backup(alice, cluster)

    for size in ("small", "resilient", "2x3"):
        assert (
            "2 cells with 1 partition each" in expect_error(create, size=size, name="a", from_backup=after.pk).message
        )
    assert create("3x1", name="copy", from_backup=after.pk).cells_with_data == 3
    tested = desired_of(services.drill_backup(actor=alice.actor, backup_id=before.pk).cluster)
    assert (tested.size, tested.message_partitions) == (desired_of(cluster).size, 1)


@pytest.mark.parametrize("use", ["test", "restore"])
def test_an_earlier_engines_backup_is_restored_although_its_monitors_hold_up_a_cell(alice, region, create_earlier, use):
    cluster = create_earlier("small")
    backup = create_backup(alice, cluster)
    Backup.objects.update(release="1.9.0")
    resize(alice, cluster, "2x1")
    region.has_monitors, region.open_partitions = True, 1

    if use == "test":
        operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    else:
        operation = services.restore_backup(**target(alice, cluster), backup_id=backup.pk)
    reconcile_until_idle(operation.cluster)

    assert selectors.operation(alice.actor, operation.pk).state == "succeeded"
    if use != "test":
        assert "Delete the monitors" in selectors.cluster(alice.actor, operation.cluster.pk).cells_warning
        assert create_backup(alice, operation.cluster).pk != backup.pk
        region.has_monitors, region.open_partitions = False, 2
        reconcile_now(operation.cluster)
        assert not selectors.cluster(alice.actor, operation.cluster.pk).cells_warning


def test_a_resize_does_not_succeed_while_a_late_monitor_holds_up_its_cell(alice, region, create_earlier):
    cluster = create_earlier("small")
    services.resize_cluster(**target(alice, cluster), size="2x1")
    reconcile_now(cluster)
    region.has_monitors, region.open_partitions = True, 1

    reconcile_until_idle(cluster)

    assert latest_operation(cluster, alice).state == "running"


def test_a_restart_replaces_the_intact_cell_while_another_is_down(alice, region, create):
    cluster = create("2x3")
    nodes = region.clusters[cluster.pk].nodes
    for node_id in (4, 5):
        nodes[node_id].is_hung = True
    restart_cluster(**target(alice, cluster))

    for _ in range(8):
        reconcile_now(cluster)
        assert sum(nodes[node_id].healthy for node_id in range(3)) >= 2

    assert [node.digest == desired_of(cluster).digest for node in nodes.values()] == 3 * [True] + 3 * [False]
    assert latest_operation(cluster, alice).state == "running"


def test_a_stalled_restart_does_not_keep_a_cell_down(alice, region, create):
    cluster = create("2x3")
    region.faults["reserve"] = [Permanent("The region refuses.")]
    restart_cluster(**target(alice, cluster))
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state == "failed"

    for node_id in (3, 4, 5):
        region.kill(cluster.pk, node_id)
    reconcile_now(cluster)

    assert all(node.running for node in region.clusters[cluster.pk].nodes.values())


def test_a_cell_that_keeps_crashing_delays_only_its_own_starts(alice, region, create):
    cluster = create("2x1")
    engine = region.clusters[cluster.pk]
    region.crashing_nodes = {1}
    region.kill(cluster.pk, 1)
    reconcile_now(cluster, 9)
    reconcile_repeatedly(cluster, 9)
    assert cluster.due_at - cluster.observed_at < timedelta(seconds=30)
    starts = engine.starts

    region.kill(cluster.pk, 0)
    reconcile_repeatedly(cluster, 1)

    assert (engine.nodes[0].running, engine.starts) == (True, starts + 1)


def test_usage_is_the_sum_of_all_cells_or_is_not_read(alice, region, create):
    cluster = create("2x3")
    hour, usage = hour_of(database_now()), region.clusters[cluster.pk].node_usage

    def read(*counts):
        usage.update({node_id: count and ObservedUsage(0, {hour: count}, {}) for node_id, count in enumerate(counts)})
        Cluster.objects.update(usage_due_at=None)
        reconcile_now(cluster)
        return sum(row.instances for row in InstanceCount.objects.all())

    assert read(4, 5, 5, None, 20, 19) == 25
    assert read(90, 90, 90, None, None, None) == 25
    assert read(90, 90, 90, 21, 21, 21) == 111

    usage.update(dict.fromkeys((3, 4, 5)))
    services.suspend_cluster(**target(alice, cluster))
    reconcile_until_idle(cluster)
    assert not InstanceCounter.objects.get().is_complete


def test_a_stop_without_a_cell_bills_the_other_cells_once(alice, region, create):
    cluster = create("2x1")
    hour, usage = hour_of(database_now()), region.clusters[cluster.pk].node_usage
    read_at = InstanceCounter.objects.get().read_at

    usage.update({0: ObservedUsage(0, {hour: 90}, {}), 1: None})
    services.suspend_cluster(**target(alice, cluster))
    reconcile_until_idle(cluster)
    assert sum(row.instances for row in InstanceCount.objects.all()) == 90
    assert InstanceCounter.objects.values_list("read_at", "is_complete").get() == (read_at, False)

    usage[1] = ObservedUsage(0, {hour: 20}, {})
    services.resume_cluster(**target(alice, cluster))
    reconcile_until_idle(cluster)
    assert sum(row.instances for row in InstanceCount.objects.all()) == 110


def test_a_node_is_shown_with_the_partitions_of_its_cell(alice, create):
    rows = describe_nodes(selectors.cluster(alice.actor, create("2x3").pk), None).rows
    assert [(row.cell, list(row.partitions)) for row in rows] == 3 * [(1, [1, 2, 3])] + 3 * [(2, [4, 5, 6])]


def test_the_cells_of_a_size_in_use_are_fixed(create):
    create("2x3")
    with pytest.raises(IntegrityError), transaction.atomic():
        Size.objects.filter(pk="2x3").update(cells=1)
