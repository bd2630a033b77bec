"""Finds the values that the log only names, because another variable has them already.

Design: docs/design/node.md#copied-values
"""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.losses import LossCause, LossKind
from flowplane_engine.view.history.losses import LossCounter
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.shared_variables import VARIABLE_SOURCES
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES, StoredValue

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.core.records.events import VariablesCopied
    from flowplane_engine.view.history.output_collections import OutputCollections
    from flowplane_engine.view.history.row_buffer import RowBuffer

_READ: Final = " UNION ALL ".join(
    f"""SELECT v.name, v.size, v.value FROM json_each(?1) wanted
    CROSS JOIN {source} v ON v.instance = ?2 AND v.scope = ?3 AND v.name = wanted.value"""
    for source in VARIABLE_SOURCES
)
_COPY_REFERENCES: Final = """
INSERT OR IGNORE INTO attachment_references SELECT ?, id FROM attachment_references WHERE instance = ?"""
# The history lacks an output collection that began before release 1.8.0. Its copy is shown as a list that was cut.
_UNKNOWN: Final = StoredValue(MAX_VALUE_BYTES + 1, "[")


class CopiedValues:
    """Reads variables as they are at the present event, from the buffer or else from the tables."""

    def __init__(
        self,
        database: sqlite3.Connection,
        buffer: RowBuffer,
        collections: OutputCollections,
        locate: Callable[[int], tuple[int | None, int]],
    ) -> None:
        self._database = database
        self._execute = database.execute
        self._buffer = buffer
        self._collections = collections
        self._locate = locate

    def read(self, event: VariablesCopied, now: int) -> dict[str, StoredValue]:
        """Return an event's variables in their order. The copy of a value that was cut for space is cut too."""
        found = dict.fromkeys(event.values, _UNKNOWN)
        wanted: dict[int, dict[str, str]] = defaultdict(dict)
        for name, value in event.values.items():
            if isinstance(value, int):
                wanted[value][name] = name
            elif isinstance(value, bytes):
                found[name] = StoredValue.from_json(msgspec.Raw(value))
            else:
                wanted[value[0]][name] = value[1]
        for distance, names in wanted.items():
            scope = event.key - distance
            values = self._read_scope(scope, set(names.values()))
            for name, original in names.items():
                copy = values.get(original, _UNKNOWN)
                if copy.size > MAX_VALUE_BYTES and not copy.whole and event.values[name] != 0:
                    copy = copy._replace(whole=self._read_whole(scope, original))
                    if not copy.whole:
                        self._note_cut(event.key, scope, now)
                found[name] = copy
        return found

    def _note_cut(self, scope: int, origin: int, now: int) -> None:
        """Count the loss. The missing part may refer to any document of the original's instance."""
        LossCounter(self._database, LossCause.SIZE_LIMIT, now).add(LossKind.VALUES, 1)
        self._execute(_COPY_REFERENCES, (self._locate(scope)[0], self._locate(origin)[0]))

    def _read_scope(self, scope: int, names: set[str]) -> dict[str, StoredValue]:
        instance, step = self._locate(scope)
        values = self._buffer.find_variables(scope)
        if missing := names - values.keys():
            for name, size, stored in self._execute(_READ, (to_json(list(missing)), instance, scope)):
                values[name] = StoredValue(size, self._buffer.shared.read(stored))
        collection = self._collections.read(scope, step, names)
        return values | collection if collection else values

    def _read_whole(self, scope: int, name: str) -> str | None:
        if (scope, name) in self._buffer.large_values:
            stored, _, _ = self._buffer.large_values[scope, name]
        else:
            query = "SELECT value FROM large_values WHERE scope = ? AND name = ?"
            (stored,) = self._execute(query, (scope, name)).fetchone() or (None,)
        return stored and self._buffer.shared.read(stored)
