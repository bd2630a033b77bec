"""Reads rows as JSON objects."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence


# Where a row is in the model. It needs the tables `steps s` and `definitions d`.
PLACE: Final = "s.process_id, d.name AS process_name, d.version, s.element_id, s.name AS element_name"
JOIN_PLACE: Final = "CROSS JOIN steps s ON s.id = {step} CROSS JOIN definitions d ON d.key = s.definition"


def read_rows(database: sqlite3.Connection, query: str, values: Sequence[Any] | dict[str, Any] = ()) -> list[Any]:
    """Return a query's rows. A column's name tells its type: `*_at` is a time, `*key` a text, `is_*` true or false."""
    cursor = database.execute(query, values)
    names = [column[0] for column in cursor.description]
    return [{name: convert(name, value) for name, value in zip(names, row, strict=True)} for row in cursor]


def convert(name: str, value: Any) -> Any:
    """Return a column's value for JSON."""
    if value is None:
        return None
    # JavaScript's numbers cannot hold every key.
    if name.endswith("key"):
        return str(value)
    if name.endswith("_at"):
        return to_datetime(value)
    return bool(value) if name.startswith("is_") else value


def to_json(value: object) -> str:
    """Return JSON for a column, or for `json_each`."""
    return msgspec.json.encode(value).decode()
