"""Queries work with keys. This reads former ids as keys, and shows the keys of imported things as their former ids."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.former_ids import may_be_former_id
from flowplane_engine.protocol.camunda7.names import FORMER_IDS_PATH, read_id
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.history.former_ids import find_former_key
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import ValueKind

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.queries.searches.resource import ResultMember

_FIND: Final = "SELECT key, instance IS NULL, id FROM former_ids WHERE key IN (SELECT it.value FROM json_each(?) it)"

route = Router[ViewRequest](FIRST_APPLICATIONS, dialect=Dialect.CAMUNDA7, is_internal=True, spread=Spread.BY_KEY)


def look_up_id(database: sqlite3.Connection, given: object) -> int:
    """Return the key for an id, which may be a former one."""
    if may_be_former_id(str(given)) and (key := find_former_key(database, str(given))):
        return key
    return read_id(given)


def _write_id(value: object) -> str:
    """`show_former_ids` recognizes the members that are ids by this function."""
    return str(value)


ID: Final = ValueKind(read_id, _write_id, look_up_id)


def show_former_ids(database: sqlite3.Connection, members: Mapping[str, ResultMember], items: list[Json]) -> None:
    """Replace the ids in items."""
    if not database.execute("SELECT 1 FROM former_ids LIMIT 1").fetchone():
        return
    names = [name for name, member in members.items() if member.write is _write_id]
    keys = {text: read_id(text) for text in {item.get(name) for item in items for name in names} if text}
    found = {(key, is_model): text for key, is_model, text in database.execute(_FIND, (to_json([*keys.values()]),))}
    for item in items:
        for name in names:
            if text := item.get(name):
                # A deployment can have the key of a definition, but its id has no colon.
                item[name] = found.get((keys[text], ":" in text), text)


@route("POST", FORMER_IDS_PATH, may_scan=True)
def _find_keys(request: ViewRequest) -> dict[str, int]:
    """Return the keys for those of the body's former ids that this cell has."""
    keys = {text: find_former_key(request.database, text) for text in request.read_body(dict[str, list[str]])["ids"]}
    return {text: key for text, key in keys.items() if key}
