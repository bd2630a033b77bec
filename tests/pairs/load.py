"""A light load that notes every attempt, so that outages show as well as losses."""

from __future__ import annotations

import json
import math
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
# The nodes share a port, so this many connections in a row reach each of them.
CONNECTIONS = 20
MAX_ACCEPTANCE_SECONDS = 60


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


def measure_acceptance(connect: Callable[[str], EngineClient], token: str) -> float:
    """Return for how many seconds any node still accepted a token. It is infinite unless all come to refuse it."""
    began_at = time.time()
    accepted_at = began_at
    refusals = 0
    while refusals < CONNECTIONS:
        sent_at = time.time()
        if sent_at > began_at + MAX_ACCEPTANCE_SECONDS:
            return math.inf
        with connect(token) as engine:
            status = engine.probe(token, REQUEST_SECONDS)
        if status == "OK":
            accepted_at = sent_at
        refusals = refusals + 1 if status == "UNAUTHENTICATED" else 0
        time.sleep(0.1)
    return accepted_at - began_at


def find_instances(engine: EngineClient, expected: list[Attempt]) -> set[tuple[int, int]]:
    """Return the number and key of each waiting instance."""
    found: set[tuple[int, int]] = set()
    for _ in range(SEARCHES):
        found.update(retried(lambda: engine.activate(seconds=1)))
        if all((attempt.number, attempt.key) in found for attempt in expected):
            break
        time.sleep(2)
    return found
