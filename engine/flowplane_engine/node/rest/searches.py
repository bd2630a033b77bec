"""Reads the body of a search, and writes its page."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any, Final, Literal

import msgspec

from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.filters import compile_filter
from flowplane_engine.node.gateway.search import MAX_ROWS, Search, cut_page, read_cursor, read_order, write_cursor
from flowplane_engine.node.rest.bodies import Body, Part

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.node.gateway.filters import Field
    from flowplane_engine.node.gateway.own_protocol import Matches
    from flowplane_engine.node.gateway.search import Columns
    from flowplane_engine.node.rest.request import RestRequest

_DEFAULT_LIMIT: Final = 100


class _SortOption(Part):
    field: str
    order: Literal["ASC", "DESC", "asc", "desc"] | None = None


class _PageOption(Part):
    offset: Annotated[int, msgspec.Meta(ge=0)] | None = msgspec.field(default=None, name="from")
    limit: Annotated[int, msgspec.Meta(ge=0)] | None = None
    after: str | None = None
    before: str | None = None


class _SearchBody(Body):
    filter: dict[str, Any] = {}
    sort: list[_SortOption] = []
    page: _PageOption = msgspec.field(default_factory=_PageOption)


def read_search(request: RestRequest, fields: Mapping[str, Field], columns: Columns) -> Search:
    """Return a valid search. Raises `Refused`."""
    body = request.read(_SearchBody)
    page, order = body.page, read_order([(it.field, it.order in ("DESC", "desc")) for it in body.sort], columns)
    limit = _DEFAULT_LIMIT if page.limit is None else page.limit
    search = Search(msgspec.json.encode(body.filter), order, page.offset or 0, limit)
    compile_filter(search.filter, fields)
    if search.offset + search.limit > MAX_ROWS:
        raise invalid_argument(f"A page's from and limit can add up to {MAX_ROWS:,}. Use its endCursor to go further.")
    if page.after and page.before:
        raise invalid_argument("A page is either after or before a cursor.")
    if cursor := page.after or page.before:
        search.cursor, search.is_backward = read_cursor(cursor, order, columns), not page.after
    return search


def describe_page(matches: Sequence[Matches], search: Search) -> dict[str, Any]:
    """Return the response to a search, from what the partitions have found."""
    rows = cut_page((row for found in matches for row in found.rows), search)
    page = {
        "totalItems": sum(found.total for found in matches),
        "hasMoreTotalItems": False,
        "startCursor": write_cursor(rows[0], search) if rows else None,
        "endCursor": write_cursor(rows[-1], search) if rows else None,
    }
    return {"items": rows, "page": page}
