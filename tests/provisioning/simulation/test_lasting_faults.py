"""Each request has a stated outcome during a fault that began before it, and never ends."""

import pytest

from provisioning import services
from provisioning.conditions import message_of
from provisioning.domain.enums import ConditionType
from tests.engine_releases import OLDER_RELEASE
from tests.provisioning.simulation import faults
from tests.provisioning.simulation.engines import NodeFault
from tests.provisioning.simulation.histories import start_cluster
from tests.provisioning.simulation.world import HOUR

NODE_DOWN = [fault for fault in NodeFault if fault is not NodeFault.HUNG]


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


@pytest.mark.parametrize("shape", ["one", "cells"])
def test_a_backup_is_taken_during_a_shortage(world, shape):
    judge = start_with_fault(world, "disk", shape)

    assert judge.send_at_rest("back_up").state == "succeeded"


def test_the_status_leads_out_of_a_shortage_while_a_node_is_down(world):
    judge = start_with_fault(world, NodeFault.CRASH_LOOP)
    faults.cause(world, "memory", 1)
    world.run(120)

    assert judge.follow_advice(world.shown.nodes_warning)

    assert world.shown.is_available


def test_the_advice_works_if_a_node_is_missing_and_only_one_other_is_short_of_memory(world):
    judge = start_with_fault(world, "memory")
    judge.send("resize")
    world.run(1)
    faults.cause(world, NodeFault.UNSCHEDULED, 1)
    judge.come_to_rest()
    assert [world.engine.status_of(node) for node in (0, 2)] == ["memory_low", "serving"]

    assert judge.follow_advice(world.shown.nodes_warning)


def test_a_preview_names_the_missing_node(world):
    start_with_fault(world, NodeFault.CANNOT_START)

    preview = services.preview(services.suspend_cluster, actor=world.actor, cluster_id=world.cluster_id)

    assert preview.warnings == ("Node 0 is not serving. This operation runs on the other nodes.",)


def test_a_missing_node_is_polled_rarely(world):
    start_with_fault(world, NodeFault.LOST_MACHINE)
    world.run(HOUR)
    before = world.region.observations

    world.run(HOUR)

    assert world.region.observations - before <= 13


def test_a_crashed_node_does_not_wait_for_the_backoff_of_one_that_is_down(world):
    start_with_fault(world, NodeFault.CRASH_LOOP)
    world.run(600)

    faults.cause(world, "crash", 1)
    world.run(5)

    assert world.engine.serves


def test_a_suspended_cluster_that_lacked_a_node_gets_no_more_partitions(world):
    judge = start_with_fault(world, NodeFault.CANNOT_START)
    judge.send_at_rest("suspend")

    assert judge.send("reshape") is None


def test_an_engine_that_cannot_be_told_restarts_for_a_revocation(world):
    judge = start_cluster(world, "three", OLDER_RELEASE)
    faults.cause(world, NodeFault.CANNOT_START)

    operation = judge.send_at_rest("revoke_access")

    assert operation.state == "succeeded"
    assert not world.engine.nodes[1].accepts(1, 0)
    assert not world.engine.nodes[2].accepts(1, 0)


def test_a_resize_that_did_not_bring_the_node_back_names_the_way_out(world):
    judge = start_with_fault(world, NodeFault.CRASH_LOOP)

    operation = judge.send_at_rest("resize")

    assert operation.state == "failed"
    assert judge.follow_advice(operation.error_message)
    assert world.row.size_id == "three-7"


def test_an_older_engine_says_what_a_revocation_has_not_ended_yet(world):
    judge = start_cluster(world, "three", "1.8.0")
    faults.cause(world, "memory")

    operation = judge.send_at_rest("revoke_access")

    assert operation.state == "succeeded"
    assert "sender keys" in message_of(world.shown.conditions, ConditionType.REVOCATIONS_DELIVERED)
