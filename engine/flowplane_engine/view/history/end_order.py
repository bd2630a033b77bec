"""Remembers where each element's end is in the log's order, which its time cannot tell within a millisecond."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.database import key_range

if TYPE_CHECKING:
    import sqlite3

_LAST_KEY: Final = "SELECT coalesce(max(key), 0) FROM {table} WHERE key BETWEEN ? AND ?"


class EndOrder:
    """Follows one partition, whose keys rise with each start of an element and each incident."""

    def __init__(self, database: sqlite3.Connection, partition: int) -> None:
        queries = (_LAST_KEY.format(table=table) for table in ("elements", "incidents"))
        self.last_key: int = max(database.execute(query, key_range(partition)).fetchone()[0] for query in queries)
        self._ends = 0

    def note_start(self, key: int) -> None:
        """Note an element or an incident."""
        if key > self.last_key:
            self.last_key = key
            self._ends = 0

    def place_end(self, key: int) -> tuple[int, int]:
        """Return how far the last key is from this element's, and how many have ended since that was given."""
        self._ends += 1
        return self.last_key - key, self._ends
