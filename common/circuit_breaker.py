"""Remembers which targets have stopped responding, so that calls to them do not occupy a process's threads.

A target is *failing* from a call without a response until one with a response. After enough such calls in a row, its
breaker is *open* for a while, and nobody should call it. Each caller decides what it raises, and how it probes.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable
from dataclasses import dataclass
from time import monotonic

# Beyond this, every limit has long been reached, and the number would only grow.
_MAX_DOUBLINGS = 10


@dataclass(slots=True)
class _Failures:
    count: int = 0
    last_at: float = 0.0
    open_until: float = -math.inf


class CircuitBreaker:
    """The breakers of any number of targets. Thread-safe."""

    def __init__(
        self,
        *,
        failures_to_open: int = 1,
        open_seconds: float = 0.0,
        max_open_seconds: float = 0.0,
        forget_after_seconds: float = math.inf,
        clock: Callable[[], float] | None = None,
    ) -> None:
        """Open for `open_seconds`. Each further failure doubles that, up to `max_open_seconds` if that is longer."""
        self._failures_to_open = failures_to_open
        self._open_seconds = open_seconds
        self._max_open_seconds = max(open_seconds, max_open_seconds)
        self._forget_after_seconds = forget_after_seconds
        self._clock = clock
        self._lock = threading.Lock()
        self._targets: dict[str, _Failures] = {}

    def record(self, target: str, *, has_responded: bool) -> None:
        """Record how a call has ended. An error that the target has sent is a response."""
        with self._lock:
            if has_responded:
                self._targets.pop(target, None)
                return
            now = self._now()
            self._targets = {name: found for name, found in self._targets.items() if self._is_recent(found)}
            failures = self._targets.setdefault(target, _Failures())
            failures.last_at = now
            # The calls that were in flight together have all met the same fault.
            if now < failures.open_until:
                return
            failures.count += 1
            if (excess := failures.count - self._failures_to_open) >= 0:
                seconds = self._open_seconds * 2 ** min(excess, _MAX_DOUBLINGS)
                failures.open_until = now + min(seconds, self._max_open_seconds)

    def is_failing(self, target: str) -> bool:
        """Return whether the target's last call got no response, and is not yet forgotten."""
        failures = self._targets.get(target)
        return failures is not None and self._is_recent(failures)

    def seconds_open(self, target: str) -> float:
        """Return for how much longer the target must not be called, or 0."""
        failures = self._targets.get(target)
        return max(0.0, failures.open_until - self._now()) if failures else 0.0

    def _is_recent(self, failures: _Failures) -> bool:
        return self._now() - failures.last_at < self._forget_after_seconds

    def _now(self) -> float:
        return (self._clock or monotonic)()
