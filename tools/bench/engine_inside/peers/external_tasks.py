"""The order with three external tasks on any engine that serves /engine-rest."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from functools import partial
from itertools import pairwise
from ssl import SSLContext

import aiohttp
import requests

from tools.bench.engine_inside.costs import CALLERS, RunOrders
from tools.bench.engine_inside.models import ORDER
from tools.bench.engine_inside.peers.json_client import JsonClient

WARM_UP_ROUND_SECONDS = 5
START_CALLERS = 8
JOBS_PER_FETCH = 50
COMPLETIONS_AT_ONCE = 8
MODEL = (
    '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" '
    'xmlns:camunda="http://camunda.org/schema/1.0/bpmn" targetNamespace="http://example.com/benchmark">'
    '<process id="order" isExecutable="true" camunda:historyTimeToLive="P30D"><startEvent id="start"/>{tasks}'
    '<endEvent id="end"/>{flows}</process></definitions>'
)


def _model() -> bytes:
    steps = ["start", *ORDER, "end"]
    tasks = "".join(f'<serviceTask id="{topic}" camunda:type="external" camunda:topic="{topic}"/>' for topic in ORDER)
    flows = "".join(
        f'<sequenceFlow id="{source}-{target}" sourceRef="{source}" targetRef="{target}"/>'
        for source, target in pairwise(steps)
    )
    return MODEL.format(tasks=tasks, flows=flows).encode()


def is_serving(address: str) -> bool:
    """Return whether a peer's REST API responds."""
    try:
        return requests.get(f"{address}/engine", timeout=5).ok
    except requests.RequestException:
        return False


@asynccontextmanager
async def connected(address: str, trust: SSLContext | None = None, token: str = "") -> AsyncIterator[RunOrders]:
    """Deploy the order, and yield what runs orders. Its connections stay open between the rounds."""
    connector = aiohttp.TCPConnector(ssl=trust or True)
    headers = {"authorization": f"Bearer {token}"} if token else {}
    async with aiohttp.ClientSession(
        f"{address}/", connector=connector, headers=headers, raise_for_status=True
    ) as session:
        form = aiohttp.FormData({"deployment-name": "order"})
        form.add_field("order.bpmn", _model(), filename="order.bpmn")
        await (await session.post("deployment/create", data=form)).read()
        with closing(JsonClient(address, trust, headers)) as client:
            yield partial(_run_orders, client)
        running = await (await session.get("process-instance/count")).json()
        if running["count"]:
            raise RuntimeError(f"{running['count']} orders were counted, but have not ended at {address}.")


async def warm_up(run: RunOrders, orders: int) -> None:
    """Run at least this many orders, so that Java compiles its hot code."""
    while orders > 0:
        orders -= await run(WARM_UP_ROUND_SECONDS)


async def _run_orders(client: JsonClient, seconds: float) -> int:
    async with asyncio.TaskGroup() as group:
        load, end = _Load(client), time.perf_counter() + seconds
        for topic in ORDER:
            group.create_task(load.work(topic, end))
        for _ in range(START_CALLERS):
            group.create_task(load.start_orders(end))
    return load.started


class _Load:
    def __init__(self, client: JsonClient) -> None:
        self._post = client.post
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
