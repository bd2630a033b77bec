"""Reads and writes points in time. A Date is in UTC, and a DateTime has the offset of the cluster's zone."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta, timezone
from functools import partial
from typing import Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.feel.days import load_zone

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)
_PATTERN_PART: Final = re.compile(r"''|'(?:[^']|'')*+'?|([A-Za-z])\1*")


def from_millis(millis: int) -> datetime:
    """Return the time that is this many milliseconds after 1970 began."""
    return EPOCH + millis * _MILLISECOND


def in_zone(millis: int, zone: str) -> datetime:
    """Like `from_millis`, with a zone's offset. Python would compare two times of one zone by their local times."""
    if not zone:
        return from_millis(millis)
    local = from_millis(millis).astimezone(load_zone(zone))
    return local.replace(tzinfo=timezone(local.utcoffset() or timedelta(), local.tzname() or zone), fold=0)


def to_millis(moment: datetime) -> int:
    """Undo `from_millis`."""
    return (moment - EPOCH) // _MILLISECOND


def read_iso(text: str) -> datetime:
    """Read ISO 8601. A time without an offset is in UTC."""
    moment = datetime.fromisoformat(text)
    return from_millis(to_millis(moment.replace(tzinfo=moment.tzinfo or UTC)))


def write_iso(moment: datetime) -> str:
    """Write ISO 8601 with milliseconds."""
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def format_moment(moment: datetime, pattern: str) -> str:
    """Write a time by a pattern of Joda-Time, such as `yyyy-MM-dd`."""
    return _PATTERN_PART.sub(partial(_format_part, moment), pattern)


def _format_part(moment: datetime, found: re.Match[str]) -> str:
    part = found[0]
    if part == "''":
        return "'"
    if part.startswith("'"):
        return part[1:].removesuffix("'").replace("''", "'")
    # Python keeps the C locale for times, so these names are English.
    names = {"yy": "%y", "YY": "%y", "MMM": "%b", "MMMM": "%B", "E": "%a", "EEE": "%a", "EEEE": "%A", "a": "%p"}
    names |= {"Z": "%z", "z": "%Z"}
    if part == "ZZ":
        offset = moment.strftime("%z")
        return f"{offset[:3]}:{offset[3:5]}"
    if part in names:
        return moment.strftime(names[part])
    if part.startswith("S"):
        return f"{moment.microsecond:06}".ljust(len(part), "0")[: len(part)]
    numbers = {
        "y": moment.year,
        "Y": moment.year,
        "M": moment.month,
        "d": moment.day,
        "H": moment.hour,
        "h": moment.hour % 12 or 12,
        "m": moment.minute,
        "s": moment.second,
    }
    if part[0] not in numbers or part.startswith("MMM"):
        raise EvaluationError(f"{part[:10]!r} is not supported in the pattern of a date")
    return str(numbers[part[0]]).zfill(len(part))
