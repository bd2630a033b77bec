"""Starts instances without a pause while the node and its view share one core, and reads the history meanwhile."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator
from typing import Any

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.workloads.bench import Bench
from tools.bench.engine_inside.workloads.models import call, for_each_item, make_order, process, script_task
from tools.bench.engine_inside.workloads.target import CALLERS, Target
from tools.bench.support.sizes import sized

_SECONDS = sized(20, tiny=1)
_READS: list[tuple[str, str, Any]] = [
    ("POST", "v2/user-tasks/search", {}),
    ("GET", "engine-rest/task?assignee=ada", None),
    ("POST", "engine-rest/message", {"messageName": "note", "all": True}),
]


async def measure_saturation(bench: Bench) -> AsyncIterator[Figure]:
    """Each of the reads waits until the history has all earlier commands, so its duration is at least the lag."""
    async with bench.running_both() as (own, earlier):
        rate, lag = await _saturate(own)
        sustained, earlier_lag = await _saturate(earlier)
    yield Figure("the longest read on a saturated core", lag, 2, "s", f"the earlier release has {earlier_lag:.1f} s")
    method = f"{rate:,.0f} a second against {sustained:,.0f}, each until the history has them all"
    yield Figure(
        "starts on that core, against the earlier release, which does not pace them",
        rate / sustained,
        0.8,
        "x",
        method,
        is_at_most=False,
    )


async def _saturate(target: Target) -> tuple[float, float]:
    """Return the instances that were started and stored in a second, and the seconds of the longest read."""
    await target.deploy(
        {
            "part.bpmn": process("part", script_task("1 + 1")),
            "busy.bpmn": process("busy", call("part", for_each_item("[1, 2, 3, 4, 5]"))),
        }
    )
    for pid in (target.leader.list_processes()[0], *target.leader.list_view()):
        os.sched_setaffinity(pid, {min(os.sched_getaffinity(0))})
    began_at = time.monotonic()
    order = make_order(1)
    durations = []

    async def start() -> int:
        count = 0
        while time.monotonic() < began_at + _SECONDS:
            count += bool(await target.start("busy", order))
        return count

    async def read(method: str, path: str, body: Any) -> int:
        while (asked_at := time.monotonic()) < began_at + _SECONDS:
            await target.request(method, path, body)
            durations.append(time.monotonic() - asked_at)
            await asyncio.sleep(0.5)
        return 0

    counts = await asyncio.gather(*(start() for _ in range(CALLERS)), *(read(*request) for request in _READS))
    await target.settle()
    return sum(counts) / (time.monotonic() - began_at), max(durations)
