"""What ten times the rows cost a first page or a fetch, and how long a scan holds up other reads."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_node import NODE, VIEW
from tools.bench.engine_inside.workloads.bench import Bench, alternate, compare
from tools.bench.engine_inside.workloads.meter import Use
from tools.bench.engine_inside.workloads.models import process
from tools.bench.engine_inside.workloads.target import Target, for_each
from tools.bench.support.sizes import sized

# Below /v2, a total counts up to 10,000 matches, so the smaller history has that many instances.
# Each fetch keeps its job, so even a tiny run needs more jobs in one region than it has fetches.
_ROWS = sized(5000, tiny=80)
_REPEATS = sized(10, tiny=1)
_SCANS = 8
_NEWEST = "sortOrder=desc&maxResults=20&sortBy"
_SCAN = f"engine-rest/history/activity-instance?{_NEWEST}=activityName"
_INBOX = "engine-rest/task?assignee=clerk7&maxResults=20"
_STEPS = {
    "case": '<userTask camunda:assignee="${clerk}" camunda:candidateGroups="${region}"></userTask>',
    "parcel": '<serviceTask camunda:type="external" camunda:topic="ship" camunda:taskPriority="${rank}"></serviceTask>',
}


def _fetch(order: str = "", **filters: Any) -> tuple[str, Any]:
    topic = {"topicName": "ship", "lockDuration": 3_600_000, **filters}
    sorting = [{"sortBy": "createTime", "sortOrder": order}] if order else []
    return "engine-rest/external-task/fetchAndLock", {
        "workerId": "worker",
        "maxTasks": 1,
        "sorting": sorting,
        "topics": [topic],
    }


_REQUESTS: dict[str, tuple[str, Any]] = {
    "an assignee's tasks": (_INBOX, None),
    "a group's newest tasks": (
        f"engine-rest/task?candidateGroup=region1&includeAssignedTasks=true&{_NEWEST}=created",
        None,
    ),
    "the newest instances": (f"engine-rest/history/process-instance?{_NEWEST}=startTime", None),
    "the newest activities": (f"engine-rest/history/activity-instance?{_NEWEST}=startTime", None),
    "a task by a variable": (
        "v2/user-tasks/search",
        {"filter": {"processInstanceVariables": [{"name": "number", "value": "7"}]}},
    ),
    "a page of instances": ("v2/process-instances/search", {"page": {"limit": 20}}),
    "a page of jobs": ("view/v1/jobs?type=ship&limit=20", None),
    "a fetch of the newest task": _fetch("desc"),
    "a fetch by process": _fetch(processDefinitionKey="parcel"),
    "a fetch by a common variable": _fetch(processVariables={"region": "region1"}),
}


async def measure_lists(bench: Bench) -> AsyncIterator[Figure]:
    """Compare two clusters of this checkout, in which half of the instances have a user task, and half a job."""
    async with bench.running() as large, bench.running() as small:
        await _fill(large, 10 * _ROWS)
        await _fill(small, _ROWS)
        for name, (path, body) in _REQUESTS.items():
            uses = await alternate(*((target, partial(_repeat, path, body)) for target in (large, small)), rounds=3)
            many, few = (use.per_unit(NODE, VIEW) for use in uses)
            what = f"{name} below /{path.partition('/')[0]}, with {20 * _ROWS:,} instances against a tenth"
            yield compare(what, many, few, "ms", 1.5, "CPU of node and view")
        yield await _measure_bystander(large)


async def _fill(target: Target, count: int) -> None:
    async def start(name: str, number: int) -> None:
        values = {
            "number": number,
            "clerk": f"clerk{number % 100}",
            "region": f"region{number % 4}",
            "rank": number % 5,
        }
        variables = {variable: {"value": value} for variable, value in values.items()}
        await target.request("POST", f"engine-rest/process-definition/key/{name}/start", {"variables": variables})

    for name, step in _STEPS.items():
        await target.deploy({f"{name}.bpmn": process(name, step, is_camunda7=True)})
        await for_each(partial(start, name), range(count))
    await target.settle()


async def _repeat(path: str, body: Any, target: Target) -> int:
    for _ in range(_REPEATS):
        if not await target.request("GET" if body is None else "POST", path, body):
            target.note_failure(f"/{path} found nothing")
    return _REPEATS


async def _measure_bystander(target: Target) -> Figure:
    async def scan() -> None:
        for _ in range(_SCANS // 2):
            await target.request("GET", _SCAN)

    use = Use(units=1)
    longest = 0.0
    async with target.measuring(use):
        scanning = asyncio.gather(scan(), scan())
        while not scanning.done():
            began_at = time.monotonic()
            await target.request("GET", _INBOX)
            longest = max(longest, time.monotonic() - began_at)
            await asyncio.sleep(0.1)
    what = f"the longest wait for a task list, against the view's CPU for {_SCANS} scans"
    return compare(what, 1000 * longest, use.per_unit(VIEW), "ms", 0.1)
