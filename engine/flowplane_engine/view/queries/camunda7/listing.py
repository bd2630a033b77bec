"""Declares a list, and answers its three kinds of route: the list itself, its count, and one item."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.protocol.camunda7.names import TIME_ZONE
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_CAMUNDA7, Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.searches.filters import compile_group
from flowplane_engine.protocol.searches.pages import MAX_ROWS
from flowplane_engine.view.history.deployments import read_tenant, read_time_zone
from flowplane_engine.view.history.tables.list_indexes import write_limit
from flowplane_engine.view.queries.camunda7.empty_values import is_ignored_member, is_ignored_parameter
from flowplane_engine.view.queries.camunda7.filters import equal, read_flag
from flowplane_engine.view.queries.camunda7.ids import show_former_ids
from flowplane_engine.view.queries.camunda7.tenants import take_tenant_filters
from flowplane_engine.view.queries.merges import add_up
from flowplane_engine.view.queries.request import ViewRequest, not_found
from flowplane_engine.view.queries.searches.operators import Bindings, FieldFilter, all_of
from flowplane_engine.view.queries.searches.resource import ResultMember
from flowplane_engine.view.queries.searches.windows import (
    OrderedRow,
    PagePart,
    choose_window,
    list_positions,
    merge_rows,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence, Sized

    from flowplane_engine.protocol.types import Json

_MAX_BYTES: Final = 16 * 1024 * 1024
_MAX_ORDERS: Final = 10


@dataclass(frozen=True)
class Listing:
    """A kind of thing that clients list.

    Attributes:
        noun: for errors, as in "process instance".
        source, where: what follows FROM, and what holds for every row.
        order: columns that break the ties in every order, with commas between them.
        constants: the members that are the same for all items.
        sorts: the member for each value of `sortBy`.
        options: query parameters that are no filters, which `finish` reads.
        prepare: changes a client's filters where one depends on another.
        narrow: returns a listing with the same items that reads fewer rows for these filters, which it may change.
        further_sources: have the aliases and columns of `source`, and the rows that it lacks. `order` is their key.
        source_of_few: replaces `source` if a filter has found only a few rows.
        ties_follow: after a descending order by the first column of `order`, the others descend too.
        indexed_times: columns whose order the indexes give only without ties, such as for each state.
        parts: if `source` is a union, those of its parts that have such an index.
        finish: adds to the items what SQL cannot give.
        in_later_cells: excludes the rows that every cell has, which the first one lists. None excludes all rows.
        path: of its routes, which `add_lists` fills in.
    """

    noun: str
    source: str
    where: str
    order: str
    members: Mapping[str, ResultMember]
    constants: Mapping[str, object]
    filters: Mapping[str, FieldFilter]
    sorts: Mapping[str, str] = field(default_factory=dict)
    options: tuple[str, ...] = ()
    prepare: Callable[[Json], None] = lambda _: None
    narrow: Callable[[Listing, Json], Listing] = lambda listing, _: listing
    further_sources: tuple[str, ...] = ()
    source_of_few: str = ""
    ties_follow: bool = False
    indexed_times: tuple[str, ...] = ()
    parts: tuple[str, ...] = ()
    finish: Callable[[ViewRequest, list[Json]], None] = lambda *_: None
    in_later_cells: str | None = "1"
    path: str = ""


class _ListQuery(NamedTuple):
    """What a request asks for. `sql` follows WHERE, and `terms` has each expression of ORDER BY with its direction."""

    listing: Listing
    sql: str
    values: Bindings
    order: list[tuple[str, str]]
    offset: int
    limit: int
    terms: Sequence[tuple[str, str]] = ()

    def select(self, columns: Sequence[str], limit: int, offset: int) -> str:
        """Return the statement for some rows in their order. They may have further columns after the given ones."""
        page = f"{write_limit(limit)} OFFSET {offset}"
        if not self.terms:
            return f"{' UNION ALL '.join(_select_each(self.listing, columns, self.sql))} {page}"
        if not self.listing.further_sources:
            (statement,) = _select_each(self.listing, columns, self.sql)
            return f"{statement} ORDER BY {', '.join(map(' '.join, self.terms))} {page}"
        # Each source finds its first rows by itself, as an index allows. Only the page's own rows are read in full.
        key = self.listing.order.split(", ")
        terms = [sql for sql, _ in self.terms]
        names = [f"key{number}" for number in range(len(key))]
        candidates = " UNION ALL ".join(
            f"SELECT * FROM ({it} {self._order_after(key)} {write_limit(offset + limit)})"
            for it in _select_each(self.listing, [*map("{} AS {}".format, key, names, strict=False), *terms], self.sql)
        )
        keys = f"SELECT {', '.join(names)} FROM ({candidates} {self._order_after(key)} {page})"
        rows = _select_each(self.listing, [*columns, *terms], f"({self.listing.order}) IN (SELECT * FROM page)")
        return f"WITH page AS ({keys}) {' UNION ALL '.join(rows)} {self._order_after(columns)}"

    def _order_after(self, columns: Sequence[str]) -> str:
        """Return ORDER BY for a union, which can be sorted only by its own columns. The terms follow these."""
        places = enumerate(self.terms, len(columns) + 1)
        return f"ORDER BY {', '.join(f'{number} {direction}' for number, (_, direction) in places)}"


def _select_each(listing: Listing, columns: Sequence[str], where: str) -> list[str]:
    sources = listing.source, *listing.further_sources
    return [f"SELECT {', '.join(columns)} FROM {source} WHERE {where}" for source in sources]


def make_router(
    *further_scopes: Scope, spread: Spread = Spread.BY_KEY, since: Since = FIRST_CAMUNDA7, **options: Any
) -> Router[ViewRequest]:
    """Return a router for routes that a token may use if it reads instances, or has one of these scopes."""
    return Router(
        since,
        dialect=Dialect.CAMUNDA7,
        scopes=(Scope.READ_INSTANCES, *further_scopes),
        spread=spread,
        may_scan=True,
        **options,
    )


def add_lists(route: Router[ViewRequest], path: str, listing: Listing, *methods: str) -> None:
    """Declare a list and its count. A GET has its filters in the query, and a POST in the body."""
    listing = replace(listing, path=path)
    of_list: dict[str, Any] = {}
    of_count: dict[str, Any] = {}
    if listing.in_later_cells is not None:
        of_list = {"part": partial(_list_part, listing), "part_type": PagePart, "merge": _merge_items}
        of_count = {"merge": add_up}
    for method in methods:
        route.add(method, path, partial(list_items, listing), **of_list)
        route.add(method, f"{path}/count", partial(_count_items, listing), **of_count)


def list_items(listing: Listing, request: ViewRequest) -> list[Json]:
    """Return the items that a request asks for. A list is never cut short silently. Raises `Refused`."""
    query = _read_list_query(listing, request)
    found = _read_items(query, request, query.limit, query.offset)
    _check_length(found)
    return [item for item, _ in found]


def _list_part(listing: Listing, request: ViewRequest) -> PagePart:
    query = _read_list_query(listing, request)
    window = choose_window(request, query.offset, query.limit)
    sorted_by = [sql for sql, _ in query.order]
    if window.stride:
        positions = request.database.execute(query.select(sorted_by, window.count, window.skip), query.values)
        rows = list_positions((row[: len(sorted_by)] for row in positions), window)
    else:
        found = _read_items(query, request, window.count, window.skip, sorted_by)
        rows = [OrderedRow(position, msgspec.Raw(msgspec.json.encode(item))) for item, position in found]
    descends = [direction.startswith("desc") for _, direction in query.order]
    return PagePart(request.view.cells.own, window, rows, query.offset, query.limit, descends)


async def _merge_items(request: ViewRequest, parts: list[PagePart]) -> list[msgspec.Raw]:
    rows = await merge_rows(request, parts)
    _check_length(rows)
    return [row.item for row in rows]


def _check_length(items: Sized) -> None:
    if len(items) > MAX_ROWS:
        raise Refused(f"More than {MAX_ROWS:,} items match. Read them in pages, with firstResult and maxResults.")


def check_size(size: int) -> None:
    """Raise `Refused` if a list with texts of this length is too large."""
    if size > _MAX_BYTES:
        raise Refused(f"The list would have more than {_MAX_BYTES >> 20} MB. Ask for fewer items with maxResults.")


def _read_list_query(listing: Listing, request: ViewRequest) -> _ListQuery:
    query = _read_query(listing, request)
    offset = _take_count(query, "firstResult", 0)
    limit = min(_take_count(query, "maxResults", MAX_ROWS + 1), MAX_ROWS + 1)
    listing = listing.narrow(listing, query)
    order = _take_order(listing, query)
    values = Bindings(database=request.database)
    where = _compile(listing, request, query, values)
    if values.has_few_rows and listing.source_of_few:
        listing = replace(listing, source=listing.source_of_few)
    # A repeated column decides nothing, and would keep SQLite from using an index.
    distinct: dict[str, str] = {}
    for sql, direction in order:
        distinct.setdefault(sql, direction)
    # The plus keeps SQLite from walking an index for the sake of its order.
    terms = [(f"{'+' * values.has_few_rows}{sql}", direction) for sql, direction in distinct.items()]
    unordered = _ListQuery(listing, where, values, order, offset, limit)
    if order[0][0] in listing.indexed_times and not values.has_few_rows:
        where += f" AND {_bound_page(request, unordered)}"
    return unordered._replace(sql=where, terms=terms)


def _bound_page(request: ViewRequest, query: _ListQuery) -> str:
    """Return a condition on the first term of the order that leaves out the rows after the page."""
    sql, direction = query.order[0]
    descends = direction.startswith("desc")
    end = query.offset + query.limit
    bounds: list[str] = []
    for source in query.listing.parts or (query.listing.source,):
        times = f"SELECT {sql} FROM {source} WHERE {all_of([query.sql, *bounds])} AND {sql} NOT NULL"
        statement = f"{times} ORDER BY 1 {'DESC' if descends else 'ASC'} LIMIT 1 OFFSET {end}"
        for (time,) in request.database.execute(statement, query.values).fetchall():
            bounds = [f"likelihood({sql} {'>=' if descends else '<='} {query.values.add(time)}, 0.001)"]
    return all_of(bounds)


def get_item(listing: Listing, request: ViewRequest, member: str = "id", condition: str = "1") -> Json:
    """Return the item whose member has the value in the request's path. Raises `Refused`."""
    for name in request.parameters.keys() - listing.options:
        raise Refused(f"There is no query parameter {name[:100]!r}.")
    values = Bindings(database=request.database)
    where = all_of([listing.where, condition, equal(listing.members[member])(request.name, values)])
    for item, _ in _read_items(_ListQuery(listing, where, values, [], 0, 1), request, 1, 0):
        return item
    raise not_found(f"No {listing.noun} has the {member} {request.name[:100]!r}.")


def read_option(given: object, name: str) -> bool:
    """Return an option that is true or false. Raises `Refused`."""
    try:
        return read_flag(given)
    except ValueError:
        raise Refused(f"{name} is true or false.") from None


def is_option_set(request: ViewRequest, name: str) -> bool:
    """Return whether a flag is true in the query or in the body. Raises `Refused`."""
    given = [*request.parameters.get(name, ()), request.read_body(dict[str, Any]).get(name)]
    flags = [read_option(it, name) for it in given if it is not None]
    return any(flags)


def _count_items(listing: Listing, request: ViewRequest) -> Json:
    query = _read_query(listing, request)
    listing = listing.narrow(listing, query)
    # Clients send the same query as for the list. An order or a page does not change the count.
    _take_order(listing, query)
    _take_count(query, "firstResult", 0)
    _take_count(query, "maxResults", 0)
    values = Bindings(database=request.database)
    where = _compile(listing, request, query, values)
    counts = (request.database.execute(it, values).fetchone()[0] for it in _select_each(listing, ["count(*)"], where))
    return {"count": sum(counts)}


def _read_query(listing: Listing, request: ViewRequest) -> Json:
    query = {}
    for name, given in request.read_body(dict[str, Any]).items():
        if not _is_unset(listing, name, given):
            query[name] = given
    for name, texts in request.parameters.items():
        if name in query:
            raise Refused(f"{name[:100]!r} is both in the query and in the body.")
        if name not in listing.options and not is_ignored_parameter(listing.path, name, texts):
            query[name] = texts[0] if len(texts) == 1 else texts
    listing.prepare(query)
    return query


def _is_unset(listing: Listing, name: str, given: object) -> bool:
    """Clients send the filters that their users have not set."""
    if name not in listing.filters:
        return given is None or given is False or given == []
    return is_ignored_member(listing.path, name, given)


def _take_count(query: Json, name: str, default: int) -> int:
    text = str(query.pop(name, default))
    if not text.isdecimal() or len(text) > len(str(2**31)):
        raise Refused(f"{name} is a whole number from 0 to {2**31 - 1}.")
    return int(text)


def _take_order(listing: Listing, query: Json) -> list[tuple[str, str]]:
    """Return each expression to sort by, with its direction."""
    orders = query.pop("sorting", [])
    if not isinstance(orders, list) or len(orders) > _MAX_ORDERS or not all(isinstance(it, dict) for it in orders):
        raise Refused(f"sorting is a list of up to {_MAX_ORDERS} objects with sortBy and sortOrder.")
    if "sortBy" in query or "sortOrder" in query:
        orders.append({name: query.pop(name, None) for name in ("sortBy", "sortOrder")})
    terms = []
    for order in orders:
        if order.get("sortBy") == "tenantId":
            continue
        name = listing.sorts.get(str(order.get("sortBy")))
        if name is None or order.get("sortOrder") not in ("asc", "desc"):
            raise Refused(f"An order needs the sortOrder asc or desc, and as its sortBy: {', '.join(listing.sorts)}.")
        member = listing.members[name]
        nulls = "" if member.is_required else " NULLS LAST"
        terms.append((member.order or member.sql, order["sortOrder"] + nulls))
    ties = listing.order.split(", ")
    direction = dict(terms).get(ties[0], "asc") if listing.ties_follow else "asc"
    return terms + [(column, direction) for column in ties]


def _compile(listing: Listing, request: ViewRequest, query: Json, values: Bindings) -> str:
    TIME_ZONE.set(read_time_zone(request.database))
    is_of_tenant = take_tenant_filters(query, read_tenant(request.database))
    conditions = [listing.where, *compile_group(query, listing.filters, values).values()]
    if not is_of_tenant:
        # A literal would make SQLite drop the other conditions, and then miss the index that a source names.
        conditions.append(values.add(0))
    if listing.in_later_cells and not request.view.cells.is_first:
        conditions.append(listing.in_later_cells)
    return all_of(conditions)


def _read_items(
    query: _ListQuery, request: ViewRequest, limit: int, offset: int, further: Sequence[str] = ()
) -> list[tuple[Json, Sequence[Any]]]:
    """Return each item with the values of the `further` expressions."""
    listing = query.listing
    columns = [*(member.sql for member in listing.members.values()), *further]
    found = []
    size = 0
    for selected in request.database.execute(query.select(columns, limit, offset), query.values):
        row = selected[: len(columns)]
        size += sum(len(value) for value in row if isinstance(value, str))
        check_size(size)
        item: Json = {**dict.fromkeys(listing.members), **listing.constants}
        for (name, member), value in zip(listing.members.items(), row, strict=False):
            if value is not None:
                item[name] = member.write(value)
        found.append((item, row[len(listing.members) :]))
    items = [item for item, _ in found]
    listing.finish(request, items)
    if items and "tenantId" in items[0] and (tenant_id := read_tenant(request.database)):
        for item in items:
            item["tenantId"] = tenant_id
    show_former_ids(request.database, listing.members, items)
    return found
