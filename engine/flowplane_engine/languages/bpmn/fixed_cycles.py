"""Cycles as Camunda 7 counts them: each time is one interval after the one before, in UTC, whenever that has fired.

A timer stores such a cycle as its first due time and its interval, as in `2030-01-01T06:00:00.000Z/P1M`.
"""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Final, NamedTuple

from flowplane_engine.languages.feel import due_time

_MONTHS: Final = re.compile(r"P[^T]*[1-9]\d*[YM]")
# Months differ in length, so they are added one by one. This bounds the work for a start that is centuries ago.
_MAX_ADDITIONS: Final = 2400
_EPOCH: Final = datetime(1970, 1, 1)  # noqa: DTZ001 - the text gets its "Z" below


class Occurrence(NamedTuple):
    """A time of a cycle. The cycle's start has the number 0."""

    due: int
    number: int


def write_cycle(start: int, interval: str) -> str:
    """Return a cycle as a timer stores it."""
    return f"{(_EPOCH + timedelta(milliseconds=start)).isoformat(timespec='milliseconds')}Z/{interval}"


def is_fixed(cycle: str) -> bool:
    """Return whether `write_cycle` has written a timer's interval."""
    return cycle.count("/") == 1 and "Z/P" in cycle


@lru_cache(64)
def find_occurrence(cycle: str, after: int) -> Occurrence:
    """Return a cycle's first time after this one. Raises `ValueError`."""
    start, interval = cycle.split("/")
    due = due_time(start, 0)
    if not _MONTHS.match(interval):
        length = due_time(interval, 0)
        number = max((after - due) // length + 1, 0)
        return Occurrence(due_time(interval, due + (number - 1) * length) if number else due, number)
    for number in range(_MAX_ADDITIONS):
        if due > after:
            return Occurrence(due, number)
        due = due_time(interval, due)
    raise ValueError(f"the cycle began too long ago: {cycle}")


def count_back(end: int, interval: str, limit: int | None, now: int) -> Occurrence:
    """Return the next time of a cycle that is counted from its end, and how many follow. Raises `ValueError`."""
    length = due_time(interval, 0)
    if length <= 0:
        raise ValueError(f"an interval must be positive: {interval}")
    if not _MONTHS.match(interval):
        number = (end - now) // length
        if limit is not None:
            number = min(number, limit)
        return Occurrence(end - number * length, number)
    due = end
    for number in range(_MAX_ADDITIONS):
        earlier = due_time(f"-{interval}", due)
        if number == limit or earlier <= now:
            return Occurrence(due, number)
        if due_time(interval, earlier) != due:
            raise ValueError("a timer counts forwards, so each month must have the day of its end")
        due = earlier
    raise ValueError("the cycle ends too late")
