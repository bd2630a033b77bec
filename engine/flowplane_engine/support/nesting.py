"""How deeply variables may be nested."""

from __future__ import annotations

from typing import Any

# Documents are decoded in places where Python's stack is already deep.
MAX_VARIABLE_DEPTH = 200
TOO_DEEP = f"The variables are nested more than {MAX_VARIABLE_DEPTH} levels deep."


def is_too_deep(values: dict[str, Any]) -> bool:
    """Return whether the engine refuses these variables."""
    level: list[Any] = [values]
    for _ in range(MAX_VARIABLE_DEPTH):
        level = [
            child
            for parent in level
            for child in (parent.values() if isinstance(parent, dict) else parent)
            if isinstance(child, (dict, list))
        ]
        if not level:
            return False
    return True
