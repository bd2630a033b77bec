"""Lists what has changed in the view's tables, and how far each export has come.

Entries are deleted with their instance, so a journal holds neither the log nor the history, however long a destination
is away. The triggers that write it are temporary. Stored ones would fill the file under a release without the journal.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from dataclasses import MISSING, dataclass, fields
from typing import TYPE_CHECKING, Any, ClassVar, Final, Protocol

import msgspec

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.feeds.milestones import Milestones
from flowplane_engine.view.history.tables.database import count_rebuilds, transaction

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence


# The `source` of a position whose copy has ended.
COPIED: Final = 4
# For a trigger on a deleted instance: the destination had all of it before the export's present copy began.
WAS_SENT: Final = (
    f"coalesce(old.ended_at < json_extract(sent_until, '$[' || ((old.key >> {PARTITION_SHIFT}) - 1) || ']'), 0)"
)
# The mark says how far the journal has followed.
_TABLES: Final = """
CREATE TABLE IF NOT EXISTS {entries}_mark (mark TEXT);
CREATE TABLE IF NOT EXISTS {positions} (id TEXT PRIMARY KEY, change INT DEFAULT 0, source INT DEFAULT 0,
    row INT DEFAULT 0, sent_count INT DEFAULT 0, rejected_count INT DEFAULT 0, failing_since INT, error TEXT,
    error_at INT, lost_count INT DEFAULT 0);
"""
# The table of an existing file lacks these columns, and a release without them ignores them.
_ADDED_COLUMNS: Final = {"rejecting_since": "INT", "sent_until": "TEXT", "copies_from": "TEXT", "lost_at": "INT"}
_MARK: Final = "(SELECT '{build} ' || coalesce(sum(position), 0) FROM partitions)"
# An export that is at work reports no loss: an erasure also deletes what has changed a moment ago, and instances expire
# during every copy. A copy that stands still is reported as a lag.
_NOTE_LOSS: Final = f"""
UPDATE {{positions}} SET lost_at = strftime('%s') * 1000
WHERE id = new.id AND (id IN ({{paused}}) OR source >= {COPIED} AND strftime('%s') * 1000 - {MINUTE} > (
    SELECT noted_at FROM {{entries}} WHERE number > new.change ORDER BY number LIMIT 1
));"""


class Subscriber(Protocol):
    """What a journal knows of an export."""

    @property
    def id(self) -> str: ...
    @property
    def since(self) -> int: ...
    @property
    def includes_variables(self) -> bool: ...
    @property
    def is_paused(self) -> bool: ...


@dataclass(slots=True)
class Position:
    """How far an export has come, and how it has fared. Its times are the machine's.

    Attributes:
        change: the last entry of the journal that the destination has.
        source, row: the last row that it has of those that the view had before the journal began.
        rejecting_since: when the destination began to reject every record.
        sent_until: for each partition the engine's time before which it has everything, as a JSON list.
        copies_from: such times, before which it needs no copy of what has ended.
        begun, offset: the parts of the next row, and how many of them it has. A restart forgets both.
    """

    change: int
    source: int
    row: int
    sent_count: int
    rejected_count: int
    failing_since: int | None
    error: str | None
    error_at: int | None
    rejecting_since: int | None
    sent_until: str | None
    copies_from: str | None
    begun: Sequence[Any] = ()
    offset: int = 0

    @property
    def is_copying(self) -> bool:
        """Whether some of the earlier rows are still to be sent."""
        return self.source < COPIED

    def needs_copy(self, instance: int, ended_at: int | None) -> bool:
        """Return whether the destination may lack an instance, or a part of it, that has ended at this time."""
        if ended_at is None or not self.copies_from:
            return True
        times = msgspec.json.decode(self.copies_from, type=list[int])
        partition = instance >> PARTITION_SHIFT
        return partition > len(times) or ended_at >= times[partition - 1]


_COLUMNS: Final = [field.name for field in fields(Position) if field.default is MISSING]


class Journal(ABC):
    """Serves all exports that read the same entries.

    Attributes:
        entries: its table, which has the columns `number` and `noted_at`, the machine's time.
        positions: the table of its exports' positions.
        schema: creates the table of its entries.
        is_shared: a cluster can have several exports that read it.
    """

    entries: ClassVar[str]
    positions: ClassVar[str]
    schema: ClassVar[str]
    is_shared: ClassVar[bool] = False

    def __init__(self, database: sqlite3.Connection) -> None:
        self.database = database
        self.milestones = Milestones(database, self.entries)
        self._build = -1

    @property
    def is_current(self) -> bool:
        """Whether it follows the tables. A rebuild drops its triggers, until `serve` is called again."""
        return self._build == count_rebuilds(self.database)

    def serve(self, exports: Sequence[Subscriber], *, keeps_others: bool = False) -> None:
        """Note changes for these exports, if any. `keeps_others` is for the positions of unreadable ones."""
        database = self.database
        ids = [export.id for export in exports]
        if not ids or not self.is_current:
            self.milestones.clear()
        self._build = count_rebuilds(database)
        mark = _MARK.format(build=self._build)
        database.executescript(self.schema + _TABLES.format(entries=self.entries, positions=self.positions))
        with transaction(database):
            present = {name for (name,) in database.execute("SELECT name FROM pragma_table_info(?)", (self.positions,))}
            for name in sorted(_ADDED_COLUMNS.keys() - present):
                database.execute(f"ALTER TABLE {self.positions} ADD {name} {_ADDED_COLUMNS[name]}")
            if not keeps_others:
                database.execute(f"DELETE FROM {self.positions} WHERE id NOT IN ({', '.join('?' * len(ids))})", ids)
            database.executemany(f"INSERT OR IGNORE INTO {self.positions} (id) VALUES (?)", zip(ids))
            if not ids or not database.execute(f"SELECT 1 FROM {self.entries}_mark WHERE mark = {mark}").fetchone():
                self._begin_again(mark)
            marking = "INSERT ON partitions", f"UPDATE {self.entries}_mark SET mark = {mark};"
            paused = ", ".join(f"'{export.id}'" for export in exports if export.is_paused)
            losing = (
                f"UPDATE OF lost_count ON {self.positions} WHEN new.lost_count > old.lost_count",
                _NOTE_LOSS.format(entries=self.entries, positions=self.positions, paused=paused),
            )
            self._replace_triggers([marking, losing, *self._list_triggers(exports)] if ids else [])

    def read_position(self, export_id: str) -> Position:
        """Return where an export continues."""
        query = f"SELECT {', '.join(_COLUMNS)} FROM {self.positions} WHERE id = ?"
        return Position(*self.database.execute(query, (export_id,)).fetchone())

    def store_position(self, export_id: str, position: Position) -> None:
        """Store a position, and forget the changes that all exports have sent."""
        query = f"UPDATE {self.positions} SET {', '.join(f'{name} = ?' for name in _COLUMNS)} WHERE id = ?"
        forget = f"DELETE FROM {self.entries} WHERE number <= (SELECT min(change) FROM {self.positions})"
        with transaction(self.database):
            self.database.execute(query, (*(getattr(position, name) for name in _COLUMNS), export_id))
            self.database.execute(forget)

    def find_oldest(self, position: Position) -> int | None:
        """Return when the next change was noted."""
        query = f"SELECT noted_at FROM {self.entries} WHERE number > ? ORDER BY number LIMIT 1"
        return next((int(time) for (time,) in self.database.execute(query, (position.change,))), None)

    def count_pending(self, position: Position) -> int:
        """Return how many changes are still to be sent."""
        query = f"SELECT count(*) FROM {self.entries} WHERE number > ?"
        return int(self.database.execute(query, (position.change,)).fetchone()[0])

    def has_unsent_values(self, _position: Position) -> bool:
        """Return whether unsent entries have values of variables that a copy of the tables would lack."""
        return False

    def count_lost(self, export_id: str) -> int:
        """Return how many instances the view has deleted before their end was sent."""
        query = f"SELECT lost_count FROM {self.positions} WHERE id = ?"
        return int(self.database.execute(query, (export_id,)).fetchone()[0])

    def find_last_loss(self, export_id: str) -> int | None:
        """Return when the view last deleted records that had been waiting for the export, in the machine's time."""
        query = f"SELECT lost_at FROM {self.positions} WHERE id = ?"
        lost_at: int | None = self.database.execute(query, (export_id,)).fetchone()[0]
        return lost_at

    def note_loss(self, export_id: str) -> None:
        """Note that an export loses records now, which nobody can count."""
        query = f"UPDATE {self.positions} SET lost_at = strftime('%s') * 1000 WHERE id = ?"
        self.database.execute(query, (export_id,))

    def store_lost(self, export_id: str, count: int, lost_at: int | None) -> None:
        """Take over the losses of another view."""
        self.database.execute(f"UPDATE {self.positions} SET lost_count = ? WHERE id = ?", (count, export_id))
        # The first statement's trigger may have set the present time.
        self.database.execute(f"UPDATE {self.positions} SET lost_at = ? WHERE id = ?", (lost_at, export_id))

    @abstractmethod
    def _list_triggers(self, exports: Sequence[Subscriber]) -> list[tuple[str, str]]:
        """Return the event and the statements of each trigger."""

    def _replace_triggers(self, triggers: list[tuple[str, str]]) -> None:
        execute = self.database.execute
        query = "SELECT name FROM sqlite_temp_master WHERE type = 'trigger' AND name GLOB ?"
        for (name,) in execute(query, (f"{self.entries}_*",)).fetchall():
            execute(f"DROP TRIGGER temp.{name}")
        for number, (event, statements) in enumerate(triggers):
            execute(f"CREATE TEMP TRIGGER {self.entries}_{number} AFTER {event} BEGIN {statements} END")

    def _begin_again(self, mark: str) -> None:
        """The tables have changed without the journal, so each export must copy them."""
        self.database.execute(f"DELETE FROM {self.entries}")
        self.database.execute(f"DELETE FROM {self.entries}_mark")
        self.database.execute(f"INSERT INTO {self.entries}_mark VALUES ({mark})")
        self.database.execute(f"UPDATE {self.positions} SET source = 0, row = 0")


@dataclass(slots=True)
class Page[Record]:
    """Records in the order in which they are sent, and the position after them."""

    position: Position
    records: list[Record]
    is_full: bool = False


class Feed[Record](ABC):
    """Reads one export's records: from the tables what is older than its journal, and the rest from that."""

    journal: ClassVar[type[Journal]]

    @abstractmethod
    def read(self, position: Position) -> Page[Record]:
        """Return the next page. It may advance the position without having a record."""
