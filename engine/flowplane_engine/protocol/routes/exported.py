"""The view's routes as data, for the node. Importing the view's code instead would cost every node its memory.

`make contract` writes the file.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.routes.declaration import Declaration, Route

if TYPE_CHECKING:
    from collections.abc import Iterable

VIEW_ROUTES_FILE: Final = Path(__file__).with_name("view_routes.json")


def read_view_routes() -> list[Declaration]:
    """Return the routes that the view serves to clients, in all dialects."""
    return [route for route in read_all_view_routes() if not route.is_internal]


def read_all_view_routes() -> list[Declaration]:
    """Return the view's routes, also the internal ones."""
    return msgspec.json.decode(VIEW_ROUTES_FILE.read_bytes(), type=list[Declaration])


def encode_routes(routes: Iterable[Route[Any]]) -> str:
    """Return the file's content, with one route on each line."""
    lines = []
    for route in routes:
        facts = {name: getattr(route, name) for name in Declaration.__struct_fields__}
        lines.append(msgspec.json.encode(Declaration(**facts)).decode())
    return "[\n" + ",\n".join(lines) + "\n]\n"
