"""The types of the events, and the filters on them."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable

PREFIX: Final = "flowplane."
VARIABLE_SET: Final = f"{PREFIX}variable.set"
TYPES: Final = (
    *(f"{PREFIX}instance.{it}" for it in ("started", "completed", "canceled", "ended")),
    *(f"{PREFIX}element.{it}" for it in ("started", "completed", "terminated")),
    *(f"{PREFIX}incident.{it}" for it in ("raised", "resolved")),
    VARIABLE_SET,
)


def choose_types(patterns: Iterable[str], *, includes_variables: bool) -> tuple[str, ...]:
    """Return the types that match any pattern, which needs no prefix. Raises `ValueError`."""
    chosen: set[str] = set()
    for text in patterns:
        pattern = PREFIX + text.strip().lower().removeprefix(PREFIX).replace("cancelled", "canceled")
        matches = {it for it in TYPES if fnmatchcase(it, pattern)}
        if not matches:
            raise ValueError(f"One of the types matches no event. The types are: {', '.join(TYPES)}.")
        if matches == {VARIABLE_SET} and not includes_variables:
            raise ValueError(f"The type {VARIABLE_SET} needs includes_variables.")
        chosen |= matches
    return tuple(it for it in TYPES if chosen and (includes_variables if it == VARIABLE_SET else it in chosen))
