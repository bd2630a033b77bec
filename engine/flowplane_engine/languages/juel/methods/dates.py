"""The functions `now()` and `dateTime()`, and the methods of their results."""

from __future__ import annotations

import calendar
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

from flowplane_engine.languages.juel.coercion import to_whole
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.methods.table import FUNCTIONS, define
from flowplane_engine.languages.juel.moments import format_moment, from_millis, to_millis
from flowplane_engine.languages.juel.values import Date, Long

_MONTHS: Final = {"Years": 12, "Months": 1}
_DURATIONS: Final = {
    "Weeks": timedelta(weeks=1),
    "Days": timedelta(days=1),
    "Hours": timedelta(hours=1),
    "Minutes": timedelta(minutes=1),
    "Seconds": timedelta(seconds=1),
    "Millis": timedelta(milliseconds=1),
}


def _shift(unit: str, sign: int, run: Run, moment: datetime, count: int) -> datetime:
    if unit in _DURATIONS:
        return moment + sign * count * _DURATIONS[unit]
    months = moment.month - 1 + sign * count * _MONTHS[unit]
    first = moment.replace(year=moment.year + months // 12, month=months % 12 + 1, day=1)
    return first.replace(day=min(moment.day, calendar.monthrange(first.year, first.month)[1]))


def _with_time(run: Run, moment: datetime, hour: int, minute: int, second: int, millis: int) -> datetime:
    return moment.replace(hour=hour, minute=minute, second=second, microsecond=1000 * millis)


def _read_instant(run: Run, value: Any) -> int:
    if value is None:
        return run.context.now_ms
    return to_millis(value) if isinstance(value, datetime) else to_whole(value)


def _format(run: Run, moment: datetime, pattern: str) -> str:
    run.context.spend(5 * len(pattern))
    return format_moment(moment, pattern)


define(
    FUNCTIONS,
    {
        "now()": lambda run, _: Date(from_millis(run.context.now_ms)),
        "dateTime()": lambda run, _: from_millis(run.context.now_ms),
    },
)
define(
    "Date",
    {
        "getTime()": lambda _, date: Long(to_millis(date.moment)),
        "before(Date)": lambda _, date, other: date.moment < other.moment,
        "after(Date)": lambda _, date, other: date.moment > other.moment,
    },
)
define("DateTime", {f"plus{unit}(int)": partial(_shift, unit, 1) for unit in (*_MONTHS, *_DURATIONS)})
define("DateTime", {f"minus{unit}(int)": partial(_shift, unit, -1) for unit in (*_MONTHS, *_DURATIONS)})
define(
    "DateTime",
    {
        "toDate()": lambda _, moment: Date(moment),
        "toString(String)": _format,
        "isBefore(Object)": lambda run, moment, other: to_millis(moment) < _read_instant(run, other),
        "isAfter(Object)": lambda run, moment, other: to_millis(moment) > _read_instant(run, other),
        "getMillis()": lambda _, moment: Long(to_millis(moment)),
        "getYear()": lambda _, moment: moment.year,
        "getMonthOfYear()": lambda _, moment: moment.month,
        "getDayOfMonth()": lambda _, moment: moment.day,
        "getDayOfWeek()": lambda _, moment: moment.isoweekday(),
        "getHourOfDay()": lambda _, moment: moment.hour,
        "getMinuteOfHour()": lambda _, moment: moment.minute,
        "withMillis(long)": lambda _, moment, millis: from_millis(millis),
        "withDayOfMonth(int)": lambda _, moment, day: moment.replace(day=day),
        "withHourOfDay(int)": lambda _, moment, hour: moment.replace(hour=hour),
        "withMinuteOfHour(int)": lambda _, moment, minute: moment.replace(minute=minute),
        "withSecondOfMinute(int)": lambda _, moment, second: moment.replace(second=second),
        "withTime(int, int, int, int)": _with_time,
        "withTimeAtStartOfDay()": lambda run, moment: _with_time(run, moment, 0, 0, 0, 0),
    },
)
