"""A circuit breaker for the clusters and stores that the web process calls."""

from __future__ import annotations

import threading
from time import monotonic

# After a timeout, every call to the target is refused for this long.
OPEN_SECONDS = 5
# Until the target responds, or this long after its last timeout, it gets one call at a time.
HALF_OPEN_SECONDS = 30


class TimeoutBreaker:
    """Remembers which targets have let a call time out. A quick failure holds no thread, so it does not count."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._timed_out_at: dict[str, float] = {}

    def record(self, target: str, *, has_timed_out: bool) -> None:
        """Record how a call has ended."""
        with self._lock:
            if has_timed_out:
                recent = {name: at for name, at in self._timed_out_at.items() if self.has_recent_timeout(name)}
                self._timed_out_at = recent | {target: monotonic()}
            else:
                self._timed_out_at.pop(target, None)

    def is_open(self, target: str) -> bool:
        """Return whether the target must not be called now."""
        return self._seconds_since_timeout(target) < OPEN_SECONDS

    def has_recent_timeout(self, target: str) -> bool:
        """Return whether the target gets at most one call at a time."""
        return self._seconds_since_timeout(target) < HALF_OPEN_SECONDS

    def _seconds_since_timeout(self, target: str) -> float:
        return monotonic() - self._timed_out_at.get(target, float("-inf"))
