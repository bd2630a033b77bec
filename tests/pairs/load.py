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

PAUSE_SECONDS = 0.7
REQUEST_SECONDS = 5
# A request for jobs may miss a partition, so an instance counts as lost only after this many.
SEARCHES = 5


@contextmanager
def under_load(connect: Callable[[], EngineClient], attempts: list[Attempt]) -> Iterator[None]:
    """Keep starting instances during the block. Each has its own connection, which may reach any node."""
    finished = threading.Event()

    def run() -> None:
        while not finished.wait(PAUSE_SECONDS):
            number, sent_at, key = len(attempts), time.time(), None
            request = {"bpmnProcessId": "waiting", "version": -1, "variables": json.dumps({"number": number})}
            with connect() as engine, suppress(grpc.RpcError):
                key = engine.call("CreateProcessInstance", seconds=REQUEST_SECONDS, **request).processInstanceKey
            attempts.append(Attempt(number, sent_at, time.time(), key))

    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(run)
        try:
            yield
        finally:
            finished.set()
        load.result()


def find_instances(engine: EngineClient, expected: list[Attempt]) -> set[tuple[int, int]]:
    """Return the number and key of each waiting instance."""
    found: set[tuple[int, int]] = set()
    for _ in range(SEARCHES):
        found.update(retried(lambda: engine.activate(seconds=1)))
        if all((attempt.number, attempt.key) in found for attempt in expected):
            break
        time.sleep(2)
    return found
