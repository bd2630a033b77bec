"""The entries of the undo log, and the simplest ways to undo a change."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import Any, TypeAlias

from flowplane_engine.core.state.state import State

# A function, and the arguments that it gets after the state. A closure would take three times as long to make.
# If the function puts a row back into the table of instances or of waits, it returns an instance of that tree.
Undo: TypeAlias = tuple[Any, ...]
Plan: TypeAlias = Callable[[State, Any], Undo]


def call(_: State, function: Callable[..., object], *arguments: object) -> None:
    """Call a function that needs no state."""
    function(*arguments)


def plan_attribute(holder: object, name: str) -> Undo:
    """Save an attribute's value."""
    return call, setattr, holder, name, getattr(holder, name)


def restore_entry(_: State, table: dict[Any, Any], key: object, value: object) -> None:
    """Give a key its earlier value. None means that it had none."""
    if value is None:
        table.pop(key, None)
    else:
        table[key] = value


def plan_copies(holder: object, *names: str) -> Undo:
    """Save whole tables, for a rare event that changes them in many places. Their rows are not copied."""
    return plan_all(*(_plan_copy(holder, name) for name in names))


def plan_all(*entries: Undo) -> Undo:
    """Join entries that restore no row of a tree."""
    return _undo_all, *entries


def _undo_all(state: State, *entries: Undo) -> None:
    for undo, *saved in entries:
        undo(state, *saved)


def _plan_copy(holder: object, name: str) -> Undo:
    table = getattr(holder, name)
    if type(table) is not dict:
        return call, setattr, holder, name, copy(table)
    rows = {key: copy(row) if isinstance(row, dict | set | bytearray) else row for key, row in table.items()}
    return _refill, holder, name, table, rows


def _refill(_: State, holder: object, name: str, table: dict[Any, Any], rows: dict[Any, Any]) -> None:
    """Earlier entries of the undo log may refer to this very table."""
    table.clear()
    table.update(rows)
    setattr(holder, name, table)
