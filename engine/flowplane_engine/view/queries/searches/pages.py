"""Answers a search with a page, and a get with one result.

A page is found by its order and keys alone, which an index often has. Only its own rows are then read in full.
"""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.protocol.cells import RowWindow
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.searches.pages import (
    MAX_ROWS,
    WRONG_CURSOR,
    PageOption,
    SortOption,
    read_cursor,
    read_page,
    read_sort,
    write_page,
)
from flowplane_engine.view.history.tables.list_indexes import write_limit
from flowplane_engine.view.queries.request import not_found
from flowplane_engine.view.queries.searches.operators import Bindings, all_of
from flowplane_engine.view.queries.searches.windows import (
    OrderedRow,
    PagePart,
    choose_window,
    list_positions,
    merge_rows,
)

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator, Mapping, Sequence

    from flowplane_engine.view.queries.request import ViewRequest
    from flowplane_engine.view.queries.searches.resource import Searchable

_MAX_PAGE_BYTES: Final = 16 * 1024 * 1024
_TOO_LARGE: Final = f"The page would have more than {_MAX_PAGE_BYTES >> 20} MB. Ask for fewer items with limit."


class SearchQuery(msgspec.Struct):
    """The body of a search. The node has refused other members (`node.rest.forwarding`)."""

    filter: dict[str, Any] | None = None
    sort: list[SortOption] | None = None
    page: PageOption | None = None


class _Term(NamedTuple):
    sql: str
    descends: bool
    is_required: bool
    if_missing: str = ""


class _Order:
    """The order in which rows are read. Clients see missing values last, whether a member ascends or descends."""

    def __init__(self, resource: Searchable, sort: Sequence[SortOption], *, is_backward: bool) -> None:
        terms: dict[str, _Term] = {}
        descends = False
        sortable = [name for name, member in resource.members.items() if member.filter]
        for name, descends in read_sort(sort or map(SortOption, resource.order), sortable):
            member = resource.members[name]
            sql = member.order or member.sql
            terms.setdefault(sql, _Term(sql, descends, member.is_required or sql in resource.key, member.if_missing))
        for sql in resource.key:
            terms.setdefault(sql, _Term(sql, descends and not resource.ties_ascend, is_required=True))
        self._key_places = [list(terms).index(sql) for sql in resource.key]
        self.columns = ", ".join(terms)
        self._terms = [term._replace(descends=term.descends != is_backward) for term in terms.values()]
        self.descends = [term.descends for term in self._terms]
        self._is_backward = is_backward
        # A cursor begins with a checksum of its order, unless a node must be able to read the cursor too.
        self._signature: list[int] = []
        if not resource.shares_cursors:
            shape = (resource.noun, [option.field for option in sort], [term.descends for term in terms.values()])
            self._signature.append(zlib.crc32(msgspec.json.encode(shape)))

    def write(self, *, is_part: bool = False) -> str:
        """Return what follows ORDER BY, for all rows or for one of `list_parts`."""
        nulls = " NULLS LAST"
        if self._is_backward:
            nulls = " NULLS FIRST"
        clauses = []
        for number, term in enumerate(self._terms, 1):
            clause = f"{number} {'DESC' if term.descends else 'ASC'}"
            has_nulls_apart = is_part and number == 1 and term.if_missing
            if not term.is_required and not has_nulls_apart:
                clause += nulls
            clauses.append(clause)
        return ", ".join(clauses)

    def key_of(self, row: Sequence[Any]) -> list[Any]:
        """Return the values by which the row can be read in full."""
        return [row[place] for place in self._key_places]

    def position_of(self, row: Sequence[Any]) -> list[Any]:
        """Return what the row's cursor holds."""
        if self._signature:
            return [*self._signature, *row]
        # A node's rows have their keys as strings.
        position = list(row)
        for place in self._key_places:
            position[place] = str(row[place])
        return position

    def list_parts(self, cursor: str | None, values: Bindings) -> list[str]:
        """Return conditions that divide the rows after a cursor's, so that an index can give each part's order."""
        first = self._terms[0]
        start = "1"
        beyond = "1"
        if cursor:
            start, beyond = self._follow(cursor, values)
        if first.if_missing:
            return [f"{first.sql} NOT NULL AND {start} AND {beyond}", f"{first.if_missing} AND {beyond}"]
        if first.is_required:
            return [f"{start} AND {beyond}"]
        return [beyond]

    def _follow(self, cursor: str, values: Bindings) -> tuple[str, str]:
        """Return the bound of the first term where it has a value, and the exact condition."""
        signature_length = len(self._signature)
        position = read_cursor(cursor, signature_length + len(self._terms))
        if position[:signature_length] != self._signature:
            raise Refused(WRONG_CURSOR)
        branches: list[str] = []
        start = str(int(self._is_backward))
        for (sql, descends, *_), value in zip(self._terms, position[signature_length:], strict=True):
            bound = values.add(value)
            operator = "<" if descends else ">"
            if not branches and value is not None:
                start = f"{sql} {operator}= {bound}"
            with_null = int(self._is_backward == (value is None))
            branches.append(f"WHEN ({sql}) IS NOT {bound} THEN coalesce(({sql}) {operator} {bound}, {with_null})")
        return start, f"CASE {' '.join(branches)} END"


def read_query(request: ViewRequest) -> SearchQuery:
    """Return the body of a search. Raises `Refused`."""
    if request.body.strip():
        return request.read_body(SearchQuery)
    return SearchQuery()


def search(resource: Searchable, request: ViewRequest, scope: str = "1", **bound: Any) -> object:
    """Return the page that a request asks for, or this cell's part of it. Raises `Refused`.

    `scope` is a further condition, with these values.
    """
    query = read_query(request)
    values = Bindings(bound, request.database)
    database = request.database
    offset, limit, cursor, is_backward = read_page(query.page or PageOption())
    order = _Order(resource, query.sort or (), is_backward=is_backward)
    where = all_of([scope, resource.compile_filter(query.filter or {}, values)])
    window = RowWindow(offset, limit)
    if request.is_part:
        window = choose_window(request, offset, limit)
    conditions = [f"{part} AND {where}" for part in order.list_parts(cursor, values)]
    found = database.execute(_select_window(resource, order, conditions, window), values).fetchall()
    total = len(found)
    max_total = MAX_ROWS
    if resource.counts_all or resource.total:
        max_total = 2**62
    if resource.total is not None:
        total = resource.total
    elif cursor or window.skip or total == window.count:
        counting = f"SELECT count(*) FROM ({_select(resource, '1', where)} LIMIT {max_total + 1})"
        (total,) = database.execute(counting, values).fetchone()
    if window.stride:
        rows = list_positions(found, window)
    else:
        items = _read_items(resource, database, [order.key_of(row) for row in found], bound)
        rows = [OrderedRow(row, item, order.position_of(row)) for row, item in zip(found, items, strict=True)]
    part = PagePart(request.view.cells.own, window, rows, offset, limit, order.descends, is_backward, total, max_total)
    if request.is_part:
        return part
    return _describe_page(rows, [part])


async def _merge_search(request: ViewRequest, parts: list[PagePart]) -> object:
    rows = await merge_rows(request, parts)
    if sum(len(row.item) for row in rows) > _MAX_PAGE_BYTES:
        raise Refused(_TOO_LARGE)
    return _describe_page(rows, parts)


# The options of a route whose handler calls `search` for things of which each cell has its own.
IN_ALL_CELLS: Final = {"merge": _merge_search, "part_type": PagePart}


def _describe_page(rows: list[OrderedRow], parts: list[PagePart]) -> object:
    if parts[0].is_backward:
        rows = rows[::-1]
    total = sum(part.total for part in parts)
    max_total = max(part.max_total for part in parts)
    cursors = [row.cursor for row in rows[:1] + rows[-1:]]
    return write_page([row.item for row in rows], cursors, min(total, max_total), has_more=total > max_total)


def _select_window(resource: Searchable, order: _Order, conditions: list[str], window: RowWindow) -> str:
    candidates = " UNION ALL ".join(
        f"SELECT * FROM (SELECT {order.columns} FROM {source} WHERE {condition} "
        f"ORDER BY {order.write(is_part=True)} {write_limit(window.skip + window.count)})"
        for condition in conditions
        for source in resource.sources
    )
    return f"{candidates} ORDER BY {order.write()} LIMIT {window.count} OFFSET {window.skip}"


def get(resource: Searchable, request: ViewRequest) -> dict[str, Any]:
    """Return the result whose key is in the request's path. Raises `Refused`."""
    values = Bindings()
    where = resource.compile_filter({next(iter(resource.members)): request.name}, values)
    row = request.database.execute(f"{_select_members(resource, where)} LIMIT 1", values).fetchone()
    if row is None:
        raise not_found(f"No {resource.noun} has the key {request.name[:100]}, or its history is no longer kept.")
    return resource.describe(row)


def _select(resource: Searchable, columns: str, where: str) -> str:
    return " UNION ALL ".join(f"SELECT {columns} FROM {source} WHERE {where}" for source in resource.sources)


def _select_members(resource: Searchable, where: str) -> str:
    return _select(resource, ", ".join(member.sql for member in resource.members.values()), where)


def _read_items(
    resource: Searchable, database: sqlite3.Connection, keys: list[list[Any]], bound: Mapping[str, Any]
) -> Iterator[msgspec.Raw]:
    query = _select_members(resource, all_of(f"{sql} = :k{place}" for place, sql in enumerate(resource.key)))
    size = 0
    for key in keys:
        key_values = {f"k{place}": value for place, value in enumerate(key)}
        row = database.execute(query, {**bound, **key_values}).fetchone()
        item = msgspec.json.encode(resource.describe(row))
        size += len(item)
        if size > _MAX_PAGE_BYTES:
            raise Refused(_TOO_LARGE)
        yield msgspec.Raw(item)
