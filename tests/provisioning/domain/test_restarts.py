"""The order in which the nodes of several cells restart. The planner's tests have that of one cell."""

from dataclasses import replace

import pytest

from provisioning.domain.data_loss import DataLoss
from provisioning.domain.spec import ObservedNode
from provisioning.planner import StartEngine, StopEngine, Wait, next_action
from tests.provisioning.snapshots import HEALTHY, HEALTHY_NODE, SIZE, desired

DESIRED = desired(size=replace(SIZE, cells=2, nodes=6, partitions=6, replication_factor=3), requires_data=True)
CURRENT = replace(HEALTHY_NODE, digest=DESIRED.digest, cells=2)
OUTDATED = replace(CURRENT, digest="earlier")
NODES = {
    "current": CURRENT,
    "outdated": OUTDATED,
    "failing": replace(CURRENT, healthy=False),
    "outdated-failing": replace(OUTDATED, healthy=False),
    "stopping": replace(OUTDATED, healthy=False, stopping=True),
    "stuck": replace(OUTDATED, healthy=False, stopping=True, stopping_seconds=600),
    "exited": ObservedNode(0, digest="earlier", cells=2),
}
INTACT = "outdated outdated outdated"


def observe(*cells, **fields):
    """Return a cluster in which each cell with two healthy nodes serves."""
    states = [[NODES[name] for name in cell.split()] for cell in cells]
    serving = frozenset(cell for cell, nodes in enumerate(states, 1) if sum(node.healthy for node in nodes) > 1)
    nodes = tuple(replace(node, node_id=node_id) for node_id, node in enumerate(it for cell in states for it in cell))
    return replace(HEALTHY, nodes=nodes, serving_cells=serving, available=len(serving) == len(cells), **fields)


def plan(observed, cluster=DESIRED):
    action = next_action(cluster, observed)
    return Wait if isinstance(action, Wait) else (type(action), *action.node_ids)


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (INTACT, INTACT, (StopEngine, 5)),
        (INTACT, "outdated outdated stopping", Wait),
        (INTACT, "outdated outdated exited", (StartEngine, 5)),
        (INTACT, "outdated outdated failing", (StopEngine, 2)),
        (INTACT, "outdated outdated stuck", (StopEngine, 2)),
        (INTACT, "outdated failing failing", (StopEngine, 2)),
        (INTACT, "exited exited exited", (StopEngine, 2)),
        ("outdated-failing outdated outdated", "failing failing failing", (StopEngine, 0)),
        ("outdated outdated exited", "exited exited exited", (StartEngine, 2, 3, 4, 5)),
        ("outdated outdated failing", "outdated outdated failing", Wait),
        ("current current current", "outdated outdated-failing outdated-failing", Wait),
    ],
)
def test_a_cell_restarts_one_node_at_a_time_whatever_the_other_waits_for(first, second, expected):
    assert plan(observe(first, second)) == expected


@pytest.mark.parametrize("second", ["outdated outdated failing", "outdated failing failing"])
def test_a_rollout_does_not_spread_from_a_failing_cell(second):
    assert plan(observe(INTACT, second), replace(DESIRED, may_roll_back=True)) is Wait


def test_a_lost_majority_keeps_only_its_own_cell_from_restarting():
    lost, loss = "outdated-failing outdated-failing outdated-failing", DataLoss((3, 4), (5,), cell=2)
    assert plan(observe(INTACT, lost, data_loss=loss)) == (StopEngine, 2)
    assert plan(observe("current current current", lost, data_loss=loss)) is Wait


def test_a_cell_that_waits_for_its_next_start_does_not_hold_up_the_other():
    delayed, crashing = replace(DESIRED, delayed_cells=frozenset({2})), "current current exited"
    assert plan(observe("current current exited", crashing), delayed) == (StartEngine, 2)
    assert plan(observe(INTACT, crashing), delayed) == (StopEngine, 2)


def test_cells_that_restart_together_keep_serving_while_a_change_waits_for_a_stuck_node():
    single_nodes = replace(DESIRED, size=replace(SIZE, cells=2, nodes=2, partitions=2))
    assert plan(observe("outdated", "stuck"), replace(single_nodes, may_roll_back=True)) is Wait
    assert plan(observe("outdated", "stopping"), single_nodes) == (StopEngine, 0, 1)
