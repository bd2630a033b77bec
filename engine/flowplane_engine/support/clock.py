"""The engine's clock, which follows the system clock backwards only if the change persists."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable

logger = logging.getLogger(__name__)

# A machine that boots with a wrong date gets the right one soon. Following both jumps would fire every timer.
BACKWARD_JUMP_TIMEOUT_MS = 15 * 60 * 1000
# Two clocks that are read one after the other never agree exactly.
TOLERANCE_MS = 1000

# Keeps running during suspend and cannot be set. Systems other than Linux offer only the latter property.
_STEADY_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def read_wall_ms() -> int:
    """Return the system clock's milliseconds since 1970."""
    return time.time_ns() // 1_000_000


def read_steady_ms() -> int:
    """Return the milliseconds of a clock that never jumps."""
    return time.clock_gettime_ns(_STEADY_CLOCK) // 1_000_000


class EngineClock:
    """Follows the system clock forwards. If that moves backwards, this clock keeps running from where it was.

    If the system clock stays behind, the earlier time was wrong, and this clock moves backwards too.
    """

    is_real = True

    def __init__(self, read_source: Callable[[], int | None] | None = None) -> None:
        """`read_source` takes the place of the system clock. It returns None while it does not know the time."""
        self._read_source = read_source or read_wall_ms
        self._last = 0
        self._read_at = read_steady_ms()
        self._ahead_since: int | None = None

    def read_ms(self) -> int:
        """Return the milliseconds since 1970."""
        # In this order: a pause between the two must not count twice.
        wall, steady = self._read_source(), read_steady_ms()
        if wall is None:
            return max(read_wall_ms(), self._last)
        self._last = max(wall, self._last + steady - self._read_at)
        self._read_at = steady
        if self._last - wall <= TOLERANCE_MS:
            self._ahead_since = None
        elif self._ahead_since is None:
            self._ahead_since = steady
        elif steady - self._ahead_since >= BACKWARD_JUMP_TIMEOUT_MS:
            logger.warning("clock_set_back milliseconds=%d", self._last - wall)
            self._last, self._ahead_since = wall, None
        return self._last

    def continue_from(self, time_ms: int) -> None:
        """Treat a time found in the log as already passed."""
        self.read_ms()
        self._last = max(self._last, time_ms)

    @property
    def ahead_ms(self) -> int:
        """Return how far the engine's time is ahead of the system clock. It is behind if other nodes outvote that."""
        return self.read_ms() - read_wall_ms()
