"""Notes the types of Camunda 7's variables, and each change of a type, so that a replay can repeat it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.view.history.variable_writes import OTHER_POSITION

if TYPE_CHECKING:
    import sqlite3


class VariableTypes:
    """Writes one partition's rows of `variable_types`, `type_changes` and `type_positions`.

    An earlier release notes no changes, also when it writes the history again after a failed upgrade. So if the
    partition has moved beyond the position in `type_positions`, all instances up to `last_key` may lack theirs.
    """

    def __init__(self, database: sqlite3.Connection, partition: int, last_key: int) -> None:
        self._execute = database.execute
        self._partition = partition
        query = "SELECT position, earlier_key FROM type_positions WHERE id = ?"
        stored: tuple[int, int] = self._execute(query, (partition,)).fetchone() or (0, 0)
        position, self._earlier_key = stored
        if of_earlier_release := self._execute(OTHER_POSITION, (partition, position)).fetchone():
            self._earlier_key = last_key
            self.store_position(*of_earlier_release)

    def store_position(self, position: int) -> None:
        """Store how far the changes go."""
        self._execute("REPLACE INTO type_positions VALUES (?, ?, ?)", (self._partition, position, self._earlier_key))

    def change(self, instance: int | None, scope: int, types: dict[str, str], write_number: int | None) -> None:
        """Give some variables their types. Those from a snapshot have no write."""
        for name, type_name in types.items():
            if write_number is not None:
                change = instance, scope, name, write_number, type_name
                self._execute("REPLACE INTO type_changes VALUES (?, ?, ?, ?, ?)", change)
            if type_name:
                self._execute("REPLACE INTO variable_types VALUES (?, ?, ?, ?)", (instance, scope, name, type_name))
            else:
                query = "DELETE FROM variable_types WHERE instance = ? AND scope = ? AND name = ?"
                self._execute(query, (instance, scope, name))
