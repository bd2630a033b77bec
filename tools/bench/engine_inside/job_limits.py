"""Measures on three nodes whether job limits hold, and how much of them waiting work uses."""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import ssl
import sys
import time
from bisect import bisect_left
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import grpc
import httpx
from flowplane_engine.core.partitioning import partition_of_key
from pyzeebe.proto import gateway_pb2 as messages
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub

from tools.bench.engine_inside.figures import Figure, table
from tools.bench.engine_inside.models import model
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

_CONCURRENT = 10
_PER_SECOND = 30
_JOB_SECONDS = 1.0
_WARM_UP_SECONDS = 3
_TIMEOUT_MS = 600_000
# An instance makes all its jobs at once, so they are on one partition.
_LOOP = b"""<multiInstanceLoopCharacteristics><extensionElements>
<zeebe:loopCharacteristics inputCollection="=for i in 1..jobs return i"/>
</extensionElements></multiInstanceLoopCharacteristics></serviceTask>"""


class Case(NamedTuple):
    """A limit, and how many partitions have work."""

    is_rate: bool
    partitions: int
    has_failover: bool = False


class Workers:
    """A polling and a streaming worker at each node, which do their own counting."""

    def __init__(self, job_type: str, node: RunningNode) -> None:
        self.arrivals: list[float] = []
        self.deadlines: list[int] = []
        self.most_held = 0
        self._held = 0
        self._asks: dict[str, Any] = {"type": job_type, "worker": "benchmark", "timeout": _TIMEOUT_MS}
        self._metadata = (("authorization", _read_token(node)),)
        self._tasks: list[asyncio.Task[None]] = []

    async def run(self, nodes: list[RunningNode], seconds: float, victim: RunningNode | None) -> None:
        """Work for some time, and kill the victim after a third of it."""
        credentials = grpc.ssl_channel_credentials((nodes[0].folder / "tls.crt").read_bytes())
        async with AsyncExitStack() as stack:
            for node in nodes:
                if node is not victim:
                    channel = await stack.enter_async_context(grpc.aio.secure_channel(node.address, credentials))
                    self._tasks += (asyncio.create_task(it(GatewayStub(channel))) for it in (self._poll, self._stream))
            await asyncio.sleep(seconds / 3)
            if victim is not None:
                await asyncio.to_thread(victim.kill_with_log_server)
            await asyncio.sleep(seconds * 2 / 3)
            for task in self._tasks:
                task.cancel()
            await asyncio.wait(self._tasks)

    async def _poll(self, stub: Any) -> None:
        request = messages.ActivateJobsRequest(**self._asks, maxJobsToActivate=32)
        while True:
            try:
                async for response in stub.ActivateJobs(request, metadata=self._metadata):
                    self._tasks += (asyncio.create_task(self._work(stub, job)) for job in response.jobs)
            except grpc.RpcError:
                await asyncio.sleep(0.1)

    async def _stream(self, stub: Any) -> None:
        request = messages.StreamActivatedJobsRequest(**self._asks)
        while True:
            with suppress(grpc.RpcError):
                async for job in stub.StreamActivatedJobs(request, metadata=self._metadata):
                    self._tasks.append(asyncio.create_task(self._work(stub, job)))
            await asyncio.sleep(0.1)

    async def _work(self, stub: Any, job: Any) -> None:
        self.arrivals.append(time.monotonic())
        self.deadlines.append(job.deadline)
        self._held += 1
        self.most_held = max(self.most_held, self._held)
        await asyncio.sleep(_JOB_SECONDS)
        self._held -= 1
        while True:
            try:
                await stub.CompleteJob(messages.CompleteJobRequest(jobKey=job.key), metadata=self._metadata)
            except grpc.aio.AioRpcError as error:
                if error.code() is not grpc.StatusCode.NOT_FOUND:
                    await asyncio.sleep(0.1)
                    continue
            return


def _read_token(node: RunningNode) -> str:
    return f"Bearer {(node.folder / 'token').read_text()}"


def _prepare(nodes: list[RunningNode], job_type: str, case: Case, seconds: int) -> None:
    first = nodes[0]
    first.deploy(model(f"{job_type}-process", (job_type,)).replace(b"</serviceTask>", _LOOP))
    limit = {"jobs_per_second": _PER_SECOND} if case.is_rate else {"concurrent_jobs": _CONCURRENT}
    httpx.post(
        f"https://{first.address}/view/v1/job-limits",
        json={"type": job_type, **limit},
        headers={"authorization": _read_token(first)},
        verify=ssl.create_default_context(cafile=first.folder / "tls.crt"),
        trust_env=False,
        timeout=60,
    ).raise_for_status()
    variables = json.dumps({"jobs": 2 * _PER_SECOND * seconds // case.partitions})
    start = messages.CreateProcessInstanceRequest(bpmnProcessId=f"{job_type}-process", version=-1, variables=variables)
    # The first partition grants the shares, so it would be the easiest one to have all work.
    missing = set((3, 2, 1)[: case.partitions])
    while missing:
        for node in nodes:
            key = node.call("CreateProcessInstance", start, timeout=60).processInstanceKey
            if partition_of_key(key) not in missing:
                node.call("CancelProcessInstance", messages.CancelProcessInstanceRequest(processInstanceKey=key), 60)
            missing.discard(partition_of_key(key))


def _count_most(times: list[int] | list[float], period: int) -> int:
    ordered = sorted(times)
    return max((bisect_left(ordered, first + period) - index for index, first in enumerate(ordered)), default=0)


def measure(runner: asyncio.Runner, nodes: list[RunningNode], job_type: str, case: Case, seconds: int) -> list[Figure]:
    """Run one case. gRPC needs the same event loop for all."""
    _prepare(nodes, job_type, case, seconds + _WARM_UP_SECONDS)
    workers = Workers(job_type, nodes[0])
    victim = nodes[nodes[0].find_leader()] if case.has_failover else None
    since = time.monotonic() + _WARM_UP_SECONDS
    runner.run(workers.run(nodes, seconds + _WARM_UP_SECONDS, victim))
    until = since + seconds
    method = f"work on {case.partitions} of 3 partitions, jobs of {_JOB_SECONDS:g} s, {seconds} s"
    goal: int | None = 90
    if victim is not None:
        method += ", and the first partition's leader is killed"
        goal = None
    if case.is_rate:
        use = sum(since <= it < until for it in workers.arrivals) / seconds / _PER_SECOND
        figures = [
            Figure("most activations in any second", _count_most(workers.deadlines, 1000), _PER_SECOND, "", method),
            Figure("most arrivals at workers in any second", _count_most(workers.arrivals, 1), None, "", "the same"),
        ]
    else:
        worked = sum(max(min(it + _JOB_SECONDS, until) - max(it, since), 0) for it in workers.arrivals)
        use = worked / seconds / _CONCURRENT
        figures = [Figure("most jobs at workers at once", workers.most_held, _CONCURRENT, "", method)]
    return [*figures, Figure("use of that limit", 100 * use, goal, "%", "the same", is_at_most=False)]


def main() -> None:
    """Measure all cases, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=sized(20, tiny=2), help="the length of each case")
    seconds = parser.parse_args().seconds
    print(f"{os.cpu_count()} cores for everything; load average {os.getloadavg()[0]:.1f} at the start.\n")
    figures = []
    parts = Parts()
    with TemporaryDirectory(prefix="flowplane-benchmark-") as folder, asyncio.Runner() as runner:
        template = RunningNode([sys.executable, "-m", "flowplane_engine"], Path(folder))
        for name, is_rate in (("concurrent jobs", False), ("jobs per second", True)):
            with parts.measuring(name), running_cluster(template, 3, 3, "--view", "no") as nodes:
                cases = Case(is_rate, 1), Case(is_rate, 3), Case(is_rate, 3, has_failover=True)
                for number, case in enumerate(cases):
                    figures += measure(runner, nodes, f"work-{number}", case, seconds)
    print(table(figures))
    parts.exit_if_failed()


if __name__ == "__main__":
    main()
