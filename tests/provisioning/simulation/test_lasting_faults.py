"""Each request has a stated outcome during a fault that began before it, and never ends."""

import pytest

from tests.provisioning.simulation import faults
from tests.provisioning.simulation.engines import NodeFault
from tests.provisioning.simulation.histories import start_cluster

NODE_DOWN = [NodeFault.LOST_MACHINE, NodeFault.CANNOT_START, NodeFault.CRASH_LOOP, NodeFault.CUT_OFF]


def start_with_fault(world, fault, shape="three"):
    judge = start_cluster(world, shape)
    faults.cause(world, fault)
    world.run(5)
    return judge


@pytest.mark.parametrize("fault", [*NODE_DOWN, "memory"])
@pytest.mark.parametrize("name", ["revoke_access", "back_up"])
def test_a_request_succeeds_without_a_restart(world, name, fault):
    judge = start_with_fault(world, fault)

    operation = judge.send_at_rest(name)

    assert operation.state == "succeeded"
    assert (operation.finished_at - operation.created_at).total_seconds() < 10
    assert world.engine.nodes[1].starts == 1


@pytest.mark.parametrize("fault", [*NODE_DOWN, "memory"])
def test_a_cluster_is_suspended_and_resumed(world, fault):
    judge = start_with_fault(world, fault)
    judge.send_at_rest("suspend")

    operation = judge.send_at_rest("resume")

    assert operation.state == "succeeded"
    assert world.engine.serves


@pytest.mark.parametrize("name", ["restore_backup", "upgrade", "resize", "reshape", "set_archive", "move"])
def test_a_request_that_needs_every_node_is_refused(world, name):
    judge = start_with_fault(world, NodeFault.LOST_MACHINE)

    operation = judge.send_at_rest(name)

    assert operation is None
    assert "Node 0 is not serving" in judge.refusal
    assert world.outages == 0


@pytest.mark.parametrize("fault", NODE_DOWN)
def test_a_cluster_that_lacks_a_node_says_so(world, fault):
    start_with_fault(world, fault)

    assert world.shown.phase == "degraded"
