"""Asks the other cells for the instances that have changed there, while any monitor has processes.

Design: docs/design/cells.md#monitors
"""

from __future__ import annotations

import asyncio
import secrets
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import SECOND
from flowplane_engine.view.monitors.cell_readers import POLL_PATH, Interest, Poll, PollResult
from flowplane_engine.view.monitors.other_instances import find_lineage

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.view.monitors.changed_instances import Reading
    from flowplane_engine.view.monitors.dependencies import Dependencies
    from flowplane_engine.view.monitors.other_cells import OtherCell, OtherCells
    from flowplane_engine.view.monitors.tracker import Tracker

# The pauses after a poll that brought changes, and after one that did not. Each request for a monitor polls too.
_BUSY_SECONDS: Final = 1.0
_IDLE_SECONDS: Final = 5.0
# A page waits this long for a cell, and then shows the monitor without it.
_CLIENT_SECONDS: Final = 3.0
# A list of about a thousand stuck instances is used for a while.
_LONG_LIST_BYTES: Final = 20_000
_LONG_LIST_MS: Final = 10 * SECOND


class Poller:
    """Each cell has its own task, so one that is down or slow holds up no other."""

    def __init__(self, around: Dependencies, others: OtherCells, list_trackers: Callable[[], list[Tracker]]) -> None:
        """`list_trackers` returns those of the monitors that have processes."""
        self._around = around
        self._others = others
        self._list_trackers = list_trackers
        self._view = secrets.token_hex(8)
        self._tasks: dict[int, asyncio.Task[None]] = {}

    @property
    def _is_needed(self) -> bool:
        return bool(self._list_trackers()) and self._around.events.has_space

    def keep_running(self) -> None:
        """Start the tasks that are needed. Raises what has ended one of them."""
        for cell in [cell for cell, task in self._tasks.items() if task.done()]:
            self._tasks.pop(cell).result()
        for cell, other in self._others.read_all().items():
            if cell not in self._tasks and self._is_needed:
                self._tasks[cell] = asyncio.create_task(self._follow(cell, other))

    def cancel(self) -> None:
        """End the tasks."""
        for task in self._tasks.values():
            task.cancel()

    async def _follow(self, cell: int, other: OtherCell) -> None:
        while self._is_needed:
            async with other.polling:
                pause = await self.poll(cell, other)
            await asyncio.sleep(pause)

    async def refresh(self) -> None:
        """Poll once for a client, who expects its own commands. An awaited cell would only keep it waiting."""
        if self._is_needed and (others := self._others.read_all()):
            await asyncio.gather(*(self._refresh(cell, it) for cell, it in others.items() if not it.is_awaited))

    async def _refresh(self, cell: int, other: OtherCell) -> None:
        called_at = time.monotonic()
        try:
            async with asyncio.timeout(_CLIENT_SECONDS), other.polling:
                # Clients that have waited together share one poll.
                if other.refreshed_at <= called_at and not other.is_awaited:
                    began_at = time.monotonic()
                    age_ms = self._around.follower.progress.now - other.stuck_at
                    wants_stuck = len(other.stuck) < _LONG_LIST_BYTES or age_ms >= _LONG_LIST_MS
                    await self.poll(cell, other, wants_stuck=wants_stuck)
                    other.refreshed_at = began_at
        except TimeoutError:
            other.is_awaited = True

    async def poll(self, cell: int, other: OtherCell, *, wants_stuck: bool = False) -> float:
        """Ask a cell once, and return in how many seconds to ask again."""
        interests = {
            it.number: Interest(it.monitor.processes, it.monitor.variable_key, it.find_steps(cell).read_place())
            for it in self._list_trackers()
        }
        poll = Poll(self._view, interests, wants_stuck)
        results = await self._around.cells.collect([cell], f"POST {POLL_PATH}", poll, PollResult)
        if (result := results.get(cell)) is None:
            other.is_awaited = True
            return _BUSY_SECONDS
        if not self._around.events.has_space:
            return _IDLE_SECONDS
        other.is_awaited = not result.is_current
        other.answered_at = self._around.follower.progress.now
        other.gaps = result.gaps
        if result.stuck is not None:
            other.stuck = result.stuck
            other.stuck_at = other.answered_at
        # A monitor may have been deleted or added meanwhile.
        trackers = self._list_trackers()
        for tracker in trackers:
            if (reading := result.readings.get(tracker.number)) is not None:
                self._drop_erased(reading)
                tracker.store(cell, reading, result.deleted_at)
        steps = [tracker.find_steps(cell) for tracker in trackers]
        has_changes = any(it.instances for it in result.readings.values())
        # A history that is being rebuilt has more too, but cannot give it yet.
        if any(it.pending_count or it.is_searching for it in steps) and (has_changes or result.is_current):
            return 0
        return _BUSY_SECONDS if has_changes or other.is_awaited else _IDLE_SECONDS

    def _drop_erased(self, reading: Reading) -> None:
        """The other cell may erase an instance later than this one, and first cancels it, which is a change."""
        lineages = [find_lineage(key, it) for key, it in reading.instances.items() if it is not None]
        for key in self._around.list_erased(lineages):
            reading.instances[key] = None
