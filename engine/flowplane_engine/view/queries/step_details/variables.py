"""Reads an instance's variables as they were, from `view.history.variable_writes`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

import msgspec

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.causes import FROM_CLIENT, FROM_INPUT, UNKNOWN_SOURCE
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.history.tables.gaps import list_gaps, overlaps
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import variables_of
from flowplane_engine.view.history.tables.step_tables import SHORT_BYTES
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES, store_value
from flowplane_engine.view.history.variable_writes import compute_checksum
from flowplane_engine.view.queries.scopes import name_scopes

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.queries.step_details import schemas

_MAX_ITEMS: Final = 200
# Once an answer has this many characters of values, the others are cut short.
_MAX_LENGTH: Final = 600_000
_CUT_LENGTH: Final = 500
# A partition that this release has not read yet has no position.
_KNOWN: Final = """
SELECT is_partial OR key <= coalesce(earlier_key, key) OR w.position != p.position,
    iif(w.position = p.position, gap_number, coalesce(number, 0)), started_at,
    (SELECT coalesce(max(number), 0) FROM variable_writes WHERE instance = ?1 AND document IS NULL)
FROM instances LEFT JOIN write_positions w ON w.id = ?2 LEFT JOIN partitions p ON p.id = ?2 WHERE key = ?1"""
_KEPT_WRITES: Final = """
SELECT number, last_key, scope, source, written_at, document, long_values FROM variable_writes
WHERE instance = ? AND document NOT NULL"""
_ALL_WRITES: Final = f"{_KEPT_WRITES} ORDER BY number"
_WRITES: Final = f"{_KEPT_WRITES} AND scope IN (SELECT value FROM json_each(?)) ORDER BY number"
_PERIOD: Final = "SELECT started_at, ended_at, key + end_distance FROM elements WHERE key = ?"
_LONG: Final = f"SELECT {select_value('v')} FROM {{}} v WHERE (instance, scope, name, size) = (?1, ?2, ?3, ?4)"
_UNCHANGED: Final = f"""
SELECT name, size, iif(changed_at < ?1, {select_value("v")}, NULL) FROM {variables_of("?2")} v WHERE scope = ?3
ORDER BY name"""
_SHARED: Final = f"""
SELECT name, size, {select_value("s")} FROM inheritances CROSS JOIN shared_variables s USING (list)
WHERE instance = ?"""
_NAMES: Final = f"SELECT name FROM {variables_of('?1')} WHERE scope = ?1 ORDER BY rowid"
_WHOLE: Final = f"""
SELECT {select_value("l")} FROM variables v CROSS JOIN large_values l USING (scope, name)
WHERE (v.instance, v.scope, v.name, v.size, {select_value("v")}) = (?1, ?2, ?3, ?4, ?5)"""
# A value's size, with its text or its checksum. None stands for an unknown one.
_Value: TypeAlias = tuple[int, str | int] | None


class Write(NamedTuple):
    """A row of `variable_writes`."""

    number: int
    last_key: int
    scope: int
    source: int
    written_at: int
    variables: bytes
    long_values: str | None

    def read_values(self) -> dict[str, _Value]:
        """Return the size of each value, with its text or its checksum."""
        values: dict[str, _Value] = {name: (len(it), store_value(it)) for name, it in split(self.variables).items()}
        if self.long_values:
            values.update(msgspec.json.decode(self.long_values, type=dict[str, tuple[int, int]]))
        return values


class VariableHistory:
    """One instance's writes, for one answer. A value counts only if no later write can be missing."""

    def __init__(self, database: sqlite3.Connection, instance: int) -> None:
        self._database = database
        self._execute = database.execute
        self._instance = instance
        self._gaps = list_gaps(database, "history")
        known = self._execute(_KNOWN, (instance, partition_of_key(instance))).fetchone()
        has_gap, gap_number, self._started_at, forgotten = known
        self._is_whole = not (has_gap or forgotten)
        self._missing_until = max(gap_number if has_gap else 0, forgotten)
        self._remaining_length = _MAX_LENGTH
        self._scope_names: dict[int, str] = {}
        query = "SELECT write FROM inheritances WHERE instance = ?"
        self._inheriting_write: int | None = (self._execute(query, (instance,)).fetchone() or (None,))[0]

    def describe_step(self, key: int) -> schemas.ElementVariables:
        """Return what an element instance has seen and written."""
        self._scope_names = name_scopes(self._database, key)
        started_at, ended_at, end_key = self._execute(_PERIOD, (key,)).fetchone()
        seen = {scope: {} if self._is_whole else self._read_unchanged(scope, started_at) for scope in self._scope_names}
        latest: dict[int, dict[str, _Value]] = {scope: {} for scope in seen}
        changes: dict[int, list[tuple[Write, str, _Value, _Value, bool]]] = {key: [], FROM_CLIENT: []}
        is_complete = self._is_whole
        has_sources = True
        for write in self._read_writes(list(seen)):
            is_earlier = write.last_key < key
            is_later = ended_at and (write.written_at > ended_at or write.last_key > (end_key or write.last_key))
            if is_later and write.source != key:
                continue
            values = self._read_values(write)
            before = latest[write.scope]
            has_sources &= is_earlier or write.source != UNKNOWN_SOURCE
            if not is_earlier and write.source in changes:
                changes[write.source] += [
                    (write, name, it, before.get(name), self._is_whole and name not in before)
                    for name, it in sorted(values.items())
                ]
            if write.number > self._missing_until:
                before.update(values)
                is_complete |= is_earlier
            if (write.source == FROM_INPUT and write.scope == key) or (
                is_earlier and write.number > self._missing_until
            ):
                seen[write.scope].update(values)
            elif write.source == UNKNOWN_SOURCE and write.scope == key:
                seen[key].update(dict.fromkeys(values))
        # The innermost scope comes first, and hides the others' variables.
        visible = {name: (scope, name, it) for scope in reversed(seen) for name, it in seen[scope].items()}
        return {
            "outputs": [self._describe_change(*it) for it in changes[key][-_MAX_ITEMS:]],
            "client_changes": [self._describe_change(*it) for it in changes[FROM_CLIENT][-_MAX_ITEMS:]],
            "inputs": [
                self._describe(*it) for it in sorted(visible.values(), key=lambda it: (-it[0], it[1]))[:_MAX_ITEMS]
            ],
            "omitted_count": sum(max(len(it) - _MAX_ITEMS, 0) for it in (visible, *changes.values())),
            "is_complete": is_complete and has_sources,
        }

    def describe_first(self) -> schemas.FirstVariables:
        """Return the start's variables. Those of a message or signal are its start event's output."""
        instance = self._instance
        query = """SELECT min(key) FROM elements CROSS JOIN steps ON id = step
            WHERE instance = ?1 AND parent = ?1 AND kind = 'startEvent'"""
        (start,) = self._execute(query, (instance,)).fetchone()
        write = next(iter(self._read_writes([instance])), None)
        if write and (write.last_key == instance or write.source == start):
            values = self._read_values(write)
            is_complete = True
        elif self._is_whole and not (write and write.source == UNKNOWN_SOURCE):
            values = {}
            is_complete = True
        else:
            values = self._read_unchanged(instance, self._started_at + 1)
            is_complete = False
        texts = {name: text for name, it in values.items() if (text := self._read_whole(instance, name, it))}
        encoded = join({name: msgspec.Raw(text) for name, text in texts.items()}).decode()
        return {"document": encoded, "is_complete": is_complete and len(texts) == len(values)}

    def list_all_writes(self) -> list[Write] | None:
        """Return the instance's writes in their order, or None if any may be missing."""
        if not self._is_whole:
            return None
        return [Write(*row) for row in self._execute(_ALL_WRITES, (self._instance,))]

    def list_written(self, write: Write) -> list[str]:
        """Return the names of all variables of a write."""
        return list(self._read_values(write))

    def read_written(self, write: Write) -> dict[str, msgspec.Raw] | None:
        """Return all variables of a write, or None if the history lacks a value or a part of one."""
        if not write.long_values and write.number != self._inheriting_write:
            return split(write.variables)
        texts = {name: self._read_whole(write.scope, name, it) for name, it in self._read_values(write).items()}
        values = {name: msgspec.Raw(text) for name, text in texts.items() if text}
        return values if len(values) == len(texts) else None

    def _read_writes(self, scopes: list[int]) -> list[Write]:
        return [Write(*row) for row in self._execute(_WRITES, (self._instance, to_json(scopes)))]

    def _read_values(self, write: Write) -> dict[str, _Value]:
        """Return all that was written: the short values in their order, and then the long ones."""
        values = write.read_values()
        if write.number != self._inheriting_write:
            return values
        for name, size, text in self._execute(_SHARED, (self._instance,)):
            values[name] = size, compute_checksum(text) if size > SHORT_BYTES else text
        long_names = {name for name, it in values.items() if it and it[0] > SHORT_BYTES}
        names = [name for (name,) in self._execute(_NAMES, (self._instance,)) if name in values]
        return {name: values[name] for name in sorted(names, key=long_names.__contains__)}

    def _read_unchanged(self, scope: int, time: int) -> dict[str, _Value]:
        """Return today's variables. Those that have changed since this time are unknown, as all are in a gap."""
        rows = self._execute(_UNCHANGED, (0 if overlaps(self._gaps, time - 1, time) else time, self._instance, scope))
        return {name: (size, text) if text else None for name, size, text in rows}

    def _read_text(self, scope: int, name: str, value: _Value) -> str | None:
        if value is None:
            return None
        size, content = value
        if isinstance(content, str):
            return content
        query = f"{_LONG.format(variables_of('?1'))} UNION ALL {_LONG.format('earlier_values')}"
        rows = self._execute(query, (self._instance, scope, name, size)).fetchall()
        return next((text for (text,) in rows if compute_checksum(text) == content), None)

    def _read_whole(self, scope: int, name: str, value: _Value) -> str | None:
        text = self._read_text(scope, name, value)
        if value is None or value[0] <= MAX_VALUE_BYTES:
            return text
        # The checksum covers only the start, so the variable must not have been written again.
        if sum(to_json(name) in (it.long_values or "") for it in self._read_writes([scope])) > 1:
            return None
        rows = self._execute(_WHOLE, (self._instance, scope, name, value[0], text)).fetchall()
        return next((whole for (whole,) in rows), None)

    def _describe(self, scope: int, name: str, value: _Value) -> schemas.PastVariable:
        text = self._read_text(scope, name, value)
        shown = text and text[: max(self._remaining_length, _CUT_LENGTH)]
        self._remaining_length -= len(shown or "")
        return {
            "name": name,
            "value": shown,
            "size": value[0] if value else None,
            "is_cut_off": shown != text or bool(value and value[0] > MAX_VALUE_BYTES),
            "is_local": scope != self._instance,
            "element_name": self._scope_names[scope],
        }

    def _describe_change(
        self, write: Write, name: str, value: _Value, before: _Value, is_new: bool
    ) -> schemas.VariableChange:
        return {
            **self._describe(write.scope, name, value),
            "changed_at": to_datetime(write.written_at),
            "before": None if is_new else self._describe(write.scope, name, before),
        }
