"""Chooses the cell whose view gets a request."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qs

import msgspec

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.protocol.earlier_releases import read_method
from flowplane_engine.protocol.routes.declaration import Declaration, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.exported import read_all_view_routes
from flowplane_engine.protocol.routes.table import RouteTable

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import ClientRequest

# An id may have a name before its key, or a number after it. No key is shorter, because of its partition's bits.
_KEY: Final = re.compile("[1-9][0-9]{15,18}")
VARIABLE_PATH: Final = "/variables/{key}"
# Unlike other keys, that of a variable has its partition, counted from 0, above this many bits.
VARIABLE_PARTITION_SHIFT: Final = 58


class _InstanceFilter(msgspec.Struct, rename="camel"):
    process_instance_key: str | int | None = None


class _FilterBody(msgspec.Struct, rename="camel"):
    """Where a search below /v2 and a list below /engine-rest name one instance."""

    filter: _InstanceFilter = msgspec.field(default_factory=_InstanceFilter)
    process_instance_id: str | int | None = None


def find_only_cell(call: ClientRequest, cells: CellMap) -> int:
    """Return the cell of the one instance that a search is limited to, or 0. Such a search needs no other cell."""
    if not call.rest_route:
        return 0
    try:
        body = msgspec.json.decode(call.body or b"{}", type=_FilterBody)
    except msgspec.MsgspecError, UnicodeError, RecursionError:
        return 0
    in_query = ",".join(parse_qs(call.target.partition("?")[2]).get("processInstanceId", ()))
    key = str(body.filter.process_instance_key or body.process_instance_id or in_query)
    if not _KEY.fullmatch(key):
        return 0
    # The first cell has the items of batch operations for keys that no cell has issued.
    return msgspec.structs.replace(cells, own=cells.first).find_cell(int(key))


class CellChooser:
    """Follows the `spread` of the view's routes."""

    def __init__(self) -> None:
        routes = read_all_view_routes()
        self._table = RouteTable(Dialect.VIEW, routes)
        self._rest_routes = {f"{it.method} {it.path}": it for it in routes if it.dialect is not Dialect.VIEW}

    def choose(self, call: ClientRequest, cells: CellMap) -> int:
        """Return the cell whose view answers a request, or merges its parts. Raises `Refused`."""
        if call.cell:
            return call.cell
        if call.brings_events:
            return cells.first
        route, name = self._find_route(call)
        if route is None:
            return cells.nearest
        route.check_cells(len(cells.all))
        if route.spread in (Spread.FIRST_CELL, Spread.REFUSED):
            return cells.first
        if route.spread is Spread.ALL_CELLS:
            return find_only_cell(call, cells) or cells.nearest
        if route.path == VARIABLE_PATH:
            partition = (int(name) >> VARIABLE_PARTITION_SHIFT) + 1
            return cells.find_cell(partition << PARTITION_SHIFT)
        if route.spread is Spread.BY_KEY and (keys := _KEY.findall(name)):
            return cells.find_cell(int(keys[-1]))
        return cells.nearest

    def _find_route(self, call: ClientRequest) -> tuple[Declaration | None, str]:
        if call.rest_route:
            return self._rest_routes.get(call.rest_route), call.rest_name
        if found := self._table.find(read_method(call.method), call.path):
            return found.route, found.name
        return None, ""
