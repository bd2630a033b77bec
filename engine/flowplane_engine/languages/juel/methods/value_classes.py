"""The methods of `java.time` and of a UUID."""

from __future__ import annotations

import calendar
from dataclasses import replace
from datetime import UTC
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel.days import load_zone
from flowplane_engine.languages.juel.java_times import (
    DAY,
    HOUR,
    MINUTE,
    MONTHS,
    SECOND,
    TIME_KINDS,
    WEEKDAYS,
    Constant,
    JavaTime,
    count_nanos,
    make_offset,
    split_period,
)
from flowplane_engine.languages.juel.methods.table import METHODS, call, define
from flowplane_engine.languages.juel.moments import to_millis
from flowplane_engine.languages.juel.values import Date, Long, split_uuid

if TYPE_CHECKING:
    from flowplane_engine.languages.juel.host import Run

_MOMENTS: Final = "LocalDateTime OffsetDateTime ZonedDateTime"
_DAYS: Final = f"LocalDate {_MOMENTS}"
_CLOCKS: Final = f"LocalTime {_MOMENTS}"


def _set_clock(time: JavaTime, nanos: int) -> JavaTime:
    """In a zone, a reading that occurs twice keeps its offset, and one that is skipped moves behind the gap."""
    moved = replace(time, nanos=nanos)
    if not time.zone:
        return moved
    zone = load_zone(time.zone)
    before, after = (zone.utcoffset(moved.reading.replace(fold=fold)) for fold in (0, 1))
    assert before is not None
    assert after is not None
    if before > after and time.offset == after.total_seconds():
        return moved
    return _add_nanos(replace(moved, offset=int(before.total_seconds())), 0)


def _add_nanos(time: JavaTime, nanos: int) -> JavaTime:
    if time.kind == "LocalTime":
        return replace(time, nanos=(time.nanos + nanos) % DAY)
    if not time.zone:
        return replace(time, nanos=time.nanos + nanos)
    instant = JavaTime("Instant", time.instant + nanos)
    shift = instant.reading.replace(tzinfo=UTC).astimezone(load_zone(time.zone)).utcoffset()
    assert shift is not None
    offset = int(shift.total_seconds())
    return replace(time, nanos=instant.nanos + offset * SECOND, offset=offset)


def _add_time(unit: int, run: Run, time: JavaTime, count: int) -> JavaTime:
    return _add_nanos(time, count * unit)


def _add_days(unit: int, run: Run, time: JavaTime, count: int) -> JavaTime:
    return _set_clock(time, time.nanos + count * unit * DAY)


def _add_months(unit: int, run: Run, time: JavaTime, count: int) -> JavaTime:
    reading = time.reading
    years, month = divmod(reading.month - 1 + count * unit, 12)
    first = reading.replace(year=reading.year + years, month=month + 1, day=1)
    day = first.replace(day=min(reading.day, calendar.monthrange(first.year, first.month)[1]))
    return _set_clock(time, count_nanos(day) + time.nanos % DAY)


def _with_day(run: Run, time: JavaTime, day: int) -> JavaTime:
    return _set_clock(time, count_nanos(time.reading.replace(day=day)) + time.nanos % DAY)


def _get_weekday(run: Run, time: JavaTime) -> Constant:
    number = time.reading.isoweekday()
    return Constant("DayOfWeek", WEEKDAYS[number - 1], number)


def _get_zone(run: Run, time: JavaTime) -> Constant:
    return Constant("ZoneRegion", time.zone) if time.zone else make_offset(time.offset)


for _owners, _add, _units in (
    (_DAYS, _add_months, {"Years": 12, "Months": 1}),
    (_DAYS, _add_days, {"Weeks": 7, "Days": 1}),
    ("Duration", _add_time, {"Days": DAY}),
    (f"{_CLOCKS} Duration", _add_time, {"Hours": HOUR, "Minutes": MINUTE}),
    (f"{_CLOCKS} Duration Instant", _add_time, {"Seconds": SECOND}),
    ("Duration Instant", _add_time, {"Millis": SECOND // 1000}),
):
    define(_owners, {f"plus{name}(long)": partial(_add, unit) for name, unit in _units.items()})
    define(_owners, {f"minus{name}(long)": partial(_add, -unit) for name, unit in _units.items()})
for _kind in f"{_DAYS} LocalTime Instant".split():
    define(
        _kind,
        {
            f"isBefore({_kind})": lambda _, time, other: time.instant < other.instant,
            f"isAfter({_kind})": lambda _, time, other: time.instant > other.instant,
        },
    )
define(
    _DAYS,
    {
        "withDayOfMonth(int)": _with_day,
        "getYear()": lambda _, time: time.reading.year,
        "getMonth()": lambda _, time: Constant("Month", MONTHS[time.reading.month - 1], time.reading.month),
        "getMonthValue()": lambda _, time: time.reading.month,
        "getDayOfMonth()": lambda _, time: time.reading.day,
        "getDayOfYear()": lambda _, time: time.reading.timetuple().tm_yday,
        "getDayOfWeek()": _get_weekday,
    },
)
define("LocalDate", {"isLeapYear()": lambda _, time: calendar.isleap(time.reading.year)})
define(
    f"{_CLOCKS} OffsetTime",
    {
        "getHour()": lambda _, time: time.reading.hour,
        "getMinute()": lambda _, time: time.reading.minute,
        "getSecond()": lambda _, time: time.reading.second,
    },
)
define(f"{_CLOCKS} OffsetTime Instant Duration", {"getNano()": lambda _, time: time.nanos % SECOND})
define("OffsetTime OffsetDateTime ZonedDateTime", {"getOffset()": lambda _, time: make_offset(time.offset)})
define("ZonedDateTime", {"getZone()": _get_zone})
define("Instant", {"getEpochSecond()": lambda _, time: Long(time.nanos // SECOND)})
define(
    "Duration",
    {
        "getSeconds()": lambda _, time: Long(time.nanos // SECOND),
        "isZero()": lambda _, time: time.nanos == 0,
        "isNegative()": lambda _, time: time.nanos < 0,
    },
)
define(
    "Period",
    {
        "getYears()": lambda _, period: split_period(period.text)[0],
        "getMonths()": lambda _, period: split_period(period.text)[1],
        "getDays()": lambda _, period: split_period(period.text)[2],
    },
)
define("DayOfWeek Month", {"getValue()": lambda _, constant: constant.number})
define("ZoneOffset ZoneRegion", {"getId()": lambda _, zone: zone.text})
define("ZoneOffset", {"getTotalSeconds()": lambda _, zone: zone.number})
define(
    "UUID",
    {
        "getMostSignificantBits()": lambda _, uuid: Long(split_uuid(uuid)[0]),
        "getLeastSignificantBits()": lambda _, uuid: Long(split_uuid(uuid)[1]),
    },
)


def _call_on_date_time(name: str, run: Run, date: Date, argument: Any) -> Any:
    moment = call(run, "DateTime", "withMillis", date.moment, [to_millis(date.moment)])
    return call(
        run, "DateTime", name, moment, [Long(to_millis(argument.moment)) if type(argument) is Date else argument]
    )


# A variable holds a DateTime as a Date. A deployment cannot tell it from a value of `java.time` with the same methods.
for (_name, _count), _methods in list(METHODS.items()):
    if _count == 1 and "DateTime" in _methods and "Date" not in _methods and not _methods.keys().isdisjoint(TIME_KINDS):
        define("Date", {f"{_name}(Object)": partial(_call_on_date_time, _name)})
