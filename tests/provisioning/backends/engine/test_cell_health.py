"""Health, majorities and losses are those of each cell."""

from dataclasses import replace

import pytest

from provisioning import planner
from provisioning.backends.engine.cluster import choose_loss, find_damaged_cells, with_health, with_loss, with_reports
from provisioning.backends.engine.node import NodeReport, NodeStatus
from provisioning.domain.availability import can_fail_over
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.health import assess
from provisioning.domain.history_losses import HistoryState
from provisioning.domain.spec import DesiredSize, ObservedCluster, ObservedNode, ReleaseState
from provisioning.policy.cells import unrecorded_cell
from tests.provisioning.backends import kubernetes_objects as single

DESIRED = replace(single.DESIRED, size=DesiredSize(6, 6, 3, 640, 0, 1024, cells=2), requires_data=True)
SERVING = NodeReport(NodeStatus.SERVING, healthy_partitions=3, partitions=3, open_partitions=6)
ALL = dict.fromkeys(range(6), SERVING)


def observe(reports, desired=DESIRED):
    state = {"digest": desired.digest, "release": desired.release.version, "responds": True, "healthy": True}
    nodes = tuple(ObservedNode(node_id, running=True, **state) for node_id in reports)
    observed = with_reports(ObservedCluster(nodes=nodes, release=ReleaseState.READY), desired, reports)
    return with_loss(with_health(observed, desired, reports), desired, choose_loss(desired, reports))


def test_a_cluster_without_one_of_its_cells_is_down():
    observed = observe(dict.fromkeys(range(3), SERVING))
    assert (observed.available, observed.healthy_partitions, observed.waits_for) == (False, 3, "Cell 2 is not serving.")
    assert not can_fail_over(DESIRED.size, observed, 2)
    assert observe(dict.fromkeys((0, 1, 4, 5), SERVING)).available


@pytest.mark.parametrize(("open_partitions", "is_needed"), [(3, False), (4, True)])
def test_a_new_cell_is_needed_from_its_first_partition_on(open_partitions, is_needed):
    growing = replace(DESIRED, new_cells=1)
    report = replace(SERVING, open_partitions=open_partitions, unreachable_cells=(2,))
    observed = observe(dict.fromkeys(range(3), report), growing)
    assert observed.available is not is_needed
    assert bool(unrecorded_cell(growing, observed)) is is_needed


def test_a_new_cell_has_data_once_it_serves_although_the_first_cell_is_down():
    growing = replace(DESIRED, new_cells=1)
    observed = observe(dict.fromkeys((3, 4, 5), replace(SERVING, open_partitions=3)), growing)
    for cells in (1, 2):
        nodes = tuple(replace(node, cells=cells) for node in observed.nodes)
        assert planner.count_cells_with_data(growing, replace(observed, nodes=nodes)) == cells


@pytest.mark.parametrize(("node_ids", "is_available"), [((3,), True), ((3, 4, 5), False)])
def test_a_node_that_cannot_reach_a_serving_cell_is_unhealthy(node_ids, is_available):
    observed = observe(ALL | dict.fromkeys(node_ids, replace(SERVING, unreachable_cells=(1,))))
    assert observed.available == is_available
    assert assess(DESIRED, observed).is_whole is False
    assert observed.waits_for.startswith("Node 3: It cannot reach all other cells.")


@pytest.mark.parametrize("status", [NodeStatus.DISK_LOW, NodeStatus.MEMORY_LOW, NodeStatus.MEMORY_FULL])
def test_a_shortage_counts_once_a_cell_has_no_node_that_takes_new_work(status):
    short = replace(SERVING, status=status)
    assert not observe(ALL | dict.fromkeys((0, 1, 3, 4), short)).shortage

    observed = observe(ALL | dict.fromkeys((3, 4, 5), short))
    assert (observed.available, observed.shortage) == (True, f"Node 3: {status.message}")


def test_damage_counts_within_a_cell():
    assert find_damaged_cells(DESIRED.size, (0, 3)) == ()
    assert find_damaged_cells(DESIRED.size, (0, 3, 5)) == (2,)


def test_nodes_without_data_are_replaced_although_each_cell_has_one():
    observed = observe(ALL)
    nodes = tuple(replace(it, healthy=False, digest="") if it.node_id in (1, 4) else it for it in observed.nodes)
    assert planner.next_action(DESIRED, replace(observed, nodes=nodes)).node_ids == (1,)


def test_a_decision_about_one_cell_gives_up_no_data_of_another():
    lost = NodeReport(NodeStatus.MAJORITY_LOST, data_loss=DataLoss((3, 4), (5,), next_node=5))

    def plan(decided_cell):
        desired = replace(DESIRED, loss_accepted_at=single.NOW, loss_accepted_cell=decided_cell)
        return planner.next_action(desired, observe(ALL | dict.fromkeys((3, 4, 5), lost), desired))

    assert isinstance(plan(1), planner.Wait)
    assert plan(2) == planner.ContinueAfterLoss(5, is_last=True)


def test_the_history_is_complete_only_if_every_cell_says_so():
    kept = replace(SERVING, history=(HistoryState.KEPT, ""))
    lost = replace(SERVING, history=(HistoryState.LOST, "It was damaged."))
    assert observe({0: kept, 3: kept}).history == kept.history
    assert observe({0: kept}).history == (HistoryState.UNKNOWN, "")
    assert observe({0: kept, 3: lost}).history == (HistoryState.LOST, "Cell 2: It was damaged.")
