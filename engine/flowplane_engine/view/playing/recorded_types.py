"""Reads which type each variable of Camunda 7 had at each of its writes."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.view.history.tables.rows import to_json

if TYPE_CHECKING:
    import sqlite3

IN_TREE: Final = "instance IN (SELECT value FROM json_each(?))"
_LAST_TYPES: Final = f"SELECT scope, name, type FROM variable_types WHERE {IN_TREE}"
_CHANGES: Final = f"SELECT scope, name, number, type FROM type_changes WHERE {IN_TREE}"
# A partition that this release has not read yet has no position.
_HAS_ALL_CHANGES: Final = """
SELECT 1 FROM type_positions t JOIN partitions p USING (id, position) WHERE t.id = ? AND ? > earlier_key"""


class RecordedTypes:
    """The types in one tree of instances. "" stands for the type that a value's JSON suggests."""

    def __init__(self, history: sqlite3.Connection, root: int, instances: list[int]) -> None:
        tree = (to_json(instances),)
        self._last = {(scope, name): type_name for scope, name, type_name in history.execute(_LAST_TYPES, tree)}
        self._changes: dict[tuple[int, str], list[tuple[int, str]]] = defaultdict(list)
        for scope, name, number, type_name in sorted(history.execute(_CHANGES, tree)):
            self._changes[scope, name].append((number, type_name))
        self._has_all_changes = bool(history.execute(_HAS_ALL_CHANGES, (partition_of_key(root), root)).fetchone())

    def find_last(self, scope: int, name: str) -> str:
        """Return the type of a variable's last value."""
        return str(self._last.get((scope, name), ""))

    def find_earlier(self, scope: int, name: str, write_number: int) -> str | None:
        """Return the type that a write has given a variable, or None if the history does not tell."""
        if not self._has_all_changes:
            return None
        until_then = [type_name for number, type_name in self._changes[scope, name] if number <= write_number]
        return until_then[-1] if until_then else ""
