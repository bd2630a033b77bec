"""A node that has served and falls silent is restarted, unless its memory may hold the only copy of records."""

import pytest

from tests.provisioning.simulation import faults
from tests.provisioning.simulation.engines import NodeFault
from tests.provisioning.simulation.histories import start_cluster
from tests.provisioning.simulation.world import HOUR


@pytest.mark.parametrize(("shape", "node_ids"), [("one", [0]), ("three", [1]), ("three", [0, 1]), ("cores", [1])])
def test_hung_nodes_are_back_within_three_minutes(world, shape, node_ids):
    start_cluster(world, shape)
    for node_id in node_ids:
        faults.cause(world, NodeFault.HUNG, node_id)

    world.run(180)

    assert world.shown.phase == "healthy"


def test_a_short_silence_restarts_nothing(world):
    start_cluster(world, "one")
    faults.cause(world, NodeFault.HUNG)

    world.run(55)

    assert world.engine.nodes[0].stopped_at is None


def test_the_survivor_of_a_data_loss_is_not_restarted(world):
    start_cluster(world, "three")
    faults.cause(world, "lost_disks")
    world.run(5)
    for node_id in range(3):
        faults.cause(world, NodeFault.HUNG, node_id)

    world.run(HOUR)

    assert world.engine.nodes[2].starts == 1


def test_a_hung_node_is_not_restarted_while_the_other_disks_may_be_gone(world):
    start_cluster(world, "three")
    faults.cause(world, NodeFault.CANNOT_START, 0)
    faults.cause(world, NodeFault.CRASH_LOOP, 1)
    faults.cause(world, NodeFault.HUNG, 2)

    world.run(HOUR)

    assert world.engine.nodes[2].starts == 1
