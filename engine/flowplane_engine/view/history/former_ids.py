"""Writes and reads the table `former_ids`, which has the ids that imported things had in Camunda 7."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records import events as e
from flowplane_engine.view.history.tables.database import key_range

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

_ADD: Final = "REPLACE INTO former_ids VALUES (?, ?, (SELECT instance FROM elements WHERE key = ?))"


def add_former_id(database: sqlite3.Connection, key: int, former_id: str, element: int = 0) -> None:
    """Store an id, if there is one. What was imported again takes it from its earlier copy in that partition."""
    if former_id:
        keys = key_range(partition_of_key(key))
        database.execute("DELETE FROM former_ids WHERE id = ? AND +key BETWEEN ? AND ?", (former_id, *keys))
        database.execute(_ADD, (key, former_id, element))


def find_former_key(database: sqlite3.Connection, former_id: str) -> int | None:
    """Return the key of what has this former id."""
    key: int | None = database.execute("SELECT max(key) FROM former_ids WHERE id = ?", (former_id,)).fetchone()[0]
    return key


def read_former_id(database: sqlite3.Connection, key: int) -> str | None:
    """Return the former id of what has this key."""
    former_id: str | None = database.execute("SELECT max(id) FROM former_ids WHERE key = ?", (key,)).fetchone()[0]
    return former_id


def find_appliers(database: sqlite3.Connection) -> dict[type[e.Event], Callable[[Any], None]]:
    """Return the functions that apply events."""

    def apply(event: e.FormerIdSet) -> None:
        add_former_id(database, event.job_key or event.key, event.former_id, event.key)

    return {e.FormerIdSet: apply}
