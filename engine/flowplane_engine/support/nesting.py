"""How deeply variables may be nested."""

from __future__ import annotations

import gc
from typing import Any

# Documents are decoded in places where Python's stack is already deep.
MAX_VARIABLE_DEPTH = 200
TOO_DEEP = f"The variables are nested more than {MAX_VARIABLE_DEPTH} levels deep."


def is_too_deep(values: dict[str, Any]) -> bool:
    """Return whether the engine refuses these variables."""
    level: list[Any] = [values]
    for _ in range(MAX_VARIABLE_DEPTH):
        # For decoded JSON, these are the items of all lists and objects. A loop would take ten times as long.
        level = gc.get_referents(*level)
        if not level:
            return False
    return any(isinstance(child, dict | list) for child in level)
