"""Finds the values that the log only names, because another variable has them already (ADR 57)."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.step_tables import SHORT_BYTES
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES, StoredValue

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.core.records.events import VariablesCopied
    from flowplane_engine.view.history.output_collections import OutputCollections
    from flowplane_engine.view.history.row_buffer import RowBuffer

_READ: Final = """
SELECT v.name, v.size, v.value FROM json_each(?) wanted
CROSS JOIN variables v ON v.instance = ? AND v.scope = ? AND v.name = wanted.value"""


class CopiedValues:
    """Reads variables as they are at the present event, from the buffer or else from the tables."""

    def __init__(
        self,
        database: sqlite3.Connection,
        buffer: RowBuffer,
        collections: OutputCollections,
        locate: Callable[[int], tuple[int | None, int]],
    ) -> None:
        self._execute = database.execute
        self._buffer = buffer
        self._collections = collections
        self._locate = locate

    def read(self, event: VariablesCopied) -> dict[str, StoredValue]:
        """Return an event's variables in their order.

        A copy has what the history has of its original: perhaps only the start of a large value, and nothing of an
        output collection that began before release 1.8.0.
        """
        found = {}
        wanted: dict[int, dict[str, str]] = defaultdict(dict)
        for name, value in event.values.items():
            if isinstance(value, bytes):
                found[name] = StoredValue.from_json(msgspec.Raw(value))
            elif isinstance(value, int):
                wanted[event.key - value][name] = name
            else:
                wanted[event.key - value[0]][name] = value[1]
        for scope, names in wanted.items():
            values = self._read_scope(scope, set(names.values()))
            found |= {name: values[original] for name, original in names.items() if original in values}
        return {name: found[name] for name in event.values if name in found}

    def _read_scope(self, scope: int, names: set[str]) -> dict[str, StoredValue]:
        instance, step = self._locate(scope)
        rows = self._buffer.find_variables(scope)
        if missing := names - rows.keys():
            for name, size, stored in self._execute(_READ, (to_json(list(missing)), instance, scope)):
                rows[name] = size, stored
        values = self._collections.read(scope, step, names)
        for name in (names & rows.keys()) - values.keys():
            size, stored = rows[name]
            if size <= SHORT_BYTES:
                values[name] = StoredValue(size, stored)
            else:
                values[name] = StoredValue(size, self._buffer.shared.read(stored), self._read_whole(scope, name, size))
        return values

    def _read_whole(self, scope: int, name: str, size: int) -> str | None:
        if size <= MAX_VALUE_BYTES:
            return None
        if (scope, name) in self._buffer.large_values:
            stored, _, _ = self._buffer.large_values[scope, name]
        else:
            query = "SELECT value FROM large_values WHERE scope = ? AND name = ?"
            (stored,) = self._execute(query, (scope, name)).fetchone() or (None,)
        return stored and self._buffer.shared.read(stored)
