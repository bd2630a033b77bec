"""The clients: they start orders, publish a message for each, and complete their jobs, also through faults."""

from __future__ import annotations

import asyncio
import json
import random
import time
from collections.abc import AsyncIterator, Coroutine, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any

from pyzeebe.proto import gateway_pb2 as messages

from tools.bench.engine_inside.clients import CallFailed, LightClient
from tools.bench.engine_inside.endurance.ledger import Ledger
from tools.bench.engine_inside.models import MESSAGE, ORDER, ORDER_ID, VARIABLES, model
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

_PROCESS = "order"
_CALL_SECONDS = 30
_JOB_TIMEOUT_MS = 30_000
_MESSAGE_LIFE_MS = 120_000
# Connections come and go in production too, and the light client can receive only 2 GiB on one.
_CONNECTION_SECONDS = (240, 360)
# During an outage, the clients skip orders beyond this many, as a shop would turn customers away.
_MAX_UNFINISHED = 10_000
_ALREADY_EXISTS = 6
_CALLERS = 64
# Each order waits a second for its timer, so the capacity shows only with several seconds' worth of open orders.
# With far more, as a fixed number would be on a slow machine, hardly any order finishes during the measurement.
_SATURATING_SECONDS = 5
_MIN_SATURATING_ORDERS = 100
_WARM_UP_ROUNDS = sized(5, tiny=0)
# This fills the log and the history within the first quarter of an hour. Until they are full, they rightly grow.
_MIN_BYTES_PER_SECOND = 120_000
_PLAIN_ORDER_BYTES = 1_000
# The light client sends a request as one HTTP/2 frame, which holds 16 KiB.
_MAX_PADDING_BYTES = 16_000


def compute_padding(rate: float) -> int:
    """Return how many bytes each order needs in addition, so that a slow machine reaches the limits too."""
    missing = int(_MIN_BYTES_PER_SECOND / rate) - _PLAIN_ORDER_BYTES
    return min(max(missing, 0), _MAX_PADDING_BYTES)


class Orders:
    """The load on one cluster.

    Attributes:
        start_seconds: how long the acknowledged starts have taken. The reader empties the list.
    """

    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self.ledger = Ledger()
        self.start_seconds: list[float] = []
        self._group = tasks
        self._tasks: set[asyncio.Task[None]] = set()
        self._clients: list[LightClient] = []
        self._variables = VARIABLES
        self._saturating_orders = _MIN_SATURATING_ORDERS

    @classmethod
    @asynccontextmanager
    async def working_on(cls, nodes: Sequence[RunningNode]) -> AsyncIterator[Orders]:
        """Deploy the order, and run workers on each node until the block ends."""
        nodes[0].deploy(model(_PROCESS, ORDER, has_message=True, has_timer=True))
        async with asyncio.TaskGroup() as group:
            orders = cls(group)
            for node in nodes:
                orders._spawn(orders._stay_connected(node))
            yield orders
            orders._clients.clear()
            for task in orders._tasks:
                task.cancel()

    async def measure_capacity(self, seconds: float) -> float:
        """Start orders as fast as they finish, and return their rate over this time, after a warm-up."""
        for _ in range(_CALLERS):
            self._spawn(self._saturate())
        for _ in range(_WARM_UP_ROUNDS):
            rate = await self._measure_rate(_SATURATING_SECONDS)
            self._saturating_orders = max(_MIN_SATURATING_ORDERS, round(rate * _SATURATING_SECONDS))
        return await self._measure_rate(seconds)

    async def _measure_rate(self, seconds: float) -> float:
        began_at = time.monotonic()
        finished_before = self.ledger.finished
        await asyncio.sleep(seconds)
        return (self.ledger.finished - finished_before) / (time.monotonic() - began_at)

    async def hold_rate(self, rate: float, seconds: float) -> None:
        """Start orders by the clock, so that a slow cluster does not get less work."""
        if padding := compute_padding(rate):
            self._variables = json.dumps({**json.loads(VARIABLES), "padding": "x" * padding})
        began_at = time.monotonic()
        offered = 0
        while (elapsed := time.monotonic() - began_at) < seconds:
            while offered < elapsed * rate:
                offered += 1
                if len(self.ledger.unfinished) < _MAX_UNFINISHED:
                    self._spawn(self._place_order())
            await asyncio.sleep(0.1)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = self._group.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _saturate(self) -> None:
        while True:
            if len(self.ledger.unfinished) < self._saturating_orders:
                await self._place_order()
            else:
                await asyncio.sleep(0.05)

    async def _place_order(self) -> None:
        number = self.ledger.open_order()
        variables = self._variables.replace(ORDER_ID, str(number))
        start = messages.CreateProcessInstanceRequest(bpmnProcessId=_PROCESS, version=-1, variables=variables)
        sent_at = time.monotonic()
        is_acknowledged = await self._call("CreateProcessInstance", start)
        self.ledger.record_start(number, is_acknowledged=is_acknowledged)
        if is_acknowledged:
            self.start_seconds.append(time.monotonic() - sent_at)
        # A start without an answer may have taken effect, and its instance would wait forever without the message.
        message = messages.PublishMessageRequest(
            name=MESSAGE, correlationKey=str(number), messageId=str(number), timeToLive=_MESSAGE_LIFE_MS
        )
        while not await self._call("PublishMessage", message):
            await asyncio.sleep(1)

    async def _call(self, method: str, request: Any) -> bool:
        """Send a command to any node, and return whether the cluster has acknowledged it."""
        while not self._clients:
            await asyncio.sleep(0.1)
        try:
            async with asyncio.timeout(_CALL_SECONDS):
                await random.choice(self._clients).call(method, request)
        except CallFailed as failure:
            return failure.status == _ALREADY_EXISTS
        except OSError:
            return False
        return True

    async def _stay_connected(self, node: RunningNode) -> None:
        while True:
            with suppress(OSError, CallFailed):
                async with asyncio.timeout(random.uniform(*_CONNECTION_SECONDS)):
                    await self._work(await LightClient.connect(node.address, node.folder))
            await asyncio.sleep(0.5)

    async def _work(self, client: LightClient) -> None:
        self._clients.append(client)
        try:
            await asyncio.gather(*(self._stream_jobs(client, job_type) for job_type in ORDER))
        finally:
            if client in self._clients:
                self._clients.remove(client)
            await client.close()

    async def _stream_jobs(self, client: LightClient, job_type: str) -> None:
        request = messages.StreamActivatedJobsRequest(
            type=job_type, worker="endurance", timeout=_JOB_TIMEOUT_MS, fetchVariable=["orderId"]
        )
        await client.read("StreamActivatedJobs", request, self._take_job)
        raise ConnectionError("The node has ended a job stream.")

    def _take_job(self, job: Any) -> None:
        self.ledger.record_activation(job.key, (job.deadline - _JOB_TIMEOUT_MS) / 1000)
        if job.type == ORDER[-1]:
            self.ledger.record_last_job(int(json.loads(job.variables)["orderId"]))
        # Without clients, the load is ending.
        if self._clients:
            self._spawn(self._complete(job.key))

    async def _complete(self, job_key: int) -> None:
        """Try once. After a failure, the cluster hands the job out again when it times out."""
        if await self._call("CompleteJob", messages.CompleteJobRequest(jobKey=job_key, variables='{"done":true}')):
            self.ledger.record_completion(job_key, time.time())
