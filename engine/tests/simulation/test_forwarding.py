"""A call that a node passes on gets the status that its client needs, in the nodes' real code."""

import asyncio

import pytest
from flowplane_engine.node.gateway.calls.events import publish_message
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication
from flowplane_engine.node.gateway.leaders import Leaders
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from tests.core.partitions import key_at
from tests.simulation import cluster as simulation
from tests.simulation import faults


def test_a_call_that_is_passed_on_twice_may_be_repeated_if_its_last_node_falls_silent(monkeypatch):
    monkeypatch.setattr(simulation, "CALL_SECONDS", 60)
    message = MessagePublication("A", key_at(1), ttl_ms=600_000)

    async def scenario(cluster):
        await asyncio.sleep(5)
        asking = cluster.cells[2]
        for _ in faults.freeze(cluster, cluster.cells[1]):
            # A node with outdated knowledge chooses a partition that passes the message on to its home.
            await asking.run(Leaders(asking.node, {}).call_at, 3, publish_message, message)

    with pytest.raises(Refused, match="may have taken effect") as refusal:
        simulation.simulate(scenario, cells=3)

    assert refusal.value.rpc_status is RpcStatus.UNAVAILABLE


def test_a_call_from_another_cell_takes_no_task_on_the_node_that_runs_it(monkeypatch):
    names = []

    async def scenario(cluster):
        await asyncio.sleep(5)
        create_task = cluster.loop.create_task

        def note_task(work, **options):
            names.append(work.__qualname__)
            return create_task(work, **options)

        monkeypatch.setattr(cluster.loop, "create_task", note_task)
        await cluster.cells[2].call("PublishMessage", MessagePublication("A", key_at(1), ttl_ms=600_000))

    simulation.simulate(scenario)

    assert names
    assert [name for name in names if name.startswith(("Channel._", "OtherCells.", "Leaders."))] == []
