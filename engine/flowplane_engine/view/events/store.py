"""Stores outside events, each once, in the order of their arrival."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.event_log import SPARE_BYTES_FOR_EVENTS
from flowplane_engine.protocol.messages import EVENTS_FILE
from flowplane_engine.support.files import sync
from flowplane_engine.view.events.file import LaterFormat, open_events
from flowplane_engine.view.history.tables.database import measure_bytes
from flowplane_engine.view.history.tables.gaps import add_gap
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable

    from flowplane_engine.protocol.events.cloudevents import Event
    from flowplane_engine.protocol.events.records import Batch
    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.history.follower import Follower

# Deletes those stored events that must not make repetitions of a batch's events, in the caller's transaction.
type RemoveOriginals = Callable[[sqlite3.Connection, Batch], None]

_ADD: Final = (
    "INSERT OR IGNORE INTO events (source, id, type, subject, time, received_at, content) VALUES (?, ?, ?, ?, ?, ?, ?)"
)
_COUNT_TYPES: Final = """
INSERT INTO event_types SELECT source, type, count(*), max(received_at) FROM events NOT INDEXED WHERE number > ?
GROUP BY 1, 2 ON CONFLICT (source, type) DO UPDATE SET count = count + excluded.count, last_at = excluded.last_at"""


class EventStore:
    """The file of events. Other parts keep tables in it, so that their positions commit together with the events.

    Attributes:
        before_deletion: each is called with the highest number that is about to be deleted with all lower ones, in
            the transaction that does so.
    """

    def __init__(self, follower: Follower, settings: ViewSettings) -> None:
        self.before_deletion: list[Callable[[int], None]] = []
        self._follower = follower
        self._opened_at = follower.progress.now
        self._data = Path(settings.data)
        self._database: sqlite3.Connection | None = None
        self._is_of_later_release = False
        self._synced_changes = -1
        if (self._data / EVENTS_FILE).exists():
            try:
                self._database = open_events(self._data)
            except LaterFormat:
                self._is_of_later_release = True

    @property
    def exists(self) -> bool:
        """Whether there is a file that this release reads. Asking creates none."""
        return self._database is not None

    @property
    def is_unused(self) -> bool:
        """Whether there is no file at all."""
        return not self.exists and not self._is_of_later_release

    @property
    def used_bytes(self) -> int:
        """What the file holds."""
        if self._database is None:
            return 0
        return measure_bytes(self._database)[0]

    @property
    def database(self) -> sqlite3.Connection:
        """The connection. Its first use creates the file. Raises `LaterFormat`."""
        if self._is_of_later_release:
            raise LaterFormat
        if self._database is None:
            self._database = open_events(self._data)
        return self._database

    @property
    def has_space(self) -> bool:
        """Whether the disk has space for more. Whoever writes to the file asks this first."""
        return self._follower.progress.spare_bytes >= SPARE_BYTES_FOR_EVENTS

    @property
    def last_number(self) -> int:
        """The number of the newest stored event, or 0."""
        if self._database is None:
            return 0
        return self._database.execute("SELECT max(number) FROM events").fetchone()[0] or 0

    def list_databases(self) -> list[sqlite3.Connection]:
        """Return the connection, if there is one."""
        return [] if self._database is None else [self._database]

    def find_stalls(self) -> list[Stall]:
        """Return a stall if this release cannot read the file."""
        if not self._is_of_later_release:
            return []
        summary = "The file events.db is from a later release"
        advice = "Upgrade the cluster again."
        explanation = "It is kept, but new events wait in the log, and monitors and Kafka sources do not run."
        return [Stall(Reason.UNREADABLE_DATA, summary, explanation, advice, 0, self._opened_at, "events")]

    def note_gap(self, history: sqlite3.Connection, until: int, *, is_certain: bool = False) -> bool:
        """Store that events are missing between the newest one and this time, if that is later or `is_certain`.

        Return whether there is such a gap.
        """
        newest = self.database.execute("SELECT received_at FROM events ORDER BY number DESC LIMIT 1").fetchone() or (0,)
        has_gap = bool(newest[0] < until or is_certain)
        if has_gap:
            add_gap(history, "events", min(newest[0], until - 1), max(newest[0], until))
        return has_gap

    def sync(self) -> None:
        """Put what is stored on the disk. A commit does not wait for that, because the event log has its events."""
        if self._database is not None and self._synced_changes != self._database.total_changes:
            with suppress(FileNotFoundError):
                sync(f"{self._data / EVENTS_FILE}-wal")
            self._synced_changes = self._database.total_changes

    def add(self, events: Iterable[Event], received_at: int = 0) -> int:
        """Store events in the caller's transaction, and return how many of them are new by source and id.

        By default they were received at the time of the node's latest report, which comes with each request.
        """
        database = self.database
        now = received_at or self._follower.progress.now
        last_number = self.last_number
        rows = [(it.source, it.id, it.type, it.subject, it.time, now, it.content) for it in events]
        added = max(database.executemany(_ADD, rows).rowcount, 0)
        if added:
            database.execute(_COUNT_TYPES, (last_number,))
        return added
