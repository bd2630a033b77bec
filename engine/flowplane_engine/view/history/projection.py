"""Stores one partition's batches and snapshots in the tables."""

from __future__ import annotations

from itertools import chain, groupby, islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.snapshot_events import list_events
from flowplane_engine.core.tables.snapshot_rows import read_tables
from flowplane_engine.view.history import attachments, former_ids, suspensions
from flowplane_engine.view.history.aggregates import Aggregates
from flowplane_engine.view.history.elements import Elements
from flowplane_engine.view.history.imports import ImportedTrees
from flowplane_engine.view.history.jobs import ADD_MISSING_JOBS
from flowplane_engine.view.history.retention import delete_discarded
from flowplane_engine.view.history.subscriptions import ADD_MISSING_SUBSCRIPTIONS
from flowplane_engine.view.history.tables.database import key_range, transaction
from flowplane_engine.view.history.tables.gaps import add_gap, list_gaps
from flowplane_engine.view.history.tasks_and_decisions import TasksAndDecisions
from flowplane_engine.view.history.waits import Waits

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from flowplane_engine.storage.records import StoredBatch

_RESTORED_AT_ONCE: Final = 5000
_RESTORED_BYTES: Final = 2 * 1024 * 1024
# What a snapshot lacks has ended while the view was not reading, and the outcome is not known.
_END_MISSING: Final = (
    "UPDATE instances SET is_partial = 1 WHERE NOT is_partial AND state = 'active' AND +key BETWEEN :low AND :high",
    "UPDATE incidents SET ended_at = :now WHERE ended_at IS NULL AND {missing}",
    "UPDATE instances SET state = 'unknown', ended_at = :now WHERE state = 'active' AND {missing}",
    "UPDATE elements SET state = 'unknown', ended_at = :now WHERE ended_at IS NULL AND {missing}",
    "DELETE FROM attachments WHERE {missing}",
    "UPDATE kept_files SET until = :now WHERE until IS NULL AND {missing}",
    "DELETE FROM waits WHERE {missing}",
    "DELETE FROM messages WHERE state = 'buffered' AND {missing}",
    """UPDATE elements SET waiting_since = :now WHERE ended_at IS NULL AND waiting_since IS NULL
        AND NOT EXISTS (SELECT 1 FROM incidents WHERE owner = elements.key AND ended_at IS NULL)""",
)
# Only the first partition gives keys to definitions. Another one's log may have brought later ones already.
_DELETE_MISSING: Final = """
UPDATE definition_details SET deleted_at = ? WHERE key BETWEEN ? AND ? AND deleted_at IS NULL AND key NOT IN restored"""
# Their appliers know the buffer, or need none of its rows. Before any other event, the buffer is stored.
_BUFFERED_EVENTS: Final = frozenset(
    {
        *(e.AttachmentBegun, e.AttachmentDeleted),
        *(e.InstanceStarted, e.ElementEntered, e.TokenArrived, e.ElementLeft, e.VariablesSet),
        *(e.VariablesCopied, e.LoopStarted, e.LoopItemCompleted),
        *(e.JobCreated, e.JobActivated, e.WaitEnded),
        *(e.TimerStarted, e.MessageSubscribed, e.SignalSubscribed, e.ConditionSubscribed, e.RemoteSubscribed),
        *(e.MessagePublished, e.MessageCorrelated, e.MessageReturned, e.MessageExpired),
    }
)
# An export's journal needs each change, in the log's order. Only the monitors' triggers can do without that.
_HAS_JOURNAL: Final = """
SELECT 1 FROM sqlite_temp_master WHERE type = 'trigger' AND name NOT GLOB 'monitors_*'
    AND tbl_name IN ('instances', 'elements', 'variables')"""


class OtherLog(Exception):
    """The log is not the one that the file was made from: it was salvaged or replaced."""


class Projection:
    """Applies events. After an exception it must not be used any more.

    Attributes:
        position, checksum: of the last record that is stored.
    """

    def __init__(
        self, database: sqlite3.Connection, partition: int = FIRST_PARTITION, first_partition: int = FIRST_PARTITION
    ) -> None:
        """`first_partition` is the lowest one of the view's cell."""
        self._database = database
        self._partition = partition
        self._elements = Elements(database, partition)
        self._elements.definitions.add_missing_details()
        for statement in (ADD_MISSING_JOBS, ADD_MISSING_SUBSCRIPTIONS):
            database.execute(statement, key_range(partition))
        self._appliers = self._elements.appliers | Waits(database, self._elements, partition).appliers
        self._appliers |= attachments.find_appliers(database) | suspensions.find_appliers(database)
        self._appliers |= former_ids.find_appliers(database)
        self._imports = ImportedTrees(database, self._elements)
        self._appliers |= self._imports.appliers
        self._unbuffered = self._appliers.keys() - _BUFFERED_EVENTS
        query = "SELECT position, checksum, time FROM partitions WHERE id = ?"
        stored: tuple[int, int, int] = database.execute(query, (partition,)).fetchone() or (0, 0, 0)
        self.position, self.checksum, self._elements.now = stored
        self.tasks = TasksAndDecisions(
            database, partition, self.position, stores_resources=partition == first_partition
        )

    def store_batches(self, batches: Sequence[StoredBatch], position: int, checksum: int = 0) -> None:
        """Store the batches that end with the record at this position."""
        elements = self._elements
        with transaction(self._database):
            elements.aggregates = Aggregates()
            elements.is_restoring = False
            if has_journal := self._database.execute(_HAS_JOURNAL).fetchone():
                self._store(batches, elements.buffer.store_history)
            else:
                for is_buffered, group in groupby(batches, self._is_buffered):
                    some = list(group)
                    if is_buffered:
                        elements.buffer.read_ending(_list_ends(some, elements.order.last_key))
                    self._store(some, None)
            elements.collections.store()
            elements.inheritances.end_transaction()
            elements.jobs.store()
            elements.aggregates.store(self._database)
            if self.tasks.position == self.position:
                self.tasks.apply(batches, position)
            self._store_position(position, checksum)
        while self._imports.has_discarded and not has_journal:
            self._imports.has_discarded = delete_discarded(self._database, elements.now)

    def restore(self, state: memoryview, position: int) -> Iterator[None]:
        """Continue from a snapshot, keep the known past, and store the rest as a gap. Yields between transactions.

        The position changes last, and a repetition does no harm.

        Raises:
            OtherLog: the tables have a future that the snapshot has not.
        """
        tables = read_tables(state)
        database = self._database
        if tables.now < self._elements.now:
            raise OtherLog
        events = list_events(tables)
        known_until = self._elements.now
        low, high = key_range(self._partition)
        self._elements.now = tables.now
        self._elements.is_restoring = True
        database.executescript("DROP TABLE IF EXISTS restored; CREATE TABLE restored (key INTEGER PRIMARY KEY);")
        self._elements.writes.note_gap()
        # Until the end, the tables match no position of the log. A restart must not continue from the old one.
        with transaction(database):
            self._store_position(-1, 0)
            self._elements.inheritances.store_format(tables.format)
            if tables.last_key > low:
                add_gap(database, "history", known_until, tables.now)
        self._elements.gaps = list_gaps(database, "history")
        while some := _take_some(events):
            with transaction(database):
                # The tables may have these rows already, so the next event must change the stored one.
                self._apply(some, self._elements.buffer.store)
                self._elements.collections.store()
                keys = {(event.key,) for event in some}  # type: ignore[attr-defined] # all have one
                database.executemany("INSERT OR IGNORE INTO restored VALUES (?)", keys)
            yield
        if database.execute(
            "SELECT 1 FROM restored CROSS JOIN instances USING (key) WHERE state != 'active'"
        ).fetchone():
            raise OtherLog
        missing = "+key BETWEEN :low AND :high AND key NOT IN restored"
        with transaction(database):
            for statement in _END_MISSING:
                database.execute(statement.format(missing=missing), {"now": tables.now, "low": low, "high": high})
            database.execute(_DELETE_MISSING, (tables.now, low, tables.last_key))
            database.execute(suspensions.ADD_CALLED)
            database.execute("DROP TABLE restored")
            self._elements.end_batch()
        yield from self.tasks.restore(state, position)
        self._store_position(position, 0)

    def _is_buffered(self, batch: StoredBatch) -> bool:
        return self._unbuffered.isdisjoint(map(type, batch.events))

    def _store(self, batches: Iterable[StoredBatch], after_each: Callable[[], None] | None) -> None:
        elements = self._elements
        for batch in batches:
            elements.now = batch.time
            self._apply(batch.events, after_each)
            elements.end_batch()
        elements.buffer.store()

    def _apply(self, events: Iterable[e.Event], after_each: Callable[[], None] | None) -> None:
        find_applier = self._appliers.get
        for event in events:
            if (apply := find_applier(type(event))) is not None:
                if type(event) not in _BUFFERED_EVENTS:
                    self._elements.buffer.store()
                apply(event)
                if after_each is not None:
                    after_each()

    def _store_position(self, position: int, checksum: int) -> None:
        row = self._partition, position, checksum, self._elements.now
        self._database.execute("REPLACE INTO partitions VALUES (?, ?, ?, ?)", row)
        self._elements.writes.store_position(position)
        self._elements.types.store_position(position)
        self.position = position
        self.checksum = checksum


def _list_ends(batches: list[StoredBatch], last_key: int) -> list[int]:
    events: Iterable[e.Event] = chain.from_iterable(batch.events for batch in batches)
    return [it.key for it in events if type(it) is e.ElementLeft and it.key <= last_key]


def _take_some(events: Iterator[e.Event]) -> list[e.Event]:
    some = []
    size = 0
    for event in islice(events, _RESTORED_AT_ONCE):
        some.append(event)
        size += len(event.xml if isinstance(event, e.ProcessDeployed) else getattr(event, "variables", b""))
        size += len(event.result) if isinstance(event, e.LoopItemCompleted) else 0
        if size > _RESTORED_BYTES:
            break
    return some
