"""Lets one reconciliation at a time probe an unreachable region, so that it does not occupy all threads.

A call to an unresponsive API server blocks for seconds, in a thread that could serve other regions.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Lock

from common.circuit_breaker import CircuitBreaker
from provisioning.errors import RegionUnreachable

# A rejected caller retries after this delay, by which time the probe has succeeded or timed out.
RETRY_SECONDS = 10.0


class RegionBreaker:
    """Tracks the regions that did not respond to this process's last call. Thread-safe."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._breaker = CircuitBreaker()
        self._probing: set[str] = set()

    @contextmanager
    def call(self, region: str) -> Iterator[None]:
        """Allow parallel calls while the region responds, and one probe at a time while it does not.

        Raises:
            RegionUnreachable: the last call got no response, and another thread is probing the region.
        """
        with self._lock:
            is_probe = self._breaker.is_failing(region)
            if is_probe and region in self._probing:
                raise RegionUnreachable("The region is not responding.", retry_after_seconds=RETRY_SECONDS)
            if is_probe:
                self._probing.add(region)
        is_unreachable = False
        try:
            yield
        except RegionUnreachable:
            is_unreachable = True
            raise
        finally:
            with self._lock:
                self._breaker.record(region, has_responded=not is_unreachable)
                if is_probe:
                    self._probing.discard(region)
