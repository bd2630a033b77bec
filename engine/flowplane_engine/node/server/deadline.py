"""A deadline that moves with each request. Starting and cancelling a timer each time would cost much more."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable


class Deadline:
    """Runs the action that was set last, when its time has come."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._action: Callable[[], None] | None = None
        self._due_at = inf
        self._timer: asyncio.TimerHandle | None = None
        self._checks_at = inf

    def set(self, seconds: float, action: Callable[[], None]) -> None:
        """Replace the deadline and its action."""
        self._action = action
        self._due_at = self._loop.time() + seconds
        if self._due_at < self._checks_at:
            self._start_timer()

    def clear(self) -> None:
        """Do nothing until the next `set`."""
        self._action = None

    def close(self) -> None:
        """Free the timer."""
        self.clear()
        self._stop_timer()

    def _start_timer(self) -> None:
        self._stop_timer()
        self._checks_at = self._due_at
        self._timer = self._loop.call_at(self._due_at, self._check)

    def _stop_timer(self) -> None:
        self._checks_at = inf
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _check(self) -> None:
        action = self._action
        if action is not None and self._due_at > self._checks_at:
            self._start_timer()
            return
        self.close()
        if action is not None:
            action()
