"""Functions for dates, times and durations."""

from __future__ import annotations

import re
from typing import Any

from flowplane_engine.languages.feel import days
from flowplane_engine.languages.feel.arithmetic import Number, drop_scale
from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.days import SECOND, date_of, day_of
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration, Zone
from flowplane_engine.languages.feel.temporal_arithmetic import at_ms
from flowplane_engine.languages.feel.temporal_text import count_time, parse_temporal

_OFFSET = re.compile(r"(?:UTC|GMT|UT)?(?P<sign>[-+])(?P<hours>\d\d?)(?::?(?P<minutes>[0-5]\d))?", re.ASCII)
# Java writes a negative duration with a sign before each part.
_NEGATIVE_PARTS = re.compile(r"P(?:T?-[\d.]+[YMDHS])+")
_MAX_YEAR = 999_999_999
_WEEKDAYS = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_MONTHS = (
    "January", "February", "March", "April", "May", "June",
    "July", "August", "September", "October", "November", "December",
)  # fmt: skip


def _parse(value: Any) -> Any:
    if type(value) is not str:
        return value
    try:
        return parse_temporal(value)
    except ValueError as error:
        raise ValueError(str(error)) from None


@builtin("now()", takes_context=True)
def now(context: Context) -> DateTime:
    """Return the time of the context, in UTC."""
    moment = at_ms(context.now_ms)
    return DateTime.from_utc(moment.position, context.clock_zone) if context.clock_zone else moment


@builtin("today()", takes_context=True)
def today(context: Context) -> Date:
    """Return the date of the context, in UTC."""
    return Date(now(context).day)


@builtin("date(from: string|date|date and time)")
def to_date(value: Any) -> Date:
    """Read a date, or take it from a date and time."""
    value = _parse(value)
    if not isinstance(value, Date | DateTime):
        raise ValueError("the text is not a date")
    return Date(value.day)


@builtin("date(year: number, month: number, day: number)")
def make_date(year: Number, month: Number, day: Number) -> Date:
    """Create a date from its parts."""
    if not -_MAX_YEAR <= year <= _MAX_YEAR:
        raise ValueError("the year is out of range")
    return Date(day_of(int(year), int(month), int(day)))


@builtin("time(from: string|time|date|date and time)")
def to_time(value: Any) -> Time:
    """Read a time, or take it from a date and time; a date is its midnight in UTC."""
    value = _parse(value)
    if isinstance(value, Date):
        return Time(0, 0)
    if not isinstance(value, Time | DateTime):
        raise ValueError("the text is not a time")
    return Time(value.nanosecond, value.zone)


@builtin("time(hour: number, minute: number, second: number, offset?: days and time duration|null)")
def make_time(hour: Number, minute: Number, second: Number, offset: TimeDuration | None = None) -> Time:
    """Create a time from its parts."""
    zone: Zone = None if offset is None else int(offset.position / SECOND)
    return Time(count_time(int(hour), int(minute), int(second * SECOND), zone) % days.DAY, zone)


@builtin("date and time(from: string|date|date and time)")
def to_date_time(value: Any) -> DateTime:
    """Read a date and time; a date alone is its midnight."""
    value = _parse(value)
    if isinstance(value, Date):
        return DateTime(value.day, 0)
    if not isinstance(value, DateTime):
        raise ValueError("the text is not a date and time")
    return value


@builtin("date and time(date: date|date and time, time: time)")
def join_date_time(date: Date | DateTime, time: Time) -> DateTime:
    """Create a date and time from a date and a time."""
    return DateTime(date.day, time.nanosecond, time.zone)


@builtin("date and time(date: date and time, timezone: string)")
def move_to_zone(moment: DateTime, zone: str) -> DateTime:
    """Return the same moment in another time zone; a local time without a zone is taken in UTC."""
    if offset := _OFFSET.fullmatch(zone):
        seconds = int(offset["hours"]) * 3600 + int(offset["minutes"] or 0) * 60
        count_time(0, 0, 0, seconds)
        return DateTime.from_utc(moment.position, -seconds if offset["sign"] == "-" else seconds)
    return DateTime.from_utc(moment.position, 0 if zone == "Z" else zone)


@builtin("duration(from: string|duration)")
def to_duration(value: Any) -> Temporal:
    """Read a duration."""
    if type(value) is str and value.startswith(("P", "-P")):
        value = f"-{value.replace('-', '')}" if _NEGATIVE_PARTS.fullmatch(value) else value.upper()
    value = _parse(value)
    if not isinstance(value, MonthsDuration | TimeDuration):
        raise ValueError("the text is not a duration")
    return value


@builtin("cycle(interval: duration)")
def make_endless_cycle(interval: Temporal) -> str:
    """Write the cycle of a timer that repeats forever."""
    return f"R/{interval}"


@builtin("cycle(repetitions: number, interval: duration)")
def make_cycle(repetitions: Number, interval: Temporal) -> str:
    """Write the cycle of a timer that happens this many times."""
    return f"R{drop_scale(repetitions)}/{interval}"


@builtin("years and months duration(from: date|date and time, to: date|date and time)")
def months_between(start: Date | DateTime, end: Date | DateTime) -> MonthsDuration:
    """Return the whole months from one date to another."""
    if start.day > end.day:
        return MonthsDuration(-months_between(end, start).position)
    start_year, start_month, start_day = date_of(start.day)
    end_year, end_month, end_day = date_of(end.day)
    return MonthsDuration((end_year - start_year) * 12 + end_month - start_month - (end_day < start_day))


@builtin("day of year(date: date|date and time)")
def day_of_year(date: Date | DateTime) -> int:
    """Return the day of its year."""
    return days.day_of_year(date.day)


@builtin("day of week(date: date|date and time)")
def day_of_week(date: Date | DateTime) -> str:
    """Return the name of the day."""
    return _WEEKDAYS[days.weekday_of(date.day) - 1]


@builtin("month of year(date: date|date and time)")
def month_of_year(date: Date | DateTime) -> str:
    """Return the name of the month."""
    return _MONTHS[date_of(date.day)[1] - 1]


@builtin("week of year(date: date|date and time)")
def week_of_year(date: Date | DateTime) -> int:
    """Return the week of its year, as ISO 8601 counts it."""
    return days.week_of_year(date.day)


@builtin("last day of month(date: date|date and time)")
def last_day_of_month(date: Date | DateTime) -> Date:
    """Return the last day of the same month."""
    first = date.day - date_of(date.day)[2] + 1
    return Date(days.add_months(first, 1) - 1)
