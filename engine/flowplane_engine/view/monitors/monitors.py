"""The cluster's monitors. Their work begins, and its code is loaded, when there is one."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.messages import Section
from flowplane_engine.support.times import SECOND
from flowplane_engine.view.events.file import LaterFormat
from flowplane_engine.view.monitors.cell_readers import CellReaders
from flowplane_engine.view.monitors.definition import Monitor

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.history.losses import LossCounter
    from flowplane_engine.view.monitors.dependencies import Dependencies
    from flowplane_engine.view.monitors.tracker import Tracker
    from flowplane_engine.view.monitors.trackers import Trackers
    from flowplane_engine.view.queries.scans import Scans
    from flowplane_engine.view.settings.store import SettingsStore
    from flowplane_engine.view.stalls.stall import Stall

# With `MAX_STALLS` in all, no alert would close.
_MAX_STALLS: Final = 100
_POLLED_MS: Final = SECOND


class Monitors:
    """The definitions have a file of their own, so they outlive damage to the events' file.

    Attributes:
        definitions: by their ids. Only the first cell has any.
        cell_readers: what any other cell reads for them.
    """

    def __init__(self, around: Dependencies, store: SettingsStore) -> None:
        self.cell_readers = CellReaders(around.database, around.follower)
        self._around = around
        self._polled_at = 0
        self._trackers: Trackers | None = None
        self._is_open = asyncio.Event()
        self._store = store
        self.reload()

    def reload(self) -> None:
        """Read the stored monitors."""
        self.definitions = self._store.open(Section.MONITORS, Monitor)
        events = self._around.events
        if self._trackers is not None:
            self._follow(self._trackers)
        # The cases of the last monitor may not have been deleted yet.
        elif self.definitions or (events.exists and _has_positions(events.database)):
            with suppress(LaterFormat):
                self.open()

    def open(self) -> Trackers:
        """Return the trackers. Raises `LaterFormat`."""
        if self._trackers is None:
            from flowplane_engine.view.monitors.trackers import Trackers  # noqa: PLC0415

            self._trackers = Trackers(self._around)
            self._follow(self._trackers)
            self._is_open.set()
        return self._trackers

    def find(self, monitor_id: str) -> Tracker | None:
        """Return a monitor's tracker. Raises `LaterFormat`."""
        if monitor_id in self.definitions:
            return self.open().read_all().get(monitor_id)
        return None

    def put(self, monitor: Monitor) -> None:
        """Add or replace a monitor. Raises `OSError` and `LaterFormat`."""
        trackers = self.open()
        self.definitions.put(monitor)
        self._follow(trackers)

    def delete(self, monitor_id: str) -> None:
        """Delete a monitor. Its cases follow bit by bit. Raises `OSError` and `LaterFormat`."""
        trackers = self.open()
        self.definitions.delete(monitor_id)
        self._follow(trackers)

    async def poll_cells(self, now: int) -> None:
        """Read what has just happened in the other cells, as far as one response of each goes."""
        if self._trackers:
            self._polled_at = now
            await self._trackers.poller.refresh()

    async def refresh_stalls(self, scans: Scans, now: int, monitor_id: str = "") -> None:
        """Run the searches behind `find_stalls` as scans, by default for all monitors."""
        # One search for problems comes here several times.
        if not 0 <= now - self._polled_at < _POLLED_MS:
            await self.poll_cells(now)
        for tracker in self._list_trackers():
            if monitor_id in ("", tracker.monitor.id) and tracker.is_evaluated:
                await tracker.stalls.refresh(scans, tracker.monitor, now)

    def find_stalls(self, now: int) -> list[Stall]:
        """Return the stalls of all monitors, those with the most cases first."""
        stalls = [stall for tracker in self._list_trackers() for stall in tracker.find_stalls(now).values()]
        return sorted(stalls, key=lambda stall: -stall.count)[:_MAX_STALLS]

    def list_unevaluated(self) -> list[str]:
        """Return the ids of the monitors that cannot tell now which cases are stuck."""
        evaluated = {tracker.monitor.id for tracker in self._list_trackers() if tracker.is_evaluated}
        return [monitor_id for monitor_id in self.definitions if monitor_id not in evaluated]

    def free_space(self, max_bytes: int, losses: LossCounter) -> Iterator[None]:
        """Delete old cases while the file of events is larger than this. Yields between transactions."""
        if self._trackers:
            yield from self._trackers.free_space(max_bytes, losses)

    async def run(self) -> None:
        """Run until this is cancelled."""
        await asyncio.gather(self._run_trackers(), self.cell_readers.run())

    async def _run_trackers(self) -> None:
        await self._is_open.wait()
        await self.open().run()

    def _list_trackers(self) -> list[Tracker]:
        if self._trackers:
            return list(self._trackers.read_all().values())
        return []

    def _follow(self, trackers: Trackers) -> None:
        trackers.follow(list(self.definitions.values()), is_complete=self.definitions.is_complete())


def _has_positions(database: sqlite3.Connection) -> bool:
    has_table = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'monitor_positions'").fetchone()
    return bool(has_table and database.execute("SELECT 1 FROM monitor_positions").fetchone())
