"""Stores one partition's user tasks and decisions, after the rest of the history.

Release 1.6.0 goes on with the history without them. So they have a position of their own, from which they catch up
after each upgrade: from the log, or else from a snapshot.
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.languages.bpmn.reading.activities import TASK_TYPES
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.history import deployments, kept_files
from flowplane_engine.view.history.decisions import Decisions
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.user_tasks import UserTasks

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator, Sequence

_RESTORED_AT_ONCE: Final = 2000
_BEGINNINGS: Final[frozenset[type]] = frozenset(
    {
        e.JobCreated,
        e.SignalBroadcast,
        e.ResourceDeployed,
        e.ResourceDeleted,
        e.ElementMigrated,
        *deployments.EVENTS,
        *kept_files.EVENTS,
    }
)


class TasksAndDecisions:
    """It must never get ahead of the `Projection`, whose elements it reads.

    Attributes:
        position: of the last record that is stored.
    """

    def __init__(
        self, database: sqlite3.Connection, partition: int, history_position: int, *, stores_resources: bool
    ) -> None:
        """Every partition has a copy of the DMN files and forms. One of them `stores_resources` for the view."""
        self._stores_resources = stores_resources
        self._database = database
        self._partition = partition
        self._tasks = UserTasks(database)
        self._decisions = Decisions(database)
        stored = database.execute("SELECT position FROM task_positions WHERE id = ?", (partition,)).fetchone()
        self.position: int = min(stored[0] if stored else 0, history_position)

    def store_batches(self, batches: Sequence[StoredBatch], position: int, _checksum: int = 0) -> None:
        """Store batches that the rest of the history has already."""
        with transaction(self._database):
            self.apply(batches, position)

    def apply(self, batches: Sequence[StoredBatch], position: int) -> None:
        """Store batches within the caller's transaction."""
        creates_tasks = False
        beginnings: list[tuple[e.Event, int]] = [
            (it, batch.time) for batch in batches for it in batch.events if type(it) in _BEGINNINGS
        ]
        for event, now in beginnings:
            if type(event) is e.JobCreated:
                creates_tasks |= event.type in TASK_TYPES
            elif isinstance(event, e.SignalBroadcast) and event.evaluation is not None:
                self._decisions.add_evaluation(event.key, event.evaluation, now)
            # Another partition's log may be read later, and would bring a deleted version back.
            elif isinstance(event, e.ResourceDeployed) and self._stores_resources:
                # A snapshot has no position, and does not know when that was.
                self._decisions.add_resource(event.resource, None if position < 0 else now)
            elif isinstance(event, e.ResourceDeleted):
                self._decisions.delete_resource(event.key)
            elif isinstance(event, e.ElementMigrated):
                self._tasks.migrate_ended(event.key)
            elif isinstance(event, deployments.EVENTS) and self._stores_resources:
                deployments.apply_event(self._database, event)
            elif isinstance(event, kept_files.EVENTS):
                kept_files.apply_event(self._database, self._partition, event)
        self._tasks.apply(batches, creates_tasks=creates_tasks)
        self._database.execute("REPLACE INTO task_positions VALUES (?, ?)", (self._partition, position))
        self.position = position

    def restore(self, state: memoryview, position: int) -> Iterator[None]:
        """Continue from a snapshot. Yields between transactions, and a repetition does no harm."""
        tables = rows.read_tables(state)
        open_keys = set[int]()
        self.store_batches([], -1)
        for event in self._list_resource_changes(tables) if self._stores_resources else ():
            self.store_batches([StoredBatch(tables.now, [event])], -1)
            yield
        waits = iter(rows.unpack(tables.waits, rows.WAITS))
        while some := list(islice(waits, _RESTORED_AT_ONCE)):
            jobs = [it for it in some if isinstance(it, rows.JobRow) and it.type in TASK_TYPES]
            open_keys.update(it.key for it in jobs)
            created = [e.JobCreated(it.key, it.owner_key, it.type, it.retries, it.headers) for it in jobs]
            self.store_batches([StoredBatch(tables.now, created)], -1)
            yield
        elements = iter(rows.unpack(tables.instances, rows.INSTANCES))
        signals = [kept_files.ALL_DROPPED, *map(e.SignalKept, tables.kept_signals.signals)]
        self.store_batches([StoredBatch(tables.now, [*signals, *kept_files.list_arrivals(tables.holds)])], -1)
        while (open_keys or tables.format >= OUTAGES_FORMAT) and (owners := list(islice(elements, _RESTORED_AT_ONCE))):
            changes: list[e.Event] = [e.ListeningChanged(it.key, it.listening) for it in owners if it.listening]
            for suspension in (it.suspension for it in owners if it.suspension):
                changes += kept_files.list_arrivals(suspension.holds)
            self.store_batches([StoredBatch(tables.now, changes)], -1)
            yield
        with transaction(self._database):
            self._tasks.end_others(self._partition, open_keys)
            self.apply([], position)

    def _list_resource_changes(self, tables: rows.Tables) -> Iterator[e.Event]:
        known = self._decisions.list_resources()
        yield from map(e.ResourceDeleted, known - {it.key for it in tables.resources})
        yield from (e.ResourceDeployed(it) for it in tables.resources if it.key not in known)
        yield from deployments.list_changes(self._database, tables)
