"""One caller's order beside its floor: each of its four commands needs one call and one append."""

from __future__ import annotations

import asyncio
import statistics
import time
from argparse import Namespace
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, ExitStack
from functools import partial

import uvloop
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from pyzeebe.proto import gateway_pb2 as messages

from tools.bench.engine_inside.clients import LightClient
from tools.bench.engine_inside.costs import Cost, Load, connected
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.load import make_start
from tools.bench.engine_inside.models import ORDER, VARIABLES
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

# The numbers of nodes and cells.
_SHAPES = {"1 node": (1, 1), "3 nodes": (3, 1), "2 cells of 1 node": (2, 2)}
_COMMANDS = 1 + len(ORDER)
_RECORD = bytes(300)
_ROUNDS = sized(4, tiny=1)
_REPETITIONS = sized(100, tiny=3)
_APPEND = "append"
_EMPTY_CALL = "empty call"


def measure_latency(template: RunningNode, _: Namespace) -> list[Figure]:
    """Time orders one after the other, in rounds that alternate with bare appends and calls that do nothing."""
    with ExitStack() as stack:
        clusters = {}
        for name, (nodes, cells) in _SHAPES.items():
            clusters[name] = stack.enter_context(running_cluster(template, nodes, nodes, cells=cells))
        times = uvloop.run(_time_steps(template, clusters))
    floor = _COMMANDS * (statistics.median(times[_APPEND]) + statistics.median(times[_EMPTY_CALL]))
    figures = []
    for name in _SHAPES:
        median = statistics.median(times[name])
        method = (
            f"p50 {median:.1f} ms and p99 {statistics.quantiles(times[name], n=100)[-1]:.1f} ms, against "
            f"{floor:.1f} ms for {_COMMANDS} unreplicated appends and empty calls"
        )
        figures.append(Figure(f"one caller's order on {name}, beside its floor", median / floor, None, "x", method))
    return figures


async def _time_steps(template: RunningNode, clusters: dict[str, list[RunningNode]]) -> dict[str, list[float]]:
    async with AsyncExitStack() as stack:
        logs = PrivateLogs(PrivateLogServer(template.folder / "floor"), {1: 0})
        stack.push_async_callback(logs.close)
        await logs.open()
        steps: dict[str, Callable[[], Awaitable[object]]] = {_APPEND: partial(logs.logs[1].append, _RECORD)}
        for name, nodes in clusters.items():
            warm_up = await stack.enter_async_context(connected(nodes, Load(callers=1)))
            await warm_up(Cost(), 1)
            client = await LightClient.connect(nodes[0].address, nodes[0].folder)
            stack.push_async_callback(client.close)
            steps[name] = partial(client.call, "CreateProcessInstanceWithResult", make_start("order", VARIABLES))
            steps.setdefault(_EMPTY_CALL, partial(client.call, "Topology", messages.TopologyRequest()))
        times = defaultdict(list)
        for _ in range(_ROUNDS):
            for name, step in steps.items():
                for _ in range(_REPETITIONS):
                    began = time.perf_counter()
                    await step()
                    times[name].append((time.perf_counter() - began) * 1000)
                # The workers' last completions are answered meanwhile.
                await asyncio.sleep(0.1)
    return times
