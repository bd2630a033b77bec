"""The entries of the undo log, and the simplest ways to undo a change."""

from __future__ import annotations

from collections.abc import Callable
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
