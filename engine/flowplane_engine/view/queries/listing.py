"""Reads lists page by page."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, TypedDict, cast

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.types import Page, PageQuery
from flowplane_engine.support.times import to_ms
from flowplane_engine.view.history.tables.rows import read_rows

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence


# Counting further would take longer than finding the page.
MAX_TOTAL: Final = 1000
INVALID_CURSOR: Final = "The cursor is not valid. Use the next_cursor of the previous page."


class PageOrder(TypedDict):
    """What the merge of several cells' pages needs to know. `positions` has that of each item."""

    positions: list[tuple[int, int]]
    is_descending: bool
    limit: int


class ListedPage(dict[str, Any]):
    """A `Page` that knows its order, which clients do not get."""

    order: PageOrder


def convert_items(page: Page[Any], convert: Callable[[Any], Any]) -> None:
    """Replace each item in a page of `Listing.read`, and drop those that become None."""
    order = cast("ListedPage", page).order
    converted = zip(order["positions"], map(convert, page["items"]), strict=True)
    kept = {position: item for position, item in converted if item is not None}
    order["positions"] = list(kept)
    page["items"] = list(kept.values())


def _read_cursor(cursor: str, *, max_digits: int) -> tuple[int, int]:
    if (position := re.fullmatch(rf"(-?[0-9]{{1,{max_digits}}})_([0-9]{{1,18}})", cursor)) is None:
        raise Refused(INVALID_CURSOR)
    return int(position[1]), int(position[2])


@dataclass(slots=True)
class Listing:
    """The rows of one table that match some conditions, ordered by a number and then by a unique one.

    Attributes:
        variants: a row must match one of these. Each is searched alone, so that it can use an index for the order.
        may_overlap: several variants may find the same item.
    """

    table: str
    order: tuple[str, str]
    is_descending: bool = False
    conditions: list[str] = field(default_factory=list)
    values: list[Any] = field(default_factory=list)
    variants: Sequence[str] = ("1",)
    may_overlap: bool = False

    def require(self, condition: str, *values: Any) -> None:
        """Add a condition."""
        self.conditions.append(condition)
        self.values += values

    def filter(self, condition: str, value: object) -> None:
        """Add a condition if its value is given."""
        if value is not None and value != "":
            self.require(condition, to_ms(value) if isinstance(value, datetime) else value)

    def filter_any(self, expression: str, values: Sequence[str]) -> None:
        """Add the condition that an expression has one of these values, if any is given."""
        if distinct := sorted(set(values)):
            self.require(f"{expression} IN ({', '.join('?' * len(distinct))})", *distinct)

    def filter_time(self, column: str, after: datetime | None, before: datetime | None) -> None:
        """Add the conditions of a time range, which includes only its start."""
        self.filter(f"{column} >= ?", after)
        self.filter(f"{column} < ?", before)

    def filter_place(self, step: str, process_id: str, element_id: str) -> None:
        """Add the condition that a column is a step of this process or element, if any is given."""
        if process_id or element_id:
            steps = "SELECT id FROM steps WHERE ? IN ('', process_id) AND ? IN ('', element_id)"
            self.require(f"{step} IN ({steps})", process_id, element_id)

    def begin_with(self, database: sqlite3.Connection, keys: str, *values: Any) -> None:
        """Read only the rows whose keys a query selects, if they are few. The conditions must imply that query."""
        found = [key for (key,) in database.execute(f"{keys} LIMIT {MAX_TOTAL}", values)]
        if len(found) < MAX_TOTAL:
            self.table = f"{self.table.split()[0]} NOT INDEXED"
            self.require("key IN (SELECT value FROM json_each(?))", str(found))

    def find(self, database: sqlite3.Connection, page: PageQuery, limit: int) -> list[tuple[int, int]]:
        """Return the positions of the rows after a page's cursor. The second number of each is unique."""
        is_descending = self._descends(page)
        columns = ", ".join(self.order)
        after = "1"
        values = self.values
        if page.cursor:
            after = f"({columns}) {'<' if is_descending else '>'} (?, ?)"
            values = [*values, *_read_cursor(page.cursor, max_digits=18)]
        order = ", ".join(f"{column} {'DESC' if is_descending else 'ASC'}" for column in dict.fromkeys(self.order))
        queries = (
            f"SELECT {columns} {rows} AND {after} ORDER BY {order} LIMIT {limit}" for rows in self._list_sources()
        )
        return sorted({row for query in queries for row in database.execute(query, values)}, reverse=is_descending)[
            :limit
        ]

    def read(self, database: sqlite3.Connection, page: PageQuery, query: str) -> Page[Any]:
        """Return a page. `query` gives the item for the unique number of a row."""
        found = self.find(database, page, page.limit + 1)
        if len(found) <= page.limit and not page.cursor:
            total = len(found)
        else:
            total = self._count(database)
        return self._make_page(database, page, query, found, total)

    def read_ranked(
        self, database: sqlite3.Connection, page: PageQuery, query: str, ranks: dict[int, int]
    ) -> Page[Any]:
        """Like `read`, in an order that the caller has computed. Only the rows that have a rank are listed."""
        is_descending = self._descends(page)
        unique = self.order[1]
        keys = {
            key for rows in self._list_sources() for (key,) in database.execute(f"SELECT {unique} {rows}", self.values)
        }
        found = sorted(((ranks[key], key) for key in keys & ranks.keys()), reverse=is_descending)
        total = len(found)
        if page.cursor:
            last = _read_cursor(page.cursor, max_digits=200)
            found = [it for it in found if (it < last if is_descending else it > last)]
        return self._make_page(database, page, query, found[: page.limit + 1], total)

    def _make_page(
        self, database: sqlite3.Connection, page: PageQuery, query: str, found: list[tuple[int, int]], total: int
    ) -> Page[Any]:
        rows = [(it, item) for it in found[: page.limit] for item in read_rows(database, query, (it[1],))]
        listed = ListedPage(
            items=[item for _, item in rows],
            next_cursor="{}_{}".format(*found[-2]) if len(found) > page.limit else None,
            total=min(total, MAX_TOTAL),
            is_total_exact=total <= MAX_TOTAL,
        )
        listed.order = {"positions": [it for it, _ in rows], "is_descending": self._descends(page), "limit": page.limit}
        return cast("Page[Any]", listed)

    def _descends(self, page: PageQuery) -> bool:
        return self.is_descending if page.order is None else page.order == "desc"

    def _count(self, database: sqlite3.Connection) -> int:
        if self.may_overlap:
            found = " UNION ALL ".join(f"SELECT {self.order[1]} {rows}" for rows in self._list_sources())
            query = f"SELECT count(*) FROM (SELECT DISTINCT * FROM ({found}) LIMIT {MAX_TOTAL + 1})"
            return int(database.execute(query, self.values * len(self.variants)).fetchone()[0])
        total = 0
        for rows in self._list_sources():
            query = f"SELECT count(*) FROM (SELECT 1 {rows} LIMIT {MAX_TOTAL + 1 - total})"
            total += database.execute(query, self.values).fetchone()[0]
        return total

    def _list_sources(self) -> list[str]:
        return [f"FROM {self.table} WHERE {' AND '.join([it, *self.conditions])}" for it in self.variants]
