"""Jobs of one limited type, with a worker at each cell, and a person who changes the limit."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from math import inf

from flowplane_engine.core.records.requests import JobAmount
from flowplane_engine.node.gateway.grpc_messages.activations import JobPoll
from flowplane_engine.node.gateway.grpc_messages.jobs import JobCompletion
from flowplane_engine.node.gateway.own_protocol import NewJobLimit
from tests.simulation.cases import REFUSALS, make_start

TIMEOUT_MS = 4000


@dataclass
class LimitChange:
    limit: JobAmount
    sent_at: float
    acknowledged_at: float = inf


async def change_limit(cluster, limit):
    change = LimitChange(limit, cluster.loop.time())
    cluster.note(f"{limit} is sent")
    with suppress(*REFUSALS):
        await cluster.cells[1].call("SetJobLimit", NewJobLimit("job", limit))
        change.acknowledged_at = cluster.loop.time()
        cluster.note(f"{limit} is acknowledged")
    return change


async def add_jobs(cluster, partition, count):
    """Start instances with one job each on a partition, and return the keys of those that are acknowledged."""
    cell = cluster.cells[cluster.layout.find_cell(partition)]
    keys = []

    async def add_one():
        with suppress(*REFUSALS):
            started = await cell.call_partition(partition, "CreateProcessInstance", make_start("job", {}))
            keys.append(started.key)

    await asyncio.gather(*(add_one() for _ in range(count)))
    return keys


async def take_jobs(cell, wait_ms=-1, timeout_ms=TIMEOUT_MS):
    request = JobPoll("job", "worker", timeout_ms, limit=100, wait_ms=wait_ms)

    async def poll():
        return [job async for response in cell.commands.activate_jobs(request) for job in response.jobs]

    return await cell.run(poll)


async def count_starved(cell):
    """Return how many jobs a node reports to its view as starved, after watching for six seconds."""

    async def watch():
        cell.limits.list_starved(cell.node.clock.read_ms())
        await asyncio.sleep(6)
        return sum(jobs.count for jobs in cell.limits.list_starved(cell.node.clock.read_ms()).values())

    return await cell.run(watch)


async def work(cell, chance):
    """Take all that the limit allows, until this is cancelled."""

    async def complete(job):
        await asyncio.sleep(chance.uniform(0.1, 1))
        with suppress(*REFUSALS):
            await cell.call("CompleteJob", JobCompletion(job.key))

    async with asyncio.TaskGroup() as tasks:
        while True:
            try:
                for job in await take_jobs(cell, wait_ms=10_000):
                    tasks.create_task(complete(job))
            except REFUSALS:
                await asyncio.sleep(1)
