"""Converts between the times of FEEL in Camunda 7's decisions, and Java's Dates and classes of `java.time`."""

from __future__ import annotations

from typing import Any

from flowplane_engine.languages.bpmn.assignments import read_time, write_time
from flowplane_engine.languages.feel import EvaluationError, as_text, due_time, parse_temporal
from flowplane_engine.languages.feel.temporal import Date, DateTime, Temporal, Time, TimeDuration
from flowplane_engine.languages.juel import values
from flowplane_engine.languages.juel.java_times import DAY, Constant, JavaTime, make_period
from flowplane_engine.languages.juel.java_times import read_time as read_java_time
from flowplane_engine.languages.juel.moments import read_iso
from flowplane_engine.languages.local_times import to_local


def read_date(text: str, zone: str) -> Any:
    """Return a Date as a local time, because tables compare it with times that have no zone. Raises `ValueError`."""
    stored = read_time(text, zone)
    if zone:
        try:
            stored = write_time(to_local(due_time(stored, 0), zone))
        except OverflowError:
            raise ValueError("the local time is beyond the year 9999") from None
    return parse_temporal(stored.removesuffix("Z"))


def write_date(value: Any, zone: str) -> str:
    """Return a date and time of FEEL as a Date is stored. Raises `ValueError`."""
    return read_time(as_text(value), zone)


def write_as_java(value: Temporal, type_ref: str, zone: str) -> values.Date | JavaTime | Constant:
    """Return a time or a duration in its class of Java. Only the type `date` makes a Date. Raises `EvaluationError`."""
    try:
        return values.Date(read_iso(write_date(value, zone))) if type_ref == "date" else _to_java_time(value)
    except ValueError, OverflowError:
        raise EvaluationError(f"{value} is outside the years 1 to 9999, or too long for a Duration") from None


def _to_java_time(value: Temporal) -> JavaTime | Constant:
    match value:
        case Date():
            return JavaTime("LocalDate", value.day * DAY)
        case Time():
            return JavaTime("LocalTime" if value.zone is None else "OffsetTime", value.nanosecond, value.offset)
        case DateTime():
            return read_java_time("LocalDateTime" if value.zone is None else "ZonedDateTime", value.write_iso())
        case TimeDuration():
            return JavaTime("Duration", value.position)
    years, months = divmod(abs(value.position), 12)
    return make_period(-years, -months) if value.position < 0 else make_period(years, months)
