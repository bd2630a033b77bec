"""Stores the copies of a long value once.

In `variables`, `shared_variables` and `large_values`, the `value` of such a copy is a reference: the start of the text,
which the index of values needs, a mark that JSON cannot contain, and the ids of the text's parts in `value_parts`.
So a query that needs more than the start must read the column through `select_value`.
Triggers delete a part with its last reference.

Design: docs/design/node.md#copied-values
"""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.step_tables import SHORT_BYTES

if TYPE_CHECKING:
    import sqlite3

INDEXED_LENGTH: Final = 40
# The start of a variable's value that an index holds.
INDEXED_VALUE: Final = f"substr(value, 1, {INDEXED_LENGTH})"
_MARK: Final = 1
# A part fills two pages. The states of a list that grows at its end share all parts but the last.
_PART_LENGTH: Final = 8000


def _is_reference(column: str) -> str:
    return f"substr({column}, {INDEXED_LENGTH + 1}, 1) = char({_MARK})"


def _list_parts(column: str) -> str:
    return f"json_each(substr({column}, {INDEXED_LENGTH + 2}))"


def select_value(table: str = "variables") -> str:
    """Return the SQL for the text of a row's value. `table` is the name that the query gives to the row."""
    column = f"{table}.value"
    parts = f"{_list_parts(column)} listed CROSS JOIN value_parts part ON part.id = listed.value"
    return f"iif({_is_reference(column)}, (SELECT group_concat(part.text, '') FROM {parts}), {column})"


def _select_parts(rows: str) -> str:
    references = f"SELECT DISTINCT value AS reference FROM ({rows}) WHERE {_is_reference('value')}"
    return f"SELECT listed.value FROM ({references}) CROSS JOIN {_list_parts('reference')} listed"


def measure_parts(rows: str) -> str:
    """Return the SQL for the bytes of the parts that some rows use. `rows` is a query of their column `value`."""
    return f"(SELECT total(length(CAST(text AS BLOB))) FROM value_parts WHERE id IN ({_select_parts(rows)}))"


def count_joint_use(rows: str, change: int) -> str:
    """Return the statement that counts some rows together as one user of their parts. `rows` is as above."""
    return f"UPDATE part_uses SET count = count + {change} WHERE id IN ({_select_parts(rows)})"


def measure_share(table: str) -> str:
    """Return the SQL for the bytes of a row's value, with its share of the parts that it uses."""
    column = f"{table}.value"
    ids = f"SELECT listed.value FROM {_list_parts(column)} listed"
    share = f"SELECT total(length(text) / count) FROM part_uses CROSS JOIN value_parts USING (id) WHERE id IN ({ids})"
    return f"length(CAST({column} AS BLOB)) + iif({_is_reference(column)}, ({share}), 0)"


def _count_uses(row: str, change: int) -> str:
    ids = _list_parts(f"iif({_is_reference(f'{row}.value')}, {row}.value, NULL)")
    return f"UPDATE part_uses SET count = count + {change} WHERE id IN (SELECT listed.value FROM {ids} listed);"


def _make_triggers(table: str) -> list[str]:
    old = _is_reference("old.value")
    new = _is_reference("new.value")
    triggers = {
        "insert": (new, _count_uses("new", 1)),
        "update": (f"{old} OR {new}", _count_uses("new", 1) + _count_uses("old", -1)),
        "delete": (old, _count_uses("old", -1)),
    }
    return [
        f"CREATE TRIGGER IF NOT EXISTS {change}_shared_{table} AFTER {change} ON {table} WHEN {when} BEGIN {body} END"
        for change, (when, body) in triggers.items()
    ]


# The counts have their own table, so that a new copy does not write the text again.
TABLES: Final = {
    "value_parts": "(id INTEGER PRIMARY KEY, text TEXT)",
    "part_uses": "(id INTEGER PRIMARY KEY, digest BLOB UNIQUE, count INT)",
}
STATEMENTS: Final = (
    *_make_triggers("variables"),
    *_make_triggers("large_values"),
    """CREATE TRIGGER delete_unused_part AFTER UPDATE ON part_uses WHEN new.count = 0
        BEGIN DELETE FROM value_parts WHERE id = new.id; DELETE FROM part_uses WHERE id = new.id; END""",
    # After the update, the parts of the earlier value may be gone.
    "DROP TRIGGER IF EXISTS keep_earlier_value",
    f"""CREATE TRIGGER keep_earlier_value BEFORE UPDATE ON variables WHEN old.size > {SHORT_BYTES} BEGIN
        INSERT INTO earlier_values VALUES (old.instance, old.scope, old.name, old.size, {select_value("old")}); END""",
)


class SharedValues:
    """Makes references. It counts as a user of their parts until `release`, because their rows are stored later."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._execute = database.execute
        self._held: dict[bytes, int] = {}

    def refer_to(self, text: str) -> str:
        """Return what a row stores for a copy of this text."""
        if len(text) <= SHORT_BYTES:
            return text
        ids = [self._hold(text[start : start + _PART_LENGTH]) for start in range(0, len(text), _PART_LENGTH)]
        return f"{text[:INDEXED_LENGTH]}{_MARK:c}{to_json(ids)}"

    def read(self, stored: str) -> str:
        """Return the text for what a row stores."""
        if not stored.startswith(chr(_MARK), INDEXED_LENGTH):
            return stored
        query = f"SELECT {select_value('given')} FROM (SELECT ? AS value) given"
        return str(self._execute(query, (stored,)).fetchone()[0])

    def release(self) -> None:
        """Leave the parts to the rows that refer to them."""
        if self._held:
            statement = "UPDATE part_uses SET count = count - 1 WHERE id IN (SELECT value FROM json_each(?))"
            self._execute(statement, (to_json(list(self._held.values())),))
            self._held.clear()

    def _hold(self, part: str) -> int:
        digest = hashlib.sha256(part.encode()).digest()
        if digest not in self._held:
            statement = "INSERT INTO part_uses VALUES (NULL, ?, 1) ON CONFLICT (digest) DO UPDATE SET count = count + 1"
            self._execute(statement, (digest,))
            (part_id,) = self._execute("SELECT id FROM part_uses WHERE digest = ?", (digest,)).fetchone()
            self._execute("INSERT OR IGNORE INTO value_parts VALUES (?, ?)", (part_id, part))
            self._held[digest] = part_id
        return self._held[digest]
