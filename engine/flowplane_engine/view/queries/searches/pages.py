"""Answers a search with a page, and a get with one result.

A page is found by its order and keys alone, which an index often has. Only its own rows are then read in full.
"""

from __future__ import annotations

import base64
import zlib
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal, NamedTuple

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.queries.request import not_found
from flowplane_engine.view.queries.searches.operators import Bindings, all_of

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator, Mapping, Sequence

    from flowplane_engine.view.queries.request import ViewRequest
    from flowplane_engine.view.queries.searches.resource import Searchable

# How far rows are counted, and how far `from` and `limit` reach. A cursor goes further.
MAX_ROWS: Final = 10_000
_DEFAULT_LIMIT: Final = 100
_MAX_PAGE_BYTES: Final = 16 * 1024 * 1024
_Count = Annotated[int, msgspec.Meta(ge=0)]
_decode_cursor = msgspec.json.Decoder(list[str | Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)] | None]).decode


class _SortOption(msgspec.Struct, forbid_unknown_fields=True):
    field: str
    order: Literal["ASC", "DESC", "asc", "desc"] | None = None


class _PageOption(msgspec.Struct, forbid_unknown_fields=True):
    offset: _Count | None = msgspec.field(default=None, name="from")
    limit: _Count | None = None
    after: str | None = None
    before: str | None = None


class SearchQuery(msgspec.Struct):
    """The body of a search. The node has refused other members (`node.rest.reads`)."""

    filter: dict[str, Any] | None = None
    sort: list[_SortOption] | None = None
    page: _PageOption | None = None


class _Term(NamedTuple):
    sql: str
    descends: bool
    is_required: bool
    if_missing: str = ""


class _Order:
    """The order in which rows are read. Clients see missing values last, whether a member ascends or descends."""

    def __init__(self, resource: Searchable, sort: Sequence[_SortOption], *, is_backward: bool) -> None:
        terms: dict[str, _Term] = {}
        descends = False
        for option in sort or map(_SortOption, resource.order):
            if (member := resource.members.get(option.field)) is None or not member.filter:
                names = ", ".join(name for name, it in resource.members.items() if it.filter)
                raise Refused(f"Results cannot be sorted by {option.field[:100]!r}, only by: {names}.")
            sql, descends = member.order or member.sql, option.order in ("DESC", "desc")
            terms.setdefault(sql, _Term(sql, descends, member.is_required or sql in resource.key, member.if_missing))
        for sql in resource.key:
            terms.setdefault(sql, _Term(sql, descends and not resource.ties_ascend, is_required=True))
        self.key_places = [list(terms).index(sql) for sql in resource.key]
        self.columns = ", ".join(terms)
        self._terms = [it._replace(descends=it.descends != is_backward) for it in terms.values()]
        self._is_backward = is_backward
        shape = resource.noun, [it.field for it in sort], [it.descends for it in terms.values()]
        self._signature = [] if resource.shares_cursors else [zlib.crc32(msgspec.json.encode(shape))]

    def write(self, *, is_part: bool = False) -> str:
        nulls = " NULLS FIRST" if self._is_backward else " NULLS LAST"
        return ", ".join(
            f"{number} {'DESC' if it.descends else 'ASC'}"
            + ("" if it.is_required or (is_part and number == 1 and it.if_missing) else nulls)
            for number, it in enumerate(self._terms, 1)
        )

    def write_cursor(self, row: Sequence[Any]) -> str:
        if not self._signature:
            row = [str(it) if place in self.key_places else it for place, it in enumerate(row)]
        return base64.b64encode(msgspec.json.encode([*self._signature, *row])).decode()

    def list_parts(self, cursor: str | None, values: Bindings) -> list[str]:
        """Return conditions that divide the rows after a cursor's, so that an index can give each part's order."""
        first = self._terms[0]
        start, beyond = self._follow(cursor, values) if cursor else ("1", "1")
        if first.if_missing:
            return [f"{first.sql} NOT NULL AND {start} AND {beyond}", f"{first.if_missing} AND {beyond}"]
        return [f"{start} AND {beyond}" if first.is_required else beyond]

    def _follow(self, cursor: str, values: Bindings) -> tuple[str, str]:
        """Return the bound of the first term where it has a value, and the exact condition."""
        try:
            parts = _decode_cursor(base64.b64decode(cursor, validate=True))
        except (ValueError, msgspec.DecodeError):
            parts = []
        signature, position = parts[: len(self._signature)], parts[len(self._signature) :]
        if signature != self._signature or len(position) != len(self._terms):
            raise Refused("The page's cursor is not from a search with the same sort order.")
        branches: list[str] = []
        start = "1"
        for (sql, descends, *_), value in zip(self._terms, position, strict=True):
            bound, operator = values.add(value), "<" if descends else ">"
            if not branches:
                start = str(int(self._is_backward)) if value is None else f"{sql} {operator}= {bound}"
            with_null = int(self._is_backward == (value is None))
            branches.append(f"WHEN ({sql}) IS NOT {bound} THEN coalesce(({sql}) {operator} {bound}, {with_null})")
        return start, f"CASE {' '.join(branches)} END"


def read_query(request: ViewRequest) -> SearchQuery:
    """Return the body of a search. Raises `Refused`."""
    return request.read_body(SearchQuery) if request.body.strip() else SearchQuery()


def search(resource: Searchable, request: ViewRequest, scope: str = "1", **bound: Any) -> dict[str, Any]:
    """Return the page that a request asks for. `scope` is a further condition, with these values. Raises `Refused`."""
    query, values, database = read_query(request), Bindings(bound), request.database
    page = query.page or _PageOption()
    offset, limit = page.offset or 0, _DEFAULT_LIMIT if page.limit is None else page.limit
    if offset + limit > MAX_ROWS:
        raise Refused(f"A page's from and limit can add up to {MAX_ROWS:,}. Use its endCursor to go further.")
    if page.after and page.before:
        raise Refused("A page is either after or before a cursor.")
    order = _Order(resource, query.sort or (), is_backward=bool(page.before))
    where = all_of([scope, resource.compile_filter(query.filter or {}, values)])
    cursor = page.after or page.before
    candidates = " UNION ALL ".join(
        f"SELECT * FROM (SELECT {order.columns} FROM {source} WHERE {part} AND {where} "
        f"ORDER BY {order.write(is_part=True)} LIMIT {offset + limit})"
        for part in order.list_parts(cursor, values)
        for source in resource.sources
    )
    rows = database.execute(f"{candidates} ORDER BY {order.write()} LIMIT {limit} OFFSET {offset}", values).fetchall()
    if page.before:
        rows.reverse()
    total, max_total = len(rows), 2**62 if resource.counts_all or resource.total else MAX_ROWS
    if resource.total is not None:
        total = resource.total
    elif cursor or offset or total == limit:
        counting = f"SELECT count(*) FROM ({_select(resource, '1', where)} LIMIT {max_total + 1})"
        (total,) = database.execute(counting, values).fetchone()
    return {
        "items": list(_read_items(resource, database, [[row[it] for it in order.key_places] for row in rows], bound)),
        "page": {
            "totalItems": min(total, max_total),
            "hasMoreTotalItems": total > max_total,
            "startCursor": order.write_cursor(rows[0]) if rows else None,
            "endCursor": order.write_cursor(rows[-1]) if rows else None,
        },
    }


def get(resource: Searchable, request: ViewRequest) -> dict[str, Any]:
    """Return the result whose key is in the request's path. Raises `Refused`."""
    values = Bindings()
    where = resource.compile_filter({next(iter(resource.members)): request.name}, values)
    if (row := request.database.execute(f"{_select_members(resource, where)} LIMIT 1", values).fetchone()) is None:
        raise not_found(f"No {resource.noun} has the key {request.name[:100]}, or its history is no longer kept.")
    return resource.describe(row)


def _select(resource: Searchable, columns: str, where: str) -> str:
    return " UNION ALL ".join(f"SELECT {columns} FROM {source} WHERE {where}" for source in resource.sources)


def _select_members(resource: Searchable, where: str) -> str:
    return _select(resource, ", ".join(it.sql for it in resource.members.values()), where)


def _read_items(
    resource: Searchable, database: sqlite3.Connection, keys: list[list[Any]], bound: Mapping[str, Any]
) -> Iterator[msgspec.Raw]:
    query = _select_members(resource, all_of(f"{sql} = :k{place}" for place, sql in enumerate(resource.key)))
    size = 0
    for key in keys:
        row = database.execute(query, {**bound, **{f"k{place}": it for place, it in enumerate(key)}}).fetchone()
        item = msgspec.json.encode(resource.describe(row))
        if (size := size + len(item)) > _MAX_PAGE_BYTES:
            raise Refused(f"The page would have more than {_MAX_PAGE_BYTES >> 20} MB. Ask for fewer items with limit.")
        yield msgspec.Raw(item)
