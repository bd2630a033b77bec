"""Converts between Camunda 7's Dates and the local times that FEEL has for them in its decisions."""

from __future__ import annotations

from typing import Any

from flowplane_engine.languages.bpmn.assignments import read_time, write_time
from flowplane_engine.languages.feel import as_text, due_time, parse_temporal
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
