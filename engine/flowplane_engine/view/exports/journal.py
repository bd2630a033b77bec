"""Lists the rows that have changed, in the log's order, and how far each export has come.

An entry only points at its row, a row has at most two, and they are deleted with it. So the journal holds neither the
log nor the history, however long a destination is away.

The triggers that write it are temporary. Stored ones would fill the file under a release that has no exports.
"""

from __future__ import annotations

from dataclasses import astuple, dataclass, fields
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.store.database import count_rebuilds, transaction

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Collection

# In the order in which they are copied.
SOURCES: Final = ("instances", "elements", "incidents", "variables")

# `source` is an index of SOURCES. `noted_at` is the machine's time. The mark says how far the journal has followed.
_TABLES: Final = """
CREATE TABLE IF NOT EXISTS changes (number INTEGER PRIMARY KEY AUTOINCREMENT, source INT, row INT, is_new INT,
    noted_at INT, UNIQUE (source, row, is_new));
CREATE TABLE IF NOT EXISTS changes_mark (mark TEXT);
CREATE TABLE IF NOT EXISTS export_positions (id TEXT PRIMARY KEY, change INT DEFAULT 0, source INT DEFAULT 0,
    row INT DEFAULT 0, sent_count INT DEFAULT 0, rejected_count INT DEFAULT 0, failing_since INT, error TEXT,
    error_at INT, lost_count INT DEFAULT 0);
"""
_MARK: Final = "(SELECT '{build} ' || coalesce(sum(position), 0) FROM partitions)"
# The statement that fires a trigger overrides its conflict clause, so REPLACE would not work here.
_NOTE: Final = """
DELETE FROM changes WHERE source = {source} AND row = new.rowid AND is_new = {is_new};
INSERT INTO changes VALUES (NULL, {source}, new.rowid, {is_new}, strftime('%s') * 1000);"""
_FORGET: Final = "DELETE FROM changes WHERE source = {source} AND row = old.rowid;"
_COUNT_LOSS: Final = """
UPDATE export_positions SET lost_count = lost_count + 1
WHERE (source = 0 AND row < old.rowid)
    OR change < (SELECT max(number) FROM changes WHERE changes.source = 0 AND changes.row = old.rowid);"""


@dataclass(slots=True)
class Position:
    """How far an export has come, and how it has fared. Its times are the machine's.

    Attributes:
        change: the last entry of the journal that the destination has.
        source, row: the last row that it has of those that the view had before the journal began.
    """

    change: int
    source: int
    row: int
    sent_count: int
    rejected_count: int
    failing_since: int | None
    error: str | None
    error_at: int | None

    @property
    def is_copying(self) -> bool:
        """Whether some of the earlier rows are still to be sent."""
        return self.source < len(SOURCES)


_COLUMNS: Final = ", ".join(field.name for field in fields(Position))


class Journal:
    """The journal of one build of the tables. A rebuild drops its triggers, and needs a new one."""

    def __init__(self, database: sqlite3.Connection, export_ids: Collection[str]) -> None:
        """Without exports, nothing is noted any more."""
        self.database = database
        self.build = count_rebuilds(database)
        database.executescript(_TABLES)
        with transaction(database):
            ids = ", ".join("?" * len(export_ids))
            database.execute(f"DELETE FROM export_positions WHERE id NOT IN ({ids})", tuple(export_ids))
            database.executemany("INSERT OR IGNORE INTO export_positions (id) VALUES (?)", zip(export_ids))
            mark = _MARK.format(build=self.build)
            if not export_ids or not database.execute(f"SELECT 1 FROM changes_mark WHERE mark = {mark}").fetchone():
                self._begin_again(mark)
            for number, (event, statements) in enumerate(_list_triggers(mark)):
                database.execute(f"DROP TRIGGER IF EXISTS temp.journal_{number}")
                if export_ids:
                    database.execute(f"CREATE TEMP TRIGGER journal_{number} AFTER {event} BEGIN {statements} END")

    def read_position(self, export_id: str) -> Position:
        """Return where an export continues."""
        query = f"SELECT {_COLUMNS} FROM export_positions WHERE id = ?"
        return Position(*self.database.execute(query, (export_id,)).fetchone())

    def store_position(self, export_id: str, position: Position) -> None:
        """Store a position, and forget the changes that all exports have sent."""
        values = astuple(position)
        with transaction(self.database):
            query = f"UPDATE export_positions SET ({_COLUMNS}) = ({', '.join('?' * len(values))}) WHERE id = ?"
            self.database.execute(query, (*values, export_id))
            self.database.execute("DELETE FROM changes WHERE number <= (SELECT min(change) FROM export_positions)")

    def list_changes(self, position: Position, limit: int) -> list[tuple[int, int, int]]:
        """Return the number, source and row of the next changes."""
        query = "SELECT number, source, row FROM changes WHERE number > ? ORDER BY number LIMIT ?"
        return self.database.execute(query, (position.change, limit)).fetchall()

    def list_rows(self, position: Position, limit: int) -> list[int]:
        """Return the next rows of the table that is being copied."""
        query = f"SELECT rowid FROM {SOURCES[position.source]} WHERE rowid > ? ORDER BY rowid LIMIT ?"
        return [row for (row,) in self.database.execute(query, (position.row, limit))]

    def find_oldest(self, position: Position) -> int | None:
        """Return when the next change was noted."""
        query = "SELECT noted_at FROM changes WHERE number > ? ORDER BY number LIMIT 1"
        return next((int(time) for (time,) in self.database.execute(query, (position.change,))), None)

    def count_pending(self, position: Position) -> int:
        """Return how many changes are still to be sent."""
        query = "SELECT count(*) FROM changes WHERE number > ?"
        return int(self.database.execute(query, (position.change,)).fetchone()[0])

    def count_lost(self, export_id: str) -> int:
        """Return how many instances the view has deleted before their end was sent."""
        query = "SELECT lost_count FROM export_positions WHERE id = ?"
        return int(self.database.execute(query, (export_id,)).fetchone()[0])

    def _begin_again(self, mark: str) -> None:
        """The tables have changed without the journal, so each export must copy them."""
        self.database.execute("DELETE FROM changes")
        self.database.execute("DELETE FROM changes_mark")
        self.database.execute(f"INSERT INTO changes_mark VALUES ({mark})")
        self.database.execute("UPDATE export_positions SET source = 0, row = 0")


def _list_triggers(mark: str) -> list[tuple[str, str]]:
    triggers = [("INSERT ON partitions", f"UPDATE changes_mark SET mark = {mark};")]
    for source, table in enumerate(SOURCES):
        triggers += [
            (f"INSERT ON {table}", _NOTE.format(source=source, is_new=1)),
            (f"UPDATE ON {table}", _NOTE.format(source=source, is_new=0)),
            (f"DELETE ON {table}", (_COUNT_LOSS if table == "instances" else "") + _FORGET.format(source=source)),
        ]
    return triggers
