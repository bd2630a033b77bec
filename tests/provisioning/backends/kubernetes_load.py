"""A steady load on a cluster whose pods come and go, from a stock client that retries."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count
from typing import Any

import grpc

from tests.kubernetes import eventually
from tests.provisioning.backends.contract import TIMEOUT_SECONDS
from tests.provisioning.backends.tokens import EngineClient

RETRIED = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.DEADLINE_EXCEEDED}
PAUSE_SECONDS = 0.2


class RetryingClient(EngineClient):
    """Repeats a call whose outcome is unknown, so an instance may exist twice."""

    _found: frozenset[int] = frozenset()

    def find_instances(self) -> frozenset[int]:
        """Return the numbers of the instances that this client has seen so far. Their jobs soon time out again."""
        batches = self.call(
            "ActivateJobs", type="work", worker="test", timeout=5000, maxJobsToActivate=10_000, requestTimeout=-1
        )
        self._found |= {json.loads(job.variables)["number"] for batch in batches for job in batch.jobs}
        return self._found

    def call(self, method: str, **fields: Any) -> Any:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                response = super().call(method, **fields)
                return list(response) if method == "ActivateJobs" else response
            except grpc.RpcError as error:
                if error.code() not in RETRIED or time.monotonic() > deadline:
                    raise
            time.sleep(PAUSE_SECONDS)


@dataclass
class Load:
    """The numbers of the instances whose creation was acknowledged."""

    writer: Future[None] = field(init=False)
    acknowledged: set[int] = field(default_factory=set)

    def await_progress(self) -> None:
        """Wait for enough further instances to reach every partition. Raises the client's error if it has failed."""
        target = len(self.acknowledged) + 6
        assert eventually(lambda: self.writer.done() or len(self.acknowledged) >= target, seconds=TIMEOUT_SECONDS)
        if self.writer.done():
            self.writer.result()


@contextmanager
def steady_load(engine: RetryingClient) -> Iterator[Load]:
    """Create instances during the block."""
    load, stopped = Load(), threading.Event()

    def create_instances() -> None:
        for number in count(1):
            if stopped.wait(PAUSE_SECONDS):
                return
            engine.create(number)
            load.acknowledged.add(number)

    with ThreadPoolExecutor(1) as pool:
        load.writer = pool.submit(create_instances)
        try:
            yield load
        finally:
            stopped.set()
    load.writer.result()
