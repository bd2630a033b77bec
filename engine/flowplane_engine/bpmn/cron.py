"""Cron expressions of timer cycles, in UTC. They have six fields, from the second to the day of the week."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final

_FIELDS: Final = 6
_MAX_LENGTH: Final = 200
# The 29th of February falls on a given weekday every 28 years, or after 40 around a century.
_MAX_YEARS: Final = 40
# The library takes a range such as 9-9 for the whole field.
_SINGLE_VALUE_RANGE: Final = re.compile(r"\b0*(\w{1,3})-0*\1\b(?:/\d+)?")


def is_cron(text: str) -> bool:
    """Return whether a cycle is meant as a cron expression. ISO 8601 has no spaces."""
    return text.startswith("@") or len(text.split()) > 1


def next_occurrence(text: str, after: int) -> int:
    """Return the first matching time after this one. Both are in milliseconds since 1970.

    Raises:
        ValueError: it is no such expression, or it never matches.
    """
    # Few nodes need the library, so the others save its memory.
    from croniter import croniter  # type: ignore[import-untyped] # noqa: PLC0415

    fields = _SINGLE_VALUE_RANGE.sub(r"\1", text.lower()).split()
    # The library would choose a random value for these.
    is_random = any(part[:1] in ("r", "h") for field in fields for part in field.split(","))
    if is_random or len(text) > _MAX_LENGTH or not (len(fields) == _FIELDS or text.startswith("@")):
        raise ValueError(text)
    start = datetime.fromtimestamp(after // 1000, UTC)
    times = croniter(
        " ".join(fields), start, day_or=False, second_at_beginning=True, max_years_between_matches=_MAX_YEARS
    )
    return round(times.get_next(float)) * 1000  # type: ignore[no-any-return]
