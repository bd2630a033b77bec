"""The properties of dates, times, durations and ranges."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from flowplane_engine.languages.feel import arithmetic
from flowplane_engine.languages.feel.context import Context
from flowplane_engine.languages.feel.days import DAY, HOUR, MINUTE, SECOND, date_of, weekday_of
from flowplane_engine.languages.feel.opaque import OPAQUE, refuse_opaque
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration
from flowplane_engine.languages.feel.values import Range, type_name

_Read = Callable[[Any], Any]


def _part_of(unit: int, whole: int = 0) -> _Read:
    """Return a reader for one signed component of a duration, excluding larger units."""

    def read(duration: Any) -> int:
        position: int = duration.position
        if duration.is_java and type(duration) is TimeDuration:
            # Java rounds down to whole seconds, also below zero.
            position -= position % SECOND
        count = (abs(position) % whole if whole else abs(position)) // unit
        return -count if duration.position < 0 else count

    return read


def _read_second(value: Any) -> Any:
    second = arithmetic.divide(value.nanosecond % MINUTE, SECOND)
    return int(second) if value.is_java else second


def _read_offset(value: Any) -> TimeDuration | None:
    if value.zone is None:
        return None
    return TimeDuration(value.offset * SECOND)


_DATE_PARTS: dict[str, _Read] = {
    "year": lambda value: date_of(value.day)[0],
    "month": lambda value: date_of(value.day)[1],
    "day": lambda value: date_of(value.day)[2],
    "weekday": lambda value: weekday_of(value.day),
}
_TIME_PARTS: dict[str, _Read] = {
    "hour": lambda value: value.nanosecond // HOUR,
    "minute": lambda value: value.nanosecond % HOUR // MINUTE,
    "second": _read_second,
    "time offset": _read_offset,
    "timezone": lambda value: value.zone if isinstance(value.zone, str) else None,
}
_PARTS: dict[type, dict[str, _Read]] = {
    Date: _DATE_PARTS,
    Time: _TIME_PARTS,
    DateTime: _DATE_PARTS | _TIME_PARTS,
    MonthsDuration: {"years": _part_of(12), "months": _part_of(1, 12)},
    TimeDuration: {
        "days": _part_of(DAY),
        "hours": _part_of(HOUR, DAY),
        "minutes": _part_of(MINUTE, HOUR),
        "seconds": lambda value: arithmetic.divide(_part_of(1, MINUTE)(value), SECOND),
    },
    Range: {
        "start": lambda value: value.low,
        "end": lambda value: value.high,
        "start included": lambda value: value.low_included,
        "end included": lambda value: value.high_included,
    },
}
WITHOUT_PROPERTIES = arithmetic.NUMBER_TYPES | {str, bool}


def read_property(value: Any, name: str, context: Context) -> Any:
    """Read a part of a value, or of each item of a list. What has no parts at all gives null.

    Raises:
        LookupError: A date, time, duration or range has none of this name.
    """
    if type(value) is list:
        context.spend(len(value), 10 * len(value))
        return [
            item[name] if type(item) is dict and name in item else read_property(item, name, context) for item in value
        ]
    if value is OPAQUE:
        refuse_opaque(f"the item with {name!r}")
    if type(value) is dict:
        context.check_absent(value, name)
        return value.get(name)
    if value is None or type(value) in WITHOUT_PROPERTIES:
        return None
    parts = _PARTS[type(value)]
    if name not in parts and isinstance(value, Temporal) and value.is_java:
        return context.null(f"a {type_name(value)} has no {name!r}")
    return parts[name](value)
