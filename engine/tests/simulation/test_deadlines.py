"""Fixed outages in which the seeds would seldom find a wrong outcome. Messages belong to cell 1."""

import asyncio
from contextlib import suppress
from itertools import count

import pytest
from flowplane_engine.core.partitioning import partition_of_message
from flowplane_engine.node.gateway.grpc_messages.deployments import Deployment
from tests.core.waits.races import DEADLINE, model, race
from tests.languages.bpmn import build as b
from tests.simulation import faults
from tests.simulation.cases import LONG_TTL, REFUSALS, Command, deploy, make_start
from tests.simulation.cluster import simulate
from tests.simulation.history import History

CASE = next(case for number in count() if partition_of_message(case := f"case-{number}", 3) == 1)


async def start(cluster, partition, kind, deadline):
    cell = cluster.cells[partition]
    await cell.call_partition(
        partition,
        "CreateProcessInstance",
        make_start(kind, {"id": CASE, "command": f"{CASE}/0", "deadline": f"PT{deadline}S"}),
    )


async def send(cell, action):
    await Command(CASE, 1, action, LONG_TTL, 0).send(cell)


async def read_paths(cluster):
    await asyncio.sleep(30)
    assert not cluster.loop.failures
    for cell in cluster.cells.values():
        state = cell.node.first_replica.state
        assert (state.holds, state.loans, state.shared_topics) == ({}, {}, set())
    return [instance.path for instance in History(cluster.written).instances[CASE]]


@pytest.mark.parametrize(("partition", "is_early"), [(1, False), (3, False), (3, True)])
@pytest.mark.parametrize(("deadline", "ends"), [(2, ["cancelled", "end"]), (20, ["end", "cancelled"])])
def test_a_message_that_an_instance_in_a_lost_cell_has_missed_goes_to_the_next(partition, is_early, deadline, ends):
    async def scenario(cluster):
        await deploy(cluster, ["shared"])
        await start(cluster, 2, "shared", deadline)
        for _ in faults.kill(cluster, cluster.cells[2]):
            await asyncio.sleep(5)
            steps = [send(cluster.cells[1], "paid"), start(cluster, partition, "shared", 10)]
            for step in reversed(steps) if is_early else steps:
                await step
            for _ in faults.kill(cluster, cluster.cells[1]):
                await asyncio.sleep(1)
            await asyncio.sleep(30)
        return await read_paths(cluster)

    assert [path[-1] for path in simulate(scenario, cells=3)] == ends


@pytest.mark.parametrize(
    ("kind", "seconds", "rest"),
    [
        ("worked", 2, [f"{CASE}/1", "end"]),
        ("worked", 8, ["deadline", "late"]),
        ("urged", 8, ["deadline", "late", f"{CASE}/1", "end"]),
    ],
)
def test_a_job_result_does_not_overtake_a_timer_that_waits(kind, seconds, rest):
    async def scenario(cluster):
        await deploy(cluster, [kind])
        await start(cluster, 2, kind, 5)
        for _ in faults.kill(cluster, cluster.cells[1]):
            await asyncio.sleep(seconds)
            with suppress(*REFUSALS):
                await send(cluster.cells[2], "complete")
            for _ in faults.kill(cluster, cluster.cells[2]):
                await asyncio.sleep(10)
        return await read_paths(cluster)

    assert simulate(scenario, cells=3) == [[f"{CASE}/0", "start", "work", *rest]]


@pytest.mark.parametrize("fault", [faults.kill, faults.freeze])
def test_a_single_node_makes_up_for_its_outage(fault):
    async def scenario(cluster):
        cell = cluster.cells[1]
        file = model(b.catch("pause", DEADLINE), b.catch("rest", DEADLINE), *race("one", b.message("paid", "=id")))
        await cell.call("DeployResource", Deployment([("model.bpmn", file)]))
        await start(cluster, 1, "process", 0)
        await send(cell, "paid")
        for _ in fault(cluster, cell):
            await asyncio.sleep(2 * LONG_TTL)
        await asyncio.sleep(30)
        return await read_paths(cluster)

    (path,) = simulate(scenario, cells=1)

    assert "one-in-time" in path
