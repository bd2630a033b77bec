"""Lets instances start as fast as the view stores them, so that a read never waits long for the history."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

_CHECK_SECONDS: Final = 0.05
# The view is to have about this much work left. With less, it would run out between two of its reports.
_TARGET_SECONDS: Final = 1.0
# The view's speed is measured over this time. Starts are paced for as long after the last one that had to wait.
_MEMORY_SECONDS: Final = 2.0
# A view that is far behind spends half of its time on catching up.
_MIN_SHARE: Final = 0.5
_MIN_STARTS_PER_SECOND: Final = 5.0
_BURST_SECONDS: Final = 0.2


class StartPace:
    """A token bucket whose rate follows the view's speed, which it infers from this node's starts and the lag.

    Attributes:
        lag_seconds: the lag at the last check.
    """

    def __init__(self, read_lag: Callable[[], float]) -> None:
        self.lag_seconds = 0.0
        self._read_lag = read_lag
        self._checked_at = 0.0
        self._paced_until = 0.0
        self._tokens = 0.0
        self._started = 0
        # Both have times with counts of starts: how many had begun by then, and how many the view had stored.
        self._begun: deque[tuple[float, int]] = deque([(0.0, 0)])
        self._stored: deque[tuple[float, int]] = deque()
        self._line = asyncio.Lock()

    def count_start(self) -> None:
        """Note that a start begins now."""
        self._started += 1

    def take_turn(self) -> bool:
        """Return whether a start may begin at once."""
        return not self._line.locked() and self._take_token()

    async def wait_for_turn(self) -> None:
        """Return when a start may begin. Starts keep their order."""
        async with self._line:
            while not self._take_token():
                await asyncio.sleep(_CHECK_SECONDS)

    def _take_token(self) -> bool:
        now = time.monotonic()
        if now - self._checked_at >= _CHECK_SECONDS / 2:
            self._refill(now)
        if now >= self._paced_until:
            return True
        if self._tokens < 1:
            self._paced_until = now + _MEMORY_SECONDS
            return False
        self._tokens -= 1
        return True

    def _refill(self, now: float) -> None:
        self.lag_seconds = self._read_lag()
        if self.lag_seconds > _TARGET_SECONDS:
            self._paced_until = now + _MEMORY_SECONDS
        elif not self.lag_seconds:
            self._paced_until = 0.0
        rate = self._find_rate(now)
        self._tokens = min(self._tokens + rate * (now - self._checked_at), 1 + rate * _BURST_SECONDS)
        self._checked_at = now

    def _find_rate(self, now: float) -> float:
        begun = self._begun
        begun.append((self._checked_at, self._started))
        while len(begun) > 1 and begun[1][0] <= now - self.lag_seconds:
            begun.popleft()
        stored_count = begun[0][1]
        stored = self._stored
        stored.append((now, stored_count))
        while stored[0][0] < now - _MEMORY_SECONDS:
            stored.popleft()
        since, earlier_count = stored[0]
        speed = (stored_count - earlier_count) / max(now - since, _TARGET_SECONDS)
        room = speed * _TARGET_SECONDS - (self._started - stored_count)
        return max(speed + room / _TARGET_SECONDS, speed * _MIN_SHARE, _MIN_STARTS_PER_SECOND)
