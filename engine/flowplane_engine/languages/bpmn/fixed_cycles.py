"""Cycles as Camunda 7 counts them: each time is one interval after the one before, whenever that has fired.

A timer stores such a cycle as its first due time and its interval, as in `2030-01-01T06:00:00.000Z/P1M`.
"""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Final, NamedTuple

from flowplane_engine.languages.feel import due_time
from flowplane_engine.languages.local_times import (
    DAY_MS,
    Period,
    add_as_calendar,
    find_due,
    find_offset,
    from_local,
    read_period,
    to_local,
)

_MONTHS: Final = re.compile(r"P[^T]*[1-9]\d*[YM]")
# Months differ in length, so they are added one by one. This bounds the work for a start that is centuries ago.
_MAX_ADDITIONS: Final = 2400
# In a zone, each change of summer time takes some additions too. This allows for some centuries.
_MAX_STRIDES: Final = 20_000
# No zone changes its offset and returns to it within this time.
_STRIDE_MS: Final = 14 * DAY_MS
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


def read_fixed(cycle: str) -> tuple[int, str]:
    """Undo `write_cycle`."""
    start, interval = cycle.split("/")
    return due_time(start, 0), interval


@lru_cache(64)
def find_occurrence(cycle: str, after: int, zone: str = "") -> Occurrence:
    """Return a cycle's first time after this one. Its days are those of the zone. Raises `ValueError`."""
    due, interval = read_fixed(cycle)
    if not _MONTHS.match(interval):
        if zone and (period := read_period(interval)) and period.has_days:
            return _count_days(due, interval, period, after, zone)
        length = due_time(interval, 0)
        number = max((after - due) // length + 1, 0)
        return Occurrence(due_time(interval, due + (number - 1) * length) if number else due, number)
    for number in range(_MAX_ADDITIONS):
        if due > after:
            return Occurrence(due, number)
        due = find_due(interval, due, zone)
    raise ValueError(f"the cycle began too long ago: {cycle}")


def _count_days(due: int, interval: str, period: Period, after: int, zone: str) -> Occurrence:
    """A skipped local time shifts all later times, so they cannot be computed from the start alone."""
    length = due_time(interval, 0)
    number = 0
    for _ in range(_MAX_STRIDES):
        if due > after:
            return Occurrence(due, number)
        count = min(_STRIDE_MS, after - due) // length
        if count > 1 and find_offset(due, zone) == find_offset(due + count * length, zone):
            due += count * length
            number += count
        else:
            # This raises at the end of the calendar.
            due_time(interval, due)
            due = add_as_calendar(due, period, zone)
            number += 1
    raise ValueError(f"the cycle began too long ago: {interval}")


def count_back(end: int, interval: str, limit: int | None, now: int, zone: str = "") -> Occurrence:
    """Return the next time of a cycle that is counted from its end, and how many follow. Raises `ValueError`."""
    if zone and (period := read_period(interval)) and period.has_days:
        local, number = count_back(to_local(end, zone), interval, limit, to_local(now, zone))
        return Occurrence(from_local(local, zone) if number else end, number)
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
