"""Sends work without a pause while the node and its view share one core, and reads the history meanwhile."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from statistics import mean
from typing import Any, NamedTuple

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.workloads.bench import Bench
from tools.bench.engine_inside.workloads.models import (
    TIMER,
    call,
    decision_table,
    for_each_item,
    make_order,
    process,
    script_task,
    service_task,
)
from tools.bench.engine_inside.workloads.target import CALLERS, Target, for_each
from tools.bench.support.sizes import sized

_SECONDS = sized(12, tiny=1)
_ROUNDS = sized(2, tiny=1)
_BACKLOG = sized(3000, tiny=10)
_ORDER = make_order(1)
_READS: list[tuple[str, str, Any]] = [
    ("POST", "v2/user-tasks/search", {}),
    ("GET", "engine-rest/task?assignee=ada", None),
    ("POST", "engine-rest/message", {"messageName": "note", "all": True}),
]


class _Result(NamedTuple):
    rate: float
    longest_read: float


async def measure_saturation(bench: Bench) -> AsyncIterator[Figure]:
    """Each of the reads waits until the history has all earlier commands, so its duration is at least the lag."""
    async with bench.running_both() as targets:
        for target in targets:
            await _prepare(target)
        rounds = [[await _saturate(target, _start) for target in targets] for _ in range(_ROUNDS)]
        own, earlier = zip(*rounds, strict=True)
        remark = f"the earlier release has {max(it.longest_read for it in earlier):.1f} s"
        yield Figure("the longest read on a saturated core", max(it.longest_read for it in own), 2, "s", remark)
        rate, sustained = (mean(it.rate for it in results) for results in (own, earlier))
        method = f"{rate:,.0f} a second against {sustained:,.0f}, each until the history has them all"
        what = "starts on that core, against the earlier release, which does not pace them"
        yield Figure(what, rate / sustained, 0.8, "x", method, is_at_most=False)
        await for_each(partial(targets[0].start, "queued"), [_ORDER] * _BACKLOG)
        await for_each(partial(targets[0].start, "unpaced"), [_ORDER | {"due": "2999-01-01T00:00:00Z"}] * _BACKLOG)
        works: dict[str, Callable[[Target], Awaitable[bool]]] = {
            "workers drain a backlog": partial(_drain, "first"),
            "workers drain the backlog of a model with a timer": partial(_drain, "second"),
            "clients evaluate decisions": _decide,
        }
        for name, work in works.items():
            await targets[0].settle()
            result = await _saturate(targets[0], work)
            yield Figure(f"the longest read while {name}", result.longest_read, 2, "s", f"{result.rate:,.0f} a second")
        yield await _watch_timers(targets[0])


async def _watch_timers(target: Target) -> Figure:
    due = datetime.now(UTC) + timedelta(seconds=_SECONDS)
    await for_each(partial(target.start, "timed"), [_ORDER | {"due": due.isoformat()}] * _BACKLOG)
    await asyncio.sleep((due - datetime.now(UTC)).total_seconds())
    result = await _saturate(target, lambda _: asyncio.sleep(1, result=True))
    return Figure(
        "the longest read while timers fire", result.longest_read, 2, "s", f"{_BACKLOG:,} at once; they are not paced"
    )


async def _prepare(target: Target) -> None:
    calls = call("part", for_each_item("[1, 2, 3, 4, 5]"))
    models = {
        "part": [script_task("1 + 1")],
        "busy": [calls],
        "queued": [service_task("first"), calls],
        "timed": [TIMER, call("later", for_each_item("[1, 2, 3, 4, 5]"))],
        # No job waits for the history if calls connect its model with a timer.
        "unpaced": [service_task("second"), call("later", for_each_item("[1, 2, 3, 4, 5]")), TIMER],
        "later": [script_task("1 + 1")],
    }
    await target.deploy({f"{name}.bpmn": process(name, *steps) for name, steps in models.items()})
    await target.deploy({"rate.dmn": decision_table("rate", ["weight"], [["1"]])})
    for pid in (target.leader.list_processes()[0], *target.leader.list_view()):
        os.sched_setaffinity(pid, {min(os.sched_getaffinity(0))})


async def _start(target: Target) -> bool:
    return bool(await target.start("busy", _ORDER))


async def _decide(target: Target) -> bool:
    content = {"decisionDefinitionId": "rate", "variables": {"weight": 1}}
    return bool(await target.request("POST", "v2/decision-definitions/evaluation", content))


async def _drain(job_type: str, target: Target) -> bool:
    poll = {"type": job_type, "timeout": 600_000, "maxJobsToActivate": 1, "requestTimeout": 500}
    jobs = (await target.client.post("v2/jobs/activation", poll))["jobs"]
    for job in jobs:
        await target.request("POST", f"v2/jobs/{job['jobKey']}/completion", {})
    return bool(jobs)


async def _saturate(target: Target, work: Callable[[Target], Awaitable[bool]]) -> _Result:
    began_at = time.monotonic()
    successes = []
    durations = []

    async def repeat() -> None:
        while time.monotonic() < began_at + _SECONDS:
            successes.append(await work(target))

    async def read(method: str, path: str, body: Any) -> None:
        while (asked_at := time.monotonic()) < began_at + _SECONDS:
            await target.request(method, path, body)
            durations.append(time.monotonic() - asked_at)
            await asyncio.sleep(0.5)

    await asyncio.gather(*(repeat() for _ in range(CALLERS)), *(read(*request) for request in _READS))
    await target.settle()
    return _Result(sum(successes) / (time.monotonic() - began_at), max(durations))
