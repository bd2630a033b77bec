"""Gives the search for stalls what only other cells know, such as how long a step usually takes there.

A search never waits for another cell. It notes which queries it has read, and gets the other cells' last rows.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeAlias

import msgspec

from flowplane_engine.support.times import SECOND
from flowplane_engine.view.history.tables.readers import in_this_thread

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.node_client.cells import CellViews

ROWS_PATH: Final = "/shared-rows"
# The name of a query, and its values.
RowRequest: TypeAlias = tuple[str, tuple[str | int, ...]]

# The rows of this many queries fit into one answer.
_QUERIES_AT_ONCE: Final = 20
# A page may be waiting.
_SECONDS: Final = 3.0
_UNREAD_MS: Final = 30 * SECOND
_SQL_BY_NAME: Final[dict[str, str]] = {}
_decode_rows = msgspec.json.Decoder(list[tuple[Any, ...]]).decode


class SharedQuery(NamedTuple):
    """A query that every cell runs for the others. Neither its values nor its rows may use one file's own numbering.

    Attributes:
        kept_ms: how long its rows are used before they are fetched again.
        quotes_data: its rows have something that an erasure can remove.
    """

    name: str
    kept_ms: int
    quotes_data: bool


def share_query(name: str, sql: str, *, kept_ms: int = 0, quotes_data: bool = False) -> SharedQuery:
    """Declare a query. Cells may run different releases, so one with other values or columns needs a new name."""
    _SQL_BY_NAME[name] = sql
    return SharedQuery(name, kept_ms, quotes_data)


@dataclass(slots=True)
class _Fetched:
    query: SharedQuery
    values: tuple[str | int, ...] = ()
    asked_at: int | None = None
    is_read: bool = True
    # By cell. As JSON, they take a fraction of the memory.
    rows: dict[int, bytes] = field(default_factory=dict)


class SharedRows:
    """The rows of shared queries in all cells. With one cell, it only reads the view's file."""

    def __init__(self, database: sqlite3.Connection, cells: CellViews | None = None) -> None:
        self._database = database
        self.forget_count = 0
        self._cells = cells
        # A scan may add to this, so the view's thread iterates over copies.
        self._fetched: dict[tuple[object, ...], _Fetched] = {}
        self._silent_cells: set[int] = set()

    @property
    def database(self) -> sqlite3.Connection:
        """The view's file, also during a scan."""
        return in_this_thread(self._database)

    @property
    def has_other_cells(self) -> bool:
        """Whether the view's file may lack rows."""
        return self._cells is not None and self._cells.are_several

    @property
    def is_first_cell(self) -> bool:
        """Whether this cell finds the stalls that hold no instance of any one cell."""
        return self._cells is None or self._cells.is_first

    def read(self, query: SharedQuery, *subject: str | int, times: tuple[int, ...] = ()) -> list[Any]:
        """Return the rows of all cells, the own ones first. `times` are the last values, and change at each search."""
        own = self.database.execute(_SQL_BY_NAME[query.name], (*subject, *times)).fetchall()
        return own + self.read_others(query, *subject, times=times)

    def read_others(self, query: SharedQuery, *subject: str | int, times: tuple[int, ...] = ()) -> list[Any]:
        """Return the rows that the other cells have last given."""
        if not self.has_other_cells:
            return []
        fetched = self._fetched.setdefault((query, *subject), _Fetched(query))
        fetched.values = (*subject, *times)
        fetched.is_read = True
        return [row for _, content in sorted(fetched.rows.items()) for row in _decode_rows(content)]

    def is_pending(self, query: SharedQuery, *subject: str | int) -> bool:
        """Return whether the other cells have not been asked yet for what was just read."""
        return self.has_other_cells and self._fetched.get((query, *subject), _Fetched(query)).asked_at is None

    def answer(self, requests: list[RowRequest]) -> list[list[Any]]:
        """Return this cell's rows for another cell."""
        return [
            self.database.execute(_SQL_BY_NAME[name], values).fetchall() if name in _SQL_BY_NAME else []
            for name, values in requests
        ]

    def forget_data(self) -> None:
        """Drop the rows that may quote erased data."""
        self.forget_count += 1
        self._fetched = {key: it for key, it in self._fetched.copy().items() if not it.query.quotes_data}

    async def fetch_pending(self, now: int) -> bool:
        """Fetch the queries that were read for the first time, and return whether there were any."""
        pending = [it for it in self._fetched.copy().values() if it.asked_at is None]
        await self._fetch(pending, now)
        return bool(pending)

    async def renew(self, now: int) -> None:
        """Fetch the queries again that searches still read, and drop the others."""
        due = []
        for key, fetched in self._fetched.copy().items():
            age = abs(now - (fetched.asked_at or 0))
            if fetched.is_read and age >= fetched.query.kept_ms:
                due.append(fetched)
            elif age > 2 * fetched.query.kept_ms + _UNREAD_MS:
                del self._fetched[key]
        self._silent_cells = set()
        await self._fetch(due, now)

    async def _fetch(self, wanted: list[_Fetched], now: int) -> None:
        """A cell that does not answer keeps its last rows, and is not asked again before the next renewal."""
        for start in range(0, len(wanted), _QUERIES_AT_ONCE):
            assert self._cells is not None
            some = wanted[start : start + _QUERIES_AT_ONCE]
            cells = [cell for cell in self._cells.others if cell not in self._silent_cells]
            requests = [(it.query.name, it.values) for it in some]
            answers = await self._cells.collect(cells, f"POST {ROWS_PATH}", requests, list[msgspec.Raw], _SECONDS)
            self._silent_cells.update(cells - answers.keys())
            for index, fetched in enumerate(some):
                fetched.rows |= {cell: bytes(rows[index]) for cell, rows in answers.items()}
                fetched.asked_at = now
                fetched.is_read = False
