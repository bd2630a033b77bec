"""Gives the monitors of the first cell the changed instances of this one. It does nothing until it is asked."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.view.history.tables.gaps import Gap
from flowplane_engine.view.monitors.changed_instances import ROWS_AT_ONCE, ChangedInstances, Place, Reading
from flowplane_engine.view.monitors.changes import Changes

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.history.follower import Follower

POLL_PATH: Final = "/monitor-steps"
# Noting changes slows the view and takes memory, so it ends for a view that has not asked for this long.
_FORGOTTEN_SECONDS: Final = 60.0


class Interest(msgspec.Struct):
    """What one monitor wants to read."""

    processes: tuple[str, ...]
    variable_key: str
    place: Place


class Poll(msgspec.Struct):
    """A view of the first cell asks for changes. Its standbys have monitors too, and ask for themselves.

    Attributes:
        view: the same for as long as the asking process runs.
        monitors: all that it has with processes, by their numbers. A changed selection has a new number.
    """

    view: str
    monitors: dict[int, Interest]
    wants_stuck: bool


class PollResult(msgspec.Struct):
    """One cell's response to a `Poll`.

    Attributes:
        is_current: its history shows the present.
        deleted_at: when it last deleted instances before the end of their retention, or 0.
        stuck: the keys of its stuck and suspended instances as a JSON list, if they were wanted.
    """

    readings: dict[int, Reading]
    is_current: bool
    gaps: list[Gap]
    deleted_at: int
    stuck: str | None


class _Asker(NamedTuple):
    asked_at: float
    readers: dict[int, ChangedInstances]


class CellReaders:
    """A reader for each monitor of each view that asks."""

    def __init__(self, database: sqlite3.Connection, follower: Follower) -> None:
        self._database = database
        self._follower = follower
        self._changes: Changes | None = None
        self._askers: dict[str, _Asker] = {}
        self._has_askers = asyncio.Event()

    def read(self, poll: Poll) -> dict[int, Reading]:
        """Return the next reading of each monitor."""
        known = self._askers.get(poll.view, _Asker(0, {})).readers
        readers = {
            number: known.get(number) or ChangedInstances(self._database, self._follower, it.processes, it.variable_key)
            for number, it in poll.monitors.items()
        }
        self._changes = self._changes or Changes(self._database)
        self._changes.check_build()
        askers = self._askers | {poll.view: _Asker(time.monotonic(), readers)}
        if readers != known:
            self._report_to(askers)
        self._askers = askers
        self._has_askers.set()
        # The monitors share one response, and one turn of both views.
        busy_count = sum(1 for it in readers.values() if it.pending_count or it.is_searching)
        max_rows = ROWS_AT_ONCE // max(busy_count, 1)
        return {number: reader.read(poll.monitors[number].place, max_rows) for number, reader in readers.items()}

    def forget_silent(self) -> None:
        """Drop the readers of the views that no longer ask."""
        now = time.monotonic()
        askers = {view: it for view, it in self._askers.items() if now - it.asked_at < _FORGOTTEN_SECONDS}
        if len(askers) < len(self._askers):
            self._report_to(askers)
            self._askers = askers
        if not askers:
            self._has_askers.clear()

    async def run(self) -> None:
        """Run until this is cancelled."""
        while True:
            await self._has_askers.wait()
            await asyncio.sleep(_FORGOTTEN_SECONDS)
            self.forget_silent()

    def _report_to(self, askers: dict[str, _Asker]) -> None:
        assert self._changes is not None
        self._changes.report_to([reader for it in askers.values() for reader in it.readers.values()])
