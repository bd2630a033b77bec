"""Limit one process's requests to a region's API server: rate limit, concurrency limit and circuit breaker.

If a region is unreachable, its reconciliations fail fast and other regions are not affected.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from common.circuit_breaker import CircuitBreaker
from common.errors import Temporary
from provisioning.backends.kubernetes.settings import RequestBudget
from provisioning.errors import RegionUnreachable

# A reconciliation's lease lasts 20 s. A request that cannot start within a quarter of that is better retried later.
MAX_WAIT_SECONDS = 5.0
FAILURES_TO_OPEN = 3
OPEN_SECONDS = 5.0
MAX_OPEN_SECONDS = 60.0
# Each throttle has one target.
_SERVER = "api-server"

Clock = Callable[[], float]


class Throttle:
    """Admits requests within a `RequestBudget`. Thread-safe."""

    def __init__(
        self, budget: RequestBudget, clock: Clock = time.monotonic, sleep: Callable[[float], None] = time.sleep
    ):
        self._budget = budget
        self._clock = clock
        self._sleep = sleep
        self._lock = threading.Lock()
        self._slots = threading.BoundedSemaphore(budget.max_concurrent)
        self._tokens = float(budget.burst)
        self._filled_at = clock()
        self._paused_until = 0.0
        self._breaker = CircuitBreaker(
            failures_to_open=FAILURES_TO_OPEN, open_seconds=OPEN_SECONDS, max_open_seconds=MAX_OPEN_SECONDS, clock=clock
        )

    @contextmanager
    def request_slot(self) -> Iterator[None]:
        """Hold a concurrency slot for one request.

        Raises:
            RegionUnreachable: the circuit breaker is open. Nothing was sent.
            Temporary: the region requested a pause, or this process has exceeded its budget.
        """
        self.take_token()
        if not self._slots.acquire(timeout=MAX_WAIT_SECONDS):
            raise Temporary("Too many requests to this region at once.", retry_after_seconds=MAX_WAIT_SECONDS)
        try:
            yield
        finally:
            self._slots.release()

    def take_token(self) -> None:
        """Take a token from the bucket, waiting if necessary. Raises the same errors as `request_slot`."""
        if seconds := self._breaker.seconds_open(_SERVER):
            raise RegionUnreachable("The region is not responding.", retry_after_seconds=seconds, internal="breaker")
        with self._lock:
            now = self._clock()
            if now < self._paused_until:
                message = "The region's API server asked Flowplane to slow down."
                raise Temporary(message, retry_after_seconds=self._paused_until - now)
            filled = self._tokens + (now - self._filled_at) * self._budget.per_second
            self._tokens, self._filled_at = min(filled, float(self._budget.burst)), now
            wait_seconds = max(0.0, (1 - self._tokens) / self._budget.per_second)
            if wait_seconds > MAX_WAIT_SECONDS:
                raise Temporary("Too many requests to this region at once.", retry_after_seconds=wait_seconds)
            self._tokens -= 1
        if wait_seconds:
            self._sleep(wait_seconds)

    def record_response(self) -> None:
        """Reset the failure count after a response."""
        self._breaker.record(_SERVER, has_responded=True)

    def record_failure(self) -> None:
        """Count a request that got no response. The first request after the breaker's pause probes the region."""
        self._breaker.record(_SERVER, has_responded=False)

    def pause(self, seconds: float) -> None:
        """Reject this process's requests for the pause that the region requested."""
        with self._lock:
            self._paused_until = max(self._paused_until, self._clock() + min(seconds, MAX_OPEN_SECONDS))
