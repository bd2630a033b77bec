"""Applies the events of an import from Camunda 7.

Design: docs/design/camunda7.md#importing-running-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.core.records import events as e

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.view.history.elements import Elements


class ImportedTrees:
    """Gives imported instances their start times, and notes the discarded copies for `retention.delete_discarded`."""

    def __init__(self, database: sqlite3.Connection, elements: Elements) -> None:
        self.has_discarded = False
        self.appliers: dict[type[e.Event], Callable[[Any], None]] = {
            e.ElementRestored: self._restore_start,
            e.TreeDiscarded: self._note_discard,
        }
        self._execute = database.execute
        self._elements = elements

    def _restore_start(self, event: e.ElementRestored) -> None:
        values = event.started_at, event.key
        self._execute("UPDATE elements SET started_at = ? WHERE key = ?", values)
        self._execute("UPDATE instances SET started_at = ?, is_partial = 1 WHERE key = ?", values)

    def _note_discard(self, event: e.TreeDiscarded) -> None:
        tree = "FROM instances WHERE key = ?1 OR root = ?1"
        self._execute(f"REPLACE INTO discarded_copies SELECT key, ?2 {tree}", (event.root_key, self._elements.now))
        self._execute(f"DELETE FROM former_ids WHERE instance IN (SELECT key {tree})", (event.root_key,))
        self._execute(f"DELETE FROM unsummed WHERE instance IN (SELECT key {tree})", (event.root_key,))
        self.has_discarded = True
