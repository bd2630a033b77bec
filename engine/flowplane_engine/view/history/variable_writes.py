"""Notes each write of variables, so that they can be shown as of any step."""

from __future__ import annotations

import zlib
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.variable_json import join
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.step_tables import SHORT_BYTES
from flowplane_engine.view.history.tables.values import StoredValue, store_value

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable

    from flowplane_engine.core.records.events import VariablesCopied, VariablesSet
    from flowplane_engine.view.history.end_order import EndOrder
    from flowplane_engine.view.history.row_buffer import RowBuffer

# An instance keeps its first write, and about this much of its latest ones.
MAX_BYTES: Final = 1024 * 1024
_MAX_WRITE_BYTES: Final = MAX_BYTES // 4
_ROW_BYTES: Final = 60
# What JSON adds to each name, and what stands for a long value.
_NAME_BYTES: Final = len('"":,')
_LONG_BYTES: Final = len("[1000,1000000000]")
# The instance that completes a sample is checked, so one that writes much is checked often.
_SAMPLE_BYTES: Final = 100_003
WRITE_BYTES: Final = f"{_ROW_BYTES} + coalesce(length(document), 0) + coalesce(length(long_values), 0)"
# A partition is at another position than a table of notes only if an earlier release has written without them.
OTHER_POSITION: Final = "SELECT position FROM partitions WHERE id = ? AND position != ?"
_OWN: Final = "FROM variable_writes WHERE instance = ?1"
_LATER: Final = f"{_OWN} AND number > (SELECT min(number) {_OWN})"
_MARK: Final = "UPDATE variable_writes SET document = NULL, long_values = NULL WHERE instance = ?1 AND number ="
_MARK_EXCESS: Final = f"""{_MARK} (SELECT max(number) FROM (
    SELECT number, sum({WRITE_BYTES}) OVER (ORDER BY number DESC) AS bytes {_LATER}) WHERE bytes > ?2)"""
_BEFORE_MARK: Final = f"number < (SELECT max(number) {_OWN} AND document IS NULL)"
_DELETE_MARKED: Final = (
    f"DELETE {_LATER} AND {_BEFORE_MARK}",
    f"DELETE FROM type_changes WHERE instance = ?1 AND {_BEFORE_MARK}",
)


def compute_checksum(stored_value: str) -> int:
    """Return what tells a variable's long values apart."""
    return zlib.crc32(stored_value.encode())


def measure_write(variables: Iterable[tuple[str, StoredValue]]) -> int:
    """Return about how many bytes some variables take in a write's row."""
    return sum(len(name) + _NAME_BYTES + (_LONG_BYTES if it.size > SHORT_BYTES else it.size) for name, it in variables)


def forget_writes(database: sqlite3.Connection, instance: int) -> None:
    """Delete an instance's writes, except the first."""
    database.execute(f"{_MARK} (SELECT max(number) {_LATER})", (instance,))
    for statement in _DELETE_MARKED:
        database.execute(statement, (instance,))


class VariableWrites:
    """Writes one partition's rows of `variable_writes` and `write_positions`."""

    def __init__(self, database: sqlite3.Connection, partition: int, buffer: RowBuffer, order: EndOrder) -> None:
        self._execute = database.execute
        self._partition = partition
        self._buffer = buffer
        self._order = order
        self._bytes = 0
        query = "SELECT position, number, gap_number, earlier_key FROM write_positions WHERE id = ?"
        stored: tuple[int, int, int, int] = self._execute(query, (partition,)).fetchone() or (0, 0, 0, 0)
        position, self._number, self._gap_number, self._earlier_key = stored
        if of_earlier_release := self._execute(OTHER_POSITION, (partition, position)).fetchone():
            self._earlier_key = order.last_key
            self.note_gap()
            self.store_position(*of_earlier_release)

    @property
    def last_number(self) -> int:
        """The number of the latest write."""
        return self._number

    def note_gap(self) -> None:
        """Note that writes are missing after those that are stored."""
        self._gap_number = self._number

    def store_position(self, position: int) -> None:
        """Store how far the writes go."""
        row = self._partition, position, self._number, self._gap_number, self._earlier_key
        self._execute("REPLACE INTO write_positions VALUES (?, ?, ?, ?, ?)", row)

    def add(self, event: VariablesSet, variables: dict[str, msgspec.Raw], instance: int | None, now: int) -> int:
        """Note a write, and return its bytes. `variables` has the event's variables by name."""
        encoded: bytes | None = event.variables
        long_values = None
        size = len(event.variables)
        if size > SHORT_BYTES:
            encoded, long_values = _shorten(variables)
            if (size := len(encoded) + len(long_values or "")) > _MAX_WRITE_BYTES:
                encoded = long_values = None
        return self._append(event, encoded, long_values, size, instance, now)

    def add_copies(
        self, event: VariablesCopied, values: dict[str, StoredValue], instance: int | None, now: int, shared_bytes: int
    ) -> int:
        """Like `add`, for values that come from the tables. `shared_bytes` is for those that a shared list has."""
        long = {name: (it.size, compute_checksum(it.text)) for name, it in values.items() if it.size > SHORT_BYTES}
        written = {name: it for name, it in event.values.items() if isinstance(it, bytes)}
        encoded = join(
            {name: msgspec.Raw(written.get(name) or it.text) for name, it in values.items() if name not in long}
        )
        long_values = to_json(long) if long else None
        size = len(encoded) + len(long_values or "") + shared_bytes
        if size > _MAX_WRITE_BYTES:
            return self._append(event, None, None, size, instance, now)
        return self._append(event, encoded, long_values, size, instance, now)

    def add_unknown(self, event: VariablesSet, name: str, size: int, instance: int | None, now: int) -> None:
        """Note a write of a long value that is not kept. No value has a negative checksum."""
        long_values = to_json({name: (size, -1)})
        self._append(event, event.variables, long_values, len(long_values), instance, now)

    def _append(
        self,
        event: VariablesSet | VariablesCopied,
        encoded: bytes | None,
        long_values: str | None,
        size: int,
        instance: int | None,
        now: int,
    ) -> int:
        self._number += 1
        self._buffer.writes.append(
            (instance, self._number, self._order.last_key, event.key, event.source, now, encoded, long_values)
        )
        self._bytes += _ROW_BYTES + size
        if self._bytes >= _SAMPLE_BYTES:
            self._bytes %= _SAMPLE_BYTES
            self._buffer.defer(_MARK_EXCESS, (instance, MAX_BYTES))
            for statement in _DELETE_MARKED:
                self._buffer.defer(statement, (instance,))
        return _ROW_BYTES + size


def _shorten(variables: dict[str, msgspec.Raw]) -> tuple[bytes, str | None]:
    long = {
        name: (len(it), compute_checksum(store_value(it))) for name, it in variables.items() if len(it) > SHORT_BYTES
    }
    return join({name: it for name, it in variables.items() if name not in long}), to_json(long) if long else None
