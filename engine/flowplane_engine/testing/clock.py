"""A clock that tests move and stop."""

from __future__ import annotations

from flowplane_engine.support.clock import EngineClock


class MovableClock(EngineClock):
    """Runs at an offset from the real time, or stands still while it is pinned."""

    is_real = False

    def __init__(self) -> None:
        super().__init__()
        self.is_pinned = False
        self._offset_ms = 0

    def read_ms(self) -> int:
        """Return the milliseconds since 1970."""
        if self.is_pinned:
            return self._offset_ms
        return self._offset_ms + super().read_ms()

    def continue_from(self, time_ms: int) -> None:
        """Ignore the log's times, which all come from this clock."""

    def move_to(self, time_ms: int, *, is_pinned: bool) -> None:
        """Continue from a time, or stay at it."""
        self.is_pinned = is_pinned
        self._offset_ms = time_ms if is_pinned else time_ms - super().read_ms()
