"""Reads the body of a search, and writes its page."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.filters import compile_filter
from flowplane_engine.node.gateway.search import Search, cut_page, position_of
from flowplane_engine.node.rest.bodies import Body
from flowplane_engine.protocol.searches.pages import (
    WRONG_CURSOR,
    PageOption,
    SortOption,
    read_cursor,
    read_page,
    read_sort,
    write_page,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.node.gateway.filters import Field
    from flowplane_engine.node.gateway.own_protocol import Matches
    from flowplane_engine.node.gateway.search import Columns
    from flowplane_engine.node.rest.request import RestRequest


class _SearchBody(Body):
    filter: dict[str, Any] = {}
    sort: list[SortOption] = []
    page: PageOption = msgspec.field(default_factory=PageOption)


def read_search(request: RestRequest, fields: Mapping[str, Field], columns: Columns) -> Search:
    """Return a valid search. Raises `Refused`."""
    body = request.read(_SearchBody)
    order: dict[str, bool] = {}
    for name, descends in read_sort(body.sort, columns.types):
        order.setdefault(name, descends)
    order.setdefault(columns.unique, False)
    filter_json = msgspec.json.encode(body.filter)
    compile_filter(filter_json, fields)
    page = read_page(body.page)
    search = Search(filter_json, list(order.items()), page.offset, page.limit, is_backward=page.is_backward)
    if page.cursor:
        search.cursor = read_cursor(page.cursor, len(order))
        for value, name in zip(search.cursor, order, strict=True):
            if not isinstance(value, columns.types[name] | None):
                raise invalid_argument(WRONG_CURSOR)
    return search


def describe_page(matches: Sequence[Matches], search: Search) -> dict[str, Any]:
    """Return the response to a search, from what the partitions have found."""
    rows = cut_page(chain.from_iterable(found.rows for found in matches), search)
    positions = [position_of(row, search) for row in rows[:1] + rows[-1:]]
    return write_page(rows, positions, sum(found.total for found in matches))
