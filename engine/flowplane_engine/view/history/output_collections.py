"""Keeps the variable of each multi-instance activity's output collection, of which the log has only the results.

While the activity is active, `collection_parts` has the list in parts, so that a result does not rewrite all of it.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Final, Protocol

import msgspec

from flowplane_engine.core.records.causes import FROM_INPUT
from flowplane_engine.core.records.events import VariablesSet
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.variable_json import append_item, join, split_list
from flowplane_engine.view.history.definitions import read_step_xml
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES, SMALL_COLLECTION_BYTES, StoredValue

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.records.events import LoopItemCompleted, LoopStarted, VariableAppended
    from flowplane_engine.view.history.row_buffer import RowBuffer
    from flowplane_engine.view.history.variable_writes import VariableWrites

_RESULTS_IN_A_PART: Final = 64
_PARTS: Final = "FROM collection_parts WHERE instance = ? AND scope = ?"
_STORE_PART: Final = "REPLACE INTO collection_parts VALUES (?, ?, ?, ?, ?)"
_KEEP_WHOLE: Final = f"""
REPLACE INTO large_values SELECT scope, name, '[' || group_concat(results) || ']'
FROM (SELECT * {_PARTS} ORDER BY number)"""
_READ_LIST: Final = f"""
SELECT v.size, coalesce({select_value("l")}, {select_value("v")})
FROM variables v LEFT JOIN large_values l USING (scope, name)
WHERE (v.instance, v.scope, v.name) = (?, ?, ?)"""


class _Elements(Protocol):
    now: int
    is_restoring: bool
    buffer: RowBuffer
    writes: VariableWrites

    def locate(self, key: int) -> tuple[int | None, int]: ...

    def set_variables(self, event: VariablesSet) -> None: ...

    def note_references(self, instance: int | None, content: bytes) -> None: ...


@dataclass(slots=True)
class _Collection:
    """One that the current transaction uses. `changed_parts` are not stored yet."""

    instance: int | None
    scope: int
    name: str
    size: int
    changed_at: int = 0
    changed_parts: dict[int, list[bytes]] = field(default_factory=dict)


class OutputCollections:
    """Writes `collection_parts`, and the collections' rows of `variables`."""

    def __init__(self, database: sqlite3.Connection, elements: _Elements) -> None:
        self._database = database
        self._execute = database.execute
        self._elements = elements
        self._used: dict[int, _Collection] = {}
        self._find_name = lru_cache(maxsize=1000)(self._read_name)

    def start(self, event: LoopStarted) -> None:
        """Create a collection with null for each item. An ad hoc subprocess has no items, and writes its variable."""
        instance, step = self._elements.locate(event.key)
        if not (name := self._find_name(step)) or not (results := [b"null"] * len(split_list(event.items))):
            return
        collection = self._used[event.key] = _Collection(instance, event.key, name, len(b"null,") * len(results) + 1)
        for number, first in enumerate(range(0, len(results), _RESULTS_IN_A_PART)):
            collection.changed_parts[number] = results[first : first + _RESULTS_IN_A_PART]
        self._note_change(collection, FROM_INPUT)
        # A variable's key depends on the order of its scope's rows, which must be the same in every view.
        self._store_variable(collection)

    def set_result(self, event: LoopItemCompleted) -> None:
        """Replace one result."""
        if event.is_terminated or (collection := self._find(event.key)) is None:
            return
        number, index = divmod(event.index, _RESULTS_IN_A_PART)
        if (part := collection.changed_parts.get(number)) is None:
            query = f"SELECT results {_PARTS} AND number = ?"
            part = split_list(b"[%b]" % self._execute(query, (collection.instance, event.key, number)).fetchone())
        if part[index] != event.result:
            collection.size += len(event.result) - len(part[index])
            part[index] = event.result
            collection.changed_parts[number] = part
            self._note_change(collection, event.source)

    def append(self, event: VariableAppended) -> None:
        """Add a result to the variable of an ad hoc subprocess. The buffer must be empty."""
        elements = self._elements
        instance, _ = elements.locate(event.key)
        for size, text in self._execute(_READ_LIST, (instance, event.key, event.name)).fetchall():
            items = text.encode()
            if len(items) == size:
                variables = join({event.name: append_item(items, event.item)})
                elements.set_variables(VariablesSet(event.key, variables, event.key))
                return
            # A full disk has left only the start of the list.
            new_size = size + len(b",") + len(event.item)
            elements.note_references(instance, event.item)
            elements.buffer.variables.append((instance, event.key, event.name, elements.now, new_size, text))
            write = VariablesSet(event.key, b"{}", event.key)
            elements.writes.add_unknown(write, event.name, new_size, instance, elements.now)

    def read(self, key: int, step: int, names: set[str]) -> dict[str, StoredValue]:
        """Return the collection that a scope is filling, if it has one of these names."""
        if self._find_name(step) not in names or (collection := self._find(key)) is None:
            return {}
        parts = dict(self._execute(f"SELECT number, results {_PARTS}", (collection.instance, key)))
        parts |= {number: b",".join(part) for number, part in collection.changed_parts.items()}
        results = b",".join(parts[number] for number in sorted(parts))
        return {collection.name: StoredValue.from_json(msgspec.Raw(b"[%b]" % results))}

    def migrate(self, key: int, step: int) -> None:
        """Give a collection the name that it has at its new step. The buffer must be empty."""
        if (collection := self._find(key)) is None or (name := self._find_name(step)) == collection.name:
            return
        if not name:
            self.end(key)
            return
        for table in ("collection_parts", "variables"):
            statement = f"UPDATE OR REPLACE {table} SET name = ? WHERE (instance, scope, name) = (?, ?, ?)"
            self._execute(statement, (name, collection.instance, key, collection.name))
        collection.name = name

    def end(self, key: int) -> None:
        """Make a scope's collection an ordinary variable, if it has one."""
        if (collection := self._find(key)) is None:
            return
        self._store_variable(self._used.pop(key))
        defer = self._elements.buffer.defer
        if collection.size > MAX_VALUE_BYTES:
            defer(_KEEP_WHOLE, (collection.instance, key))
        defer(f"DELETE {_PARTS}", (collection.instance, key))

    def store(self) -> None:
        """Bring the tables up to date, at the end of a transaction."""
        if self._used:
            for collection in self._used.values():
                self._store_variable(collection)
            self._used.clear()
            self._elements.buffer.store()

    def _find(self, key: int) -> _Collection | None:
        if key not in self._used:
            instance, _ = self._elements.locate(key)
            name, size = self._execute(
                f"SELECT name, sum(length(results) + 1) + 1 {_PARTS}", (instance, key)
            ).fetchone()
            if name is None:
                return None
            self._used[key] = _Collection(instance, key, name, size)
        return self._used[key]

    def _note_change(self, collection: _Collection, source: int) -> None:
        elements = self._elements
        collection.changed_at = elements.now
        if collection.size <= SMALL_COLLECTION_BYTES:
            variables = join({collection.name: msgspec.Raw(self._store_parts(collection))})
            elements.set_variables(VariablesSet(collection.scope, variables, source))
        elif not elements.is_restoring:
            event = VariablesSet(collection.scope, b"{}", source)
            elements.writes.add_unknown(event, collection.name, collection.size, collection.instance, elements.now)

    def _store_variable(self, collection: _Collection) -> None:
        if collection.changed_parts:
            value = self._store_parts(collection).decode(errors="ignore")
            row = collection.instance, collection.scope, collection.name, collection.changed_at, collection.size, value
            self._elements.buffer.variables.append(row)

    def _store_parts(self, collection: _Collection) -> bytes:
        """Store the changed parts, and return as much of the list as a row of `variables` holds."""
        place = collection.instance, collection.scope
        for number, part in collection.changed_parts.items():
            self._execute(_STORE_PART, (*place, number, collection.name, b",".join(part)))
        collection.changed_parts.clear()
        parts = []
        size = 0
        for (results,) in self._execute(f"SELECT results {_PARTS} ORDER BY number", place):
            parts.append(results)
            size += len(results)
            if size > MAX_VALUE_BYTES:
                break
        return (b"[%b]" % b",".join(parts))[:MAX_VALUE_BYTES]

    def _read_name(self, step: int) -> str:
        xml = read_step_xml(self._database, step)
        if xml is None:
            loop = None
        else:
            loop = document.child(xml, "multiInstanceLoopCharacteristics")
        if loop is None:
            settings = None
        else:
            settings = document.extension(loop, "loopCharacteristics")
        if settings is None:
            return ""
        return document.attribute(settings, "outputCollection")
