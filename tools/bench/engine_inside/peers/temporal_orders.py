"""Runs orders on Temporal: reads a round's seconds from each line of input, and prints how many orders completed."""

from __future__ import annotations

import asyncio
import json
import sys
import time
import uuid
from datetime import timedelta
from typing import Any

import uvloop
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.worker import Worker

from tools.bench.engine_inside.models import ORDER, VARIABLES

_QUEUE = "orders"
_TIMEOUT = timedelta(minutes=1)


@activity.defn
async def step(_name: str, _variables: Any) -> dict[str, bool]:
    """Do nothing, as the workers of the other engines."""
    return {"done": True}


@workflow.defn(sandboxed=False)
class Order:
    """It runs without the sandbox, which costs CPU."""

    @workflow.run
    async def run(self, variables: Any) -> None:
        """Run the steps one after the other."""
        for name in ORDER:
            await workflow.execute_activity(step, args=(name, variables), start_to_close_timeout=_TIMEOUT)


async def _call_until(client: Client, end: float) -> int:
    count, variables = 0, json.loads(VARIABLES)
    while time.perf_counter() < end:
        await client.execute_workflow(Order.run, variables, id=uuid.uuid4().hex, task_queue=_QUEUE)
        count += 1
    return count


async def main(address: str, callers: int) -> None:
    """Use the server at this address."""
    # The SDK would log among the results.
    client = await Client.connect(address, runtime=Runtime(telemetry=TelemetryConfig(logging=None)))
    async with Worker(client, task_queue=_QUEUE, workflows=[Order], activities=[step]):
        while seconds := await asyncio.to_thread(sys.stdin.readline):
            end = time.perf_counter() + float(seconds)
            print(sum(await asyncio.gather(*(_call_until(client, end) for _ in range(callers)))), flush=True)


if __name__ == "__main__":
    uvloop.run(main(sys.argv[1], int(sys.argv[2])))
