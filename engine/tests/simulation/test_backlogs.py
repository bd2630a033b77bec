"""A worker's report waits for the buffered messages of another cell, in the nodes' real code."""

import asyncio
import json

import pytest
from flowplane_engine.core.waits import backlogs
from flowplane_engine.node.gateway.calls.jobs import throw_error
from flowplane_engine.node.gateway.execution import run_on
from flowplane_engine.node.gateway.grpc_messages.deployments import Deployment
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication
from flowplane_engine.node.gateway.grpc_messages.jobs import JobError
from tests.core.partitions import key_at
from tests.core.waits.races import A, model
from tests.languages.bpmn import build as b
from tests.simulation import faults
from tests.simulation.cluster import simulate

KEY = key_at(1, partitions=2)
EACH = [b.boundary("each", "work", A, interrupting=False), b.service_task("handle")]
FAILED = [b.boundary("failed", "work", b.error("declined")), b.service_task("repair")]
MODEL = model(b.service_task("work"), EACH, FAILED)


@pytest.fixture(autouse=True)
def small_portions(monkeypatch):
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", 6)


async def prepare(cluster, count):
    await cluster.cells[1].call("DeployResource", Deployment([("model.bpmn", MODEL)]))
    await asyncio.sleep(5)
    for _ in range(count):
        message = MessagePublication("A", KEY, ttl_ms=600_000)
        await cluster.cells[1].call("PublishMessage", message)


async def start_and_throw(cluster):
    """Throw the error before the subscription can have left its cell, as a worker with a job stream may."""
    cell = cluster.cells[2]
    partition = cell.node.replicas[2].partition

    async def act(_):
        partition.begin(partition.engine.create_instance, "process", json.dumps({"id": KEY}).encode())
        (job_key,) = partition.engine.state.ready_jobs["work"]
        await run_on(partition, throw_error, JobError(job_key, "declined"))

    await cell.run(act, None)
    return {job_type: len(jobs) for job_type, jobs in partition.engine.state.ready_jobs.items()}


@pytest.mark.parametrize(("count", "jobs"), [(0, {"repair": 1}), (20, {"handle": 20, "repair": 1})])
def test_a_quick_bpmn_error_is_accepted_after_the_buffered_messages(count, jobs):
    async def scenario(cluster):
        await prepare(cluster, count)
        return await start_and_throw(cluster)

    assert simulate(scenario, cells=2) == jobs


def test_a_bpmn_error_is_accepted_while_the_messages_cell_is_down():
    async def scenario(cluster):
        await prepare(cluster, 0)
        for _ in faults.kill(cluster, cluster.cells[1]):
            jobs = await start_and_throw(cluster)
        return jobs

    assert simulate(scenario, cells=2) == {"repair": 1}
