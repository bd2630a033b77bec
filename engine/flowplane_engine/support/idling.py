"""Lets a process's regular checks run rarely and together while it has nothing to do. Each run costs CPU time."""

from __future__ import annotations

import asyncio
from time import monotonic
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

IDLE_AFTER_SECONDS: Final = 10.0
IDLE_TICK_SECONDS: Final = 3.0


class Idling:
    """Whether a node idles. Any part of the node ends that at once by noting work.

    Attributes:
        listeners: called after `is_on` has changed.
        after_seconds: how long work must be over before the node may idle.
    """

    def __init__(self) -> None:
        self.listeners: list[Callable[[], None]] = []
        self.after_seconds = IDLE_AFTER_SECONDS
        self.tick_seconds = IDLE_TICK_SECONDS
        self._worked_at = monotonic()
        self._timer: asyncio.TimerHandle | None = None
        self._ticked = asyncio.Event()

    @property
    def is_on(self) -> bool:
        """Whether pauses last until the next idle tick."""
        return self._timer is not None

    @property
    def is_possible(self) -> bool:
        """Whether no work was noted lately."""
        return monotonic() - self._worked_at >= self.after_seconds

    def note_work(self) -> None:
        """End all idle pauses, and do not idle for a while."""
        self._worked_at = monotonic()
        self.end()

    def begin(self) -> None:
        """Idle, unless work was noted lately."""
        if self.is_possible and not self.is_on:
            self._tick()
            self._tell_listeners()

    def end(self) -> None:
        """End all idle pauses."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._end_pauses()
            self._tell_listeners()

    async def pause(self, seconds: float, idle_ticks: int = 1) -> None:
        """Wait between two checks: for the seconds, or while idling for the ticks or until work comes."""
        if not self.is_on:
            await asyncio.sleep(seconds)
            return
        for _ in range(idle_ticks):
            if self.is_on:
                await self._ticked.wait()

    async def wait_for_work(self) -> None:
        """Return when the node does not idle."""
        while self.is_on:
            await self._ticked.wait()

    def _tick(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self.tick_seconds, self._tick)
        self._end_pauses()

    def _end_pauses(self) -> None:
        self._ticked.set()
        self._ticked.clear()

    def _tell_listeners(self) -> None:
        for listener in self.listeners:
            listener()
