"""Times in the zone of Camunda 7's models, as Java counts them. The zone "" is UTC.

A *time* is in milliseconds since 1970. A *local time* is what the zone's clocks show, counted as if it were UTC.
When summer time begins, some local times are skipped, and when it ends, some occur twice.

Design: docs/design/camunda7.md#the-time-zone
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.languages.feel import due_time, parse_temporal
from flowplane_engine.languages.feel.days import MILLISECOND, add_months, offset_at
from flowplane_engine.languages.feel.temporal import Date, DateTime

if TYPE_CHECKING:
    from collections.abc import Callable

DAY_MS: Final = 86_400_000

_PERIOD: Final = re.compile(r"(-?)P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(T.+)?")


class Period(NamedTuple):
    """A duration by its parts. All but the milliseconds pass by the calendar."""

    years: int = 0
    months: int = 0
    weeks: int = 0
    days: int = 0
    milliseconds: int = 0

    @property
    def has_days(self) -> bool:
        """Whether its length depends on the zone."""
        return bool(self.years or self.months or self.weeks or self.days)


def read_period(text: str) -> Period | None:
    """Return a duration of ISO 8601, or None for another text. Raises `ValueError` if it is too long."""
    found = _PERIOD.fullmatch(text)
    if found is None:
        return None
    due_time(text, 0)
    sign = -1 if found[1] else 1
    years, months, weeks, days = (sign * int(part or 0) for part in found.groups()[1:5])
    return Period(years, months, weeks, days, sign * due_time(f"P{found[6] or '0D'}", 0))


def find_offset(time: int, zone: str) -> int:
    """Return by how many milliseconds a zone is ahead of UTC."""
    if not zone:
        return 0
    return 1000 * offset_at(zone, time // DAY_MS, time % DAY_MS * MILLISECOND, is_utc=True)


def to_local(time: int, zone: str) -> int:
    """Return the local time of a time."""
    return time + find_offset(time, zone)


def list_times(local: int, zone: str) -> list[int]:
    """Return the times that have a local time, in their order: none, one or two."""
    candidates = {local - find_offset(local + shift, zone) for shift in (-DAY_MS, DAY_MS)}
    return sorted(time for time in candidates if to_local(time, zone) == local)


def from_local(local: int, zone: str, *, is_later: bool = False) -> int:
    """Return the first time with a local time, or the later one. A skipped one moves on by as much as is skipped."""
    if times := list_times(local, zone):
        return times[-1] if is_later else times[0]
    return local - find_offset(local - DAY_MS, zone)


def find_change(earlier: int, later: int, zone: str) -> int:
    """Return when a zone gets the offset that it has at the later time. The earlier one must have another."""
    offset = find_offset(later, zone)
    while later - earlier > 1:
        middle = (earlier + later) // 2
        if find_offset(middle, zone) == offset:
            later = middle
        else:
            earlier = middle
    return later


def add_as_joda(time: int, period: Period, zone: str) -> int:
    """Add a period as Joda-Time does, which `dateTime()` and the dates of user tasks use."""
    for months in filter(None, (12 * period.years, period.months)):
        time = from_local(_add_months(to_local(time, zone), months), zone)
    for days in filter(None, (7 * period.weeks, period.days)):
        time = from_local(to_local(time, zone) + days * DAY_MS, zone)
    return time + period.milliseconds


def add_as_calendar(time: int, period: Period, zone: str) -> int:
    """Add a period as Java's Calendar does, which timers use. Days that end at a skipped local time end before it."""
    if months := 12 * period.years + period.months:
        time = from_local(_add_months(to_local(time, zone), months), zone, is_later=True)
    if days := 7 * period.weeks + period.days:
        local = to_local(time, zone) + days * DAY_MS
        time += days * DAY_MS
        corrected = local - find_offset(time, zone)
        if to_local(corrected, zone) // DAY_MS == local // DAY_MS:
            time = corrected
    return time + period.milliseconds


def _add_months(local: int, months: int) -> int:
    return add_months(local // DAY_MS, months) * DAY_MS + local % DAY_MS


def is_local(value: Any) -> bool:
    """Return whether a value or its text is a date, or a date and time without an offset. Raises `ValueError`."""
    if isinstance(value, str):
        value = None if _PERIOD.fullmatch(value) else parse_temporal(value)
    return isinstance(value, Date) or (isinstance(value, DateTime) and value.zone is None)


def find_due(value: Any, now: int, zone: str, add: Callable[[int, Period, str], int] = add_as_calendar) -> int:
    """Like FEEL's `due_time`, but days and local times are those of a zone. Raises `ValueError`."""
    due = due_time(value, now)
    if not zone:
        return due
    if isinstance(value, str) and (period := read_period(value)):
        return add(now, period, zone)
    return from_local(due, zone) if is_local(value) else due
