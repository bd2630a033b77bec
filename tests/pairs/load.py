"""A light load that notes every attempt, so that outages show as well as losses."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import grpc

from tests.pairs.evidence import Attempt
from tests.provisioning.backends.ledger import retried
from tests.provisioning.backends.tokens import EngineClient

PAUSE_SECONDS = 1.0
REQUEST_SECONDS = 5
# A request for jobs may miss a partition, so an instance counts as lost only after this many.
SEARCHES = 5


@contextmanager
def under_load(connect: Callable[[], EngineClient], attempts: list[Attempt]) -> Iterator[None]:
    """Keep starting instances during the block. After a failure, a new connection may reach another node."""
    finished = threading.Event()

    def run() -> None:
        while not finished.is_set():
            with connect() as engine:
                while not finished.wait(PAUSE_SECONDS):
                    attempts.append(_start_instance(engine, len(attempts)))
                    if attempts[-1].key is None:
                        break

    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(run)
        try:
            yield
        finally:
            finished.set()
        load.result()


def _start_instance(engine: EngineClient, number: int) -> Attempt:
    request = {"bpmnProcessId": "waiting", "version": -1, "variables": json.dumps({"number": number})}
    sent_at = time.time()
    key = None
    with suppress(grpc.RpcError):
        key = engine.call("CreateProcessInstance", seconds=REQUEST_SECONDS, **request).processInstanceKey
    return Attempt(number, sent_at, time.time(), key)


def find_instances(engine: EngineClient, expected: list[Attempt]) -> set[tuple[int, int]]:
    """Return the number and key of each waiting instance."""
    found: set[tuple[int, int]] = set()
    for _ in range(SEARCHES):
        found.update(retried(lambda: engine.activate(seconds=1)))
        if all((attempt.number, attempt.key) in found for attempt in expected):
            break
        time.sleep(2)
    return found
