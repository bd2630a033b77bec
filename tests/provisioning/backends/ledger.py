"""Start instances on a cluster whose nodes come and go, and check that it keeps every acknowledged one."""

from __future__ import annotations

import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count

import grpc

from examples.order_fulfilment.retries import RETRYABLE_CODES
from tests.provisioning.backends.contract import TIMEOUT_SECONDS
from tests.provisioning.backends.tokens import EngineClient

PAUSE_SECONDS = 0.2


def retried[T](call: Callable[[], T]) -> T:
    """Repeat a call after the errors that the example retries. Any other error fails the test."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return call()
        except grpc.RpcError as error:
            if error.code() not in RETRYABLE_CODES or time.monotonic() > deadline:
                raise
        time.sleep(PAUSE_SECONDS)


@dataclass
class Ledger:
    """The numbers of the instances that a cluster must have, and of those that it may have.

    Each attempt has a new number, because a call that fails may still have started its instance.
    """

    acknowledged: set[int] = field(default_factory=set)
    attempted: set[int] = field(default_factory=set)
    _numbers: Iterator[int] = field(default_factory=lambda: count(1))

    def copy(self) -> Ledger:
        return Ledger(set(self.acknowledged), set(self.attempted), self._numbers)

    def create(self, engine: EngineClient, instances: int = 1) -> None:
        def attempt() -> None:
            self.attempted.add(number := next(self._numbers))
            engine.create(number)
            self.acknowledged.add(number)

        for _ in range(instances):
            retried(attempt)

    @contextmanager
    def under_load(self, engine: EngineClient) -> Iterator[None]:
        """Keep starting instances during the block, and check the cluster afterwards."""
        finished = threading.Event()

        def run() -> None:
            while not finished.wait(PAUSE_SECONDS):
                self.create(engine)

        with ThreadPoolExecutor(1) as pool:
            load = pool.submit(run)
            try:
                yield
            finally:
                finished.set()
            load.result()
        # One for each partition.
        self.create(engine, 3)
        self.check(engine)

    def check(self, engine: EngineClient) -> int:
        """Assert that each acknowledged instance waits exactly once, and that no unknown one does. Return their number.

        Jobs are activated only briefly, so that those in a lost response come back.
        """
        keys: defaultdict[int, set[int]] = defaultdict(set)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while missing := self.acknowledged - keys.keys():
            assert time.monotonic() < deadline, f"lost instances: {sorted(missing)}"
            time.sleep(PAUSE_SECONDS)
            for number, key in retried(lambda: engine.activate(seconds=2)):
                keys[number].add(key)
        assert keys.keys() <= self.attempted
        assert not {number for number, found in keys.items() if len(found) > 1}
        return len(keys)
