"""Arithmetic on dates, times and durations."""

from __future__ import annotations

import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from flowplane_engine.languages.feel.days import DAY, MILLISECOND, add_months
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration
from flowplane_engine.languages.feel.temporal_text import parse_temporal

_DURATIONS = (MonthsDuration, TimeDuration)
_DAY_MS = DAY // MILLISECOND
_LATEST_MS = 253_402_300_799_999
# Months together with days or hours, as in P1M15D: a timer can have both, a duration of FEEL cannot.
_MIXED_DURATION = re.compile(r"(?P<prefix>-?P)(?P<months>\d+Y(?:\d+M)?|\d+M)(?P<rest>(?:\d+[WD]|T).*)")


def add(left: Any, right: Any) -> Temporal:
    """Add a duration to a date, a time or a duration; the duration may come first."""
    if isinstance(left, _DURATIONS) and not isinstance(right, _DURATIONS):
        left, right = right, left
    return _shift(left, right, 1)


def subtract(left: Any, right: Any) -> Temporal:
    """Subtract a duration, or return the duration between two dates or times."""
    if isinstance(right, _DURATIONS):
        return _shift(left, right, -1)
    # When combined with a date and time, a date means its midnight in UTC.
    if isinstance(left, Date) and isinstance(right, DateTime):
        left = DateTime(left.day, 0, 0)
    elif isinstance(left, DateTime) and isinstance(right, Date):
        right = DateTime(right.day, 0, 0)
    start, end = common_positions(right, left)
    return TimeDuration(end - start)


def scale(duration: Any, number: Any, operation: Callable[[Any, Any], Any]) -> Temporal:
    """Multiply or divide a duration by a number, truncating to its smallest unit."""
    if not isinstance(duration, _DURATIONS) or not (type(number) is int or isinstance(number, Decimal)):
        raise TypeError("only durations can be multiplied and divided, and only by numbers")
    return type(duration)(int(operation(duration.position, number)))


def common_positions(left: Any, right: Any) -> tuple[int, int]:
    """Return the positions of two values of the same type."""
    if not isinstance(left, Temporal) or not left.is_comparable(right):
        raise TypeError("dates, times and durations must have the same type")
    return left.position, right.position


def due_time(value: Any, now_ms: int) -> int:
    """Return the milliseconds since 1970 of a date and time, or of a duration from now; both may be ISO text.

    A local time without a zone, and a date, are taken in UTC.

    Raises:
        ValueError: The value names no point in time, or one beyond the year 9999.
    """
    if isinstance(value, str):
        if mixed := _MIXED_DURATION.fullmatch(value):
            now_ms = due_time(mixed["prefix"] + mixed["months"], now_ms)
            value = mixed["prefix"] + mixed["rest"]
        value = parse_temporal(value)
    if not isinstance(value, Date | DateTime | MonthsDuration | TimeDuration):
        raise ValueError(f"{value!r} is neither a date and time nor a duration")
    try:
        moment = _shift(at_ms(now_ms), value, 1) if isinstance(value, _DURATIONS) else value
        due_ms = moment.position // MILLISECOND
    except OverflowError:
        due_ms = _LATEST_MS + 1
    if abs(due_ms) > _LATEST_MS:
        raise ValueError(f"{value!r} is beyond the year 9999")
    return due_ms


def at_ms(ms: int) -> DateTime:
    """Return the date and time in UTC, this many milliseconds after 1970 began."""
    return DateTime(ms // _DAY_MS, ms % _DAY_MS * MILLISECOND, 0)


def _move_to_day(start: DateTime, day: int) -> DateTime:
    if start.is_java:
        # Where the end of summer time repeats an hour, Java keeps the offset.
        moved = DateTime.from_utc(start.exact_position + (day - start.day) * DAY, start.zone)
        if moved.offset == start.offset:
            return moved
    return DateTime(day, start.nanosecond, start.zone)


def _shift(start: Any, duration: Any, sign: int) -> Temporal:
    if not isinstance(duration, _DURATIONS):
        raise TypeError("only a duration can be added")
    distance = sign * duration.position
    if isinstance(start, _DURATIONS) and type(start) is type(duration):
        return type(start)(start.position + distance)
    if isinstance(duration, MonthsDuration):
        if isinstance(start, Date):
            return Date(add_months(start.day, distance))
        if isinstance(start, DateTime):
            return _move_to_day(start, add_months(start.day, distance))
    else:
        if isinstance(start, Date):
            return Date((start.position + distance) // DAY)
        if isinstance(start, Time):
            return Time((start.nanosecond + distance) % DAY, start.zone, start.offset if start.is_java else None)
        if isinstance(start, DateTime):
            if isinstance(start.zone, str):  # real time goes by: summer time may begin or end in between
                position = start.exact_position if start.is_java else start.position
                return DateTime.from_utc(position + distance, start.zone)
            local = start.day * DAY + start.nanosecond + distance
            return DateTime(local // DAY, local % DAY, start.zone)
    raise TypeError("this cannot be moved by a duration")
