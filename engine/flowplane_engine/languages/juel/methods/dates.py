"""The functions `now()` and `dateTime()`, and the methods of their results."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import Any, Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.coercion import to_whole
from flowplane_engine.languages.juel.host import Run
from flowplane_engine.languages.juel.methods.table import FUNCTIONS, define
from flowplane_engine.languages.juel.moments import format_moment, from_millis, in_zone, to_millis
from flowplane_engine.languages.juel.values import Date, Long
from flowplane_engine.languages.local_times import Period, add_as_joda, from_local, list_times

_UNITS: Final = {
    "Years": Period(years=1),
    "Months": Period(months=1),
    "Weeks": Period(weeks=1),
    "Days": Period(days=1),
    "Hours": Period(milliseconds=3_600_000),
    "Minutes": Period(milliseconds=60_000),
    "Seconds": Period(milliseconds=1000),
    "Millis": Period(milliseconds=1),
}


def _shift(unit: Period, sign: int, run: Run, moment: datetime, count: int) -> datetime:
    period = Period(*(sign * count * part for part in unit))
    return in_zone(add_as_joda(to_millis(moment), period, run.context.zone), run.context.zone)


def _set_local(run: Run, changed: datetime) -> datetime:
    """Of a local time that occurs twice, Joda-Time takes the one with the former offset."""
    zone = run.context.zone
    local = to_millis(changed.replace(tzinfo=UTC))
    keeps_offset = to_millis(changed) in list_times(local, zone)
    return in_zone(to_millis(changed) if keeps_offset else from_local(local, zone), zone)


def _set_part(name: str, run: Run, moment: datetime, value: int) -> datetime:
    part: dict[str, Any] = {name: value}
    changed = _set_local(run, moment.replace(**part))
    if getattr(changed, name) != value:
        raise EvaluationError(f"the clocks of {run.context.zone} skip the {name} {value} on {moment:%Y-%m-%d}")
    return changed


def _with_time(run: Run, moment: datetime, hour: int, minute: int, second: int, millis: int) -> datetime:
    return _set_local(run, moment.replace(hour=hour, minute=minute, second=second, microsecond=1000 * millis))


def _start_day(run: Run, moment: datetime) -> datetime:
    midnight = moment.replace(hour=0, minute=0, second=0, microsecond=0, tzinfo=UTC)
    return in_zone(from_local(to_millis(midnight), run.context.zone), run.context.zone)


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
        "dateTime()": lambda run, _: in_zone(run.context.now_ms, run.context.zone),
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
define("DateTime", {f"plus{name}(int)": partial(_shift, unit, 1) for name, unit in _UNITS.items()})
define("DateTime", {f"minus{name}(int)": partial(_shift, unit, -1) for name, unit in _UNITS.items()})
define(
    "DateTime",
    {
        "toDate()": lambda _, moment: Date(moment.astimezone(UTC)),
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
        "withMillis(long)": lambda run, moment, millis: in_zone(millis, run.context.zone),
        "withDayOfMonth(int)": partial(_set_part, "day"),
        "withHourOfDay(int)": partial(_set_part, "hour"),
        "withMinuteOfHour(int)": partial(_set_part, "minute"),
        "withSecondOfMinute(int)": partial(_set_part, "second"),
        "withTime(int, int, int, int)": _with_time,
        "withTimeAtStartOfDay()": _start_day,
    },
)
