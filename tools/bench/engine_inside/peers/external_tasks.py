"""The order with three tasks on Operaton: orders are started and their tasks completed by REST."""

from __future__ import annotations

import asyncio
import time
from itertools import pairwise
from typing import Any

import aiohttp

from tools.bench.engine_inside.costs import CALLERS
from tools.bench.engine_inside.models import ORDER

START_CALLERS = 8
JOBS_PER_FETCH = 50
COMPLETIONS_AT_ONCE = 8
MODEL = (
    '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" '
    'xmlns:operaton="http://operaton.org/schema/1.0/bpmn" targetNamespace="http://example.com/benchmark">'
    '<process id="order" isExecutable="true" operaton:historyTimeToLive="P30D"><startEvent id="start"/>{tasks}'
    '<endEvent id="end"/>{flows}</process></definitions>'
)


def _model() -> bytes:
    steps = ["start", *ORDER, "end"]
    tasks = "".join(f'<serviceTask id="{topic}" operaton:type="external" operaton:topic="{topic}"/>' for topic in ORDER)
    flows = "".join(
        f'<sequenceFlow id="{source}-{target}" sourceRef="{source}" targetRef="{target}"/>'
        for source, target in pairwise(steps)
    )
    return MODEL.format(tasks=tasks, flows=flows).encode()


async def deploy(address: str) -> None:
    """Deploy the order."""
    async with aiohttp.ClientSession(f"{address}/", raise_for_status=True) as session:
        form = aiohttp.FormData({"deployment-name": "order"})
        form.add_field("order.bpmn", _model(), filename="order.bpmn")
        await (await session.post("deployment/create", data=form)).read()


async def run_orders(address: str, seconds: float) -> int:
    """Start orders for this long, run them to their end, and return their number."""
    async with aiohttp.ClientSession(f"{address}/", raise_for_status=True) as session, asyncio.TaskGroup() as group:
        load, end = _Load(session), time.perf_counter() + seconds
        for topic in ORDER:
            group.create_task(load.work(topic, end))
        for _ in range(START_CALLERS):
            group.create_task(load.start_orders(end))
    return load.started


class _Load:
    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session
        self._open_orders = asyncio.Semaphore(CALLERS)
        self.started = 0

    async def start_orders(self, end: float) -> None:
        variables = {
            "orderId": {"value": "o-12345", "type": "String"},
            "amount": {"value": 99.5, "type": "Double"},
            "customer": {"value": '{"name":"Ada","country":"SE"}', "type": "String"},
        }
        while time.perf_counter() < end:
            self.started += 1
            await self._open_orders.acquire()
            await self._post("process-definition/key/order/start", {"variables": variables})

    async def work(self, topic: str, end: float) -> None:
        completed = 0
        fetch = {
            "workerId": topic,
            "maxTasks": JOBS_PER_FETCH,
            "asyncResponseTimeout": 1000,
            "topics": [{"topicName": topic, "lockDuration": 60_000}],
        }
        while time.perf_counter() < end or completed < self.started:
            tasks = await self._post("external-task/fetchAndLock", fetch)
            for first in range(0, len(tasks), COMPLETIONS_AT_ONCE):
                await asyncio.gather(
                    *(self._complete(topic, task["id"]) for task in tasks[first:][:COMPLETIONS_AT_ONCE])
                )
            completed += len(tasks)

    async def _complete(self, topic: str, task_id: str) -> None:
        result = {"done": {"value": True, "type": "Boolean"}}
        await self._post(f"external-task/{task_id}/complete", {"workerId": topic, "variables": result})
        if topic == ORDER[-1]:
            self._open_orders.release()

    async def _post(self, path: str, content: Any) -> Any:
        async with self._session.post(path, json=content) as response:
            return await response.json() if response.status == 200 else None
