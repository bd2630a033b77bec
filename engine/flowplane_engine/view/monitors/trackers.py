"""Keeps a tracker for each monitor, and deletes the cases that are old or belong to none."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import DAY, MINUTE
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.tables.readers import is_scanning
from flowplane_engine.view.monitors.cases import Cases
from flowplane_engine.view.monitors.changes import Changes
from flowplane_engine.view.monitors.other_cells import OtherCells
from flowplane_engine.view.monitors.polling import Poller
from flowplane_engine.view.monitors.tables import create_tables
from flowplane_engine.view.monitors.tracker import Tracker

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from flowplane_engine.view.history.losses import LossCounter
    from flowplane_engine.view.monitors.definition import Monitor
    from flowplane_engine.view.monitors.dependencies import Dependencies

# What arrives in this time is stored in one transaction.
_IDLE_SECONDS: Final = 0.25
_DELETION_MS: Final = 10 * MINUTE
_END_OF_TIME: Final = 2**63 - 1
# The time just after a monitor's 200 oldest cases.
_AFTER_OLDEST: Final = """
SELECT max(changed_at) + 1 FROM (
    SELECT changed_at FROM monitor_cases WHERE monitor = ? ORDER BY changed_at LIMIT 200)"""


class Trackers:
    """All work is done in short steps, because the view answers nothing meanwhile."""

    def __init__(self, around: Dependencies) -> None:
        """Raises `LaterFormat`."""
        self._around = around
        self._database = around.events.database
        self._changes = Changes(around.database)
        self._trackers: dict[str, Tracker] = {}
        self.others = OtherCells(around.cells, around.follower)
        self.poller = Poller(around, self.others, self._list_with_processes)
        # The time before which cases are to be deleted, by the numbers of their monitors.
        self._deletions: dict[int, int] = {}
        self._planned_at = 0
        create_tables(self._database)
        around.events.before_deletion.append(self._delete_with_events)

    def read_all(self) -> dict[str, Tracker]:
        """Return the trackers by the ids of their monitors."""
        if not is_scanning():
            self._changes.check_build()
        return self._trackers

    def _list_with_processes(self) -> list[Tracker]:
        return [it for it in self._trackers.values() if it.monitor.processes]

    def follow(self, monitors: Sequence[Monitor], *, is_complete: bool) -> None:
        """Replace the monitors. One that selects the same steps as before keeps its cases.

        Unless the list `is_complete`, so does one that was never followed here: its definition may be unreadable.
        """
        selections = [monitor.selection for monitor in monitors]
        if not is_complete:
            followed = {None, *(tracker.monitor.selection for tracker in self._trackers.values())}
            stored = self._database.execute("SELECT selection FROM monitor_positions")
            selections += [selection for (selection,) in stored if selection not in followed]
        numbers = self._assign_numbers(selections)[: len(monitors)]
        known = {tracker.number: tracker for tracker in self._trackers.values()}
        # A scan may read the trackers meanwhile.
        trackers = {}
        for tracker in known.values():
            tracker.stalls.forget()
        for monitor, number in zip(monitors, numbers, strict=True):
            tracker = trackers[monitor.id] = known.get(number) or Tracker(monitor, number, self._around, self.others)
            tracker.monitor = monitor
        self._trackers = trackers
        self._changes.report_to([it.own_instances for it in self._trackers.values() if it.own_instances])

    async def run(self) -> None:
        """Run until this is cancelled."""
        try:
            await self._work()
        finally:
            self.poller.cancel()

    async def _work(self) -> None:
        while True:
            self.poller.keep_running()
            has_more = self.delete_some()
            for monitor_id in list(self._trackers):
                await asyncio.sleep(0)
                if tracker := self.read_all().get(monitor_id):
                    has_more |= tracker.work()
            await asyncio.sleep(0 if has_more else _IDLE_SECONDS)

    def delete_some(self) -> bool:
        """Take one step of deleting, and return whether another is needed."""
        now = self._around.follower.progress.now
        if not 0 <= now - self._planned_at < _DELETION_MS:
            self._plan_deletion(now - self._around.retention.periods.event_days * DAY)
            self._planned_at = now
        if self._deletions:
            with transaction(self._database):
                self._delete_some(next(iter(self._deletions)))
        return bool(self._deletions)

    def free_space(self, max_bytes: int, losses: LossCounter) -> Iterator[None]:
        """Delete the cases that are older than all events, until the file is this small. Yields between transactions.

        Otherwise the cases of a busy engine would drive out every event.
        """
        execute = self._database.execute
        while self._around.events.used_bytes > max_bytes:
            times = [execute(_AFTER_OLDEST, (it.number,)).fetchone()[0] for it in self._trackers.values()]
            if not any(times):
                return
            first_event = execute("SELECT received_at FROM events ORDER BY number LIMIT 1").fetchone() or ()
            before = min(filter(None, (*times, *first_event)))
            with transaction(self._database):
                have_deleted = [it.cases.delete_some(before, losses) for it in self._trackers.values()]
            if not any(have_deleted):
                return
            yield

    def _assign_numbers(self, selections: list[str]) -> list[int]:
        database = self._database
        marks = ", ".join("?" * len(selections))
        with transaction(database):
            database.execute(
                f"UPDATE monitor_positions SET selection = NULL WHERE selection NOT IN ({marks})", selections
            )
            database.executemany("INSERT OR IGNORE INTO monitor_positions (selection) VALUES (?)", zip(selections))
        rows = database.execute("SELECT selection, monitor FROM monitor_positions").fetchall()
        self._deletions.update({number: _END_OF_TIME for selection, number in rows if selection is None})
        return [dict(rows)[selection] for selection in selections]

    def _plan_deletion(self, before: int) -> None:
        for tracker in self._trackers.values():
            self._deletions[tracker.number] = max(before, self._deletions.get(tracker.number, 0))

    def _delete_some(self, number: int) -> None:
        if not Cases(self._database, number).delete_some(self._deletions[number]):
            execute = self._database.execute
            execute("DELETE FROM monitor_gaps WHERE monitor = ? AND until < ?", (number, self._deletions.pop(number)))
            if execute("DELETE FROM monitor_positions WHERE monitor = ? AND selection IS NULL", (number,)).rowcount:
                execute("DELETE FROM monitor_cell_positions WHERE monitor = ?", (number,))

    def _delete_with_events(self, last_number: int) -> None:
        """Delete the cases that have had no step since these events. The first go now, so that their space counts."""
        query = "SELECT received_at FROM events WHERE number <= ? ORDER BY number DESC LIMIT 1"
        for (received_at,) in self._database.execute(query, (last_number,)).fetchall():
            self._plan_deletion(received_at + 1)
            for number in list(self._deletions):
                self._delete_some(number)
