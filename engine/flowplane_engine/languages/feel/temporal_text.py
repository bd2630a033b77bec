"""Reads dates, times and durations from ISO 8601 text."""

from __future__ import annotations

import re

from flowplane_engine.languages.feel.days import DAY, HOUR, MILLISECOND, MINUTE, SECOND, day_of
from flowplane_engine.languages.feel.temporal import Date, DateTime, MonthsDuration, Temporal, Time, TimeDuration, Zone

_MAX_OFFSET = 18 * 3600

_DATE = r"(?P<year>-?(?:[1-9]\d{4,8}|\d{4}))-(?P<month>\d\d)-(?P<day>\d\d)"
_TIME = r"(?P<hour>\d\d):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:\.(?P<fraction>\d+))?)?"
_ZONE = r"(?:(?P<offset>Z|[-+]\d\d:\d\d(?::\d\d)?)|@(?P<zone>[\w/+-]+))?"
_DATE_PATTERN = re.compile(_DATE, re.ASCII)
_TIME_PATTERN = re.compile(f"T?{_TIME}{_ZONE}", re.ASCII)
# Java and RFC 9557 write the name of the zone after the offset: 2024-03-30T12:00:00+01:00[Europe/Berlin].
_DATE_TIME_PATTERN = re.compile(rf"{_DATE}T{_TIME}{_ZONE}(?:(?<=[\dZ])\[(?P<zone_name>[\w/+-]+)\])?", re.ASCII)
_MONTHS_PATTERN = re.compile(r"(?P<sign>-?)P(?=\d)(?:(?P<years>\d+)Y)?(?:(?P<months>\d+)M)?", re.ASCII)
_DURATION_PATTERN = re.compile(
    r"(?P<sign>-?)P(?=.)(?:(?P<weeks>\d+)W)?(?:(?P<days>\d+)D)?"
    r"(?:T(?=\d)(?:(?P<hours>\d+)H)?(?:(?P<minutes>\d+)M)?(?:(?P<seconds>\d+)(?:\.(?P<fraction>\d*))?S)?)?",
    re.ASCII,
)


def parse_temporal(text: str) -> Temporal:
    """Read a date, a time, a date and time or a duration.

    Raises:
        ValueError: The text is none of these.
    """
    try:
        if match := _DATE_TIME_PATTERN.fullmatch(text):
            return _make_moment(match)
        if match := _DATE_PATTERN.fullmatch(text):
            return Date(_read_day(match))
        if match := _TIME_PATTERN.fullmatch(text):
            nanosecond, zone = _read_time(match)
            return Time(nanosecond % DAY, zone)
        if match := _MONTHS_PATTERN.fullmatch(text):
            months = int(match["years"] or 0) * 12 + int(match["months"] or 0)
            return MonthsDuration(-months if match["sign"] else months)
        if match := _DURATION_PATTERN.fullmatch(text):
            nanoseconds = (
                (int(match["weeks"] or 0) * 7 + int(match["days"] or 0)) * DAY
                + int(match["hours"] or 0) * HOUR
                + int(match["minutes"] or 0) * MINUTE
                + int(match["seconds"] or 0) * SECOND
                + _read_fraction(match["fraction"])
            )
            return TimeDuration(-nanoseconds if match["sign"] else nanoseconds)
    except (ValueError, OverflowError) as error:
        raise ValueError(f"{text[:100]!r} is not a date, time or duration: {error}") from None
    raise ValueError(f"{text[:100]!r} is not a date, time or duration")


def count_time(hour: int, minute: int, nanosecond: int, zone: Zone) -> int:
    """Return the nanoseconds since midnight; 24:00:00 is the midnight at the end of the day.

    Raises:
        ValueError: There is no such time, or no such offset from UTC.
    """
    total = hour * HOUR + minute * MINUTE + nanosecond
    is_time = 0 <= hour < 24 and 0 <= minute < 60 and 0 <= nanosecond < MINUTE
    if not is_time and not (hour == 24 and total == DAY):
        raise ValueError("there is no such time of day")
    if isinstance(zone, int) and abs(zone) > _MAX_OFFSET:
        raise ValueError("the UTC offset is out of range")
    return total


def _make_moment(match: re.Match[str]) -> DateTime:
    day = _read_day(match)
    nanosecond, zone = _read_time(match)
    moment = DateTime(day + nanosecond // DAY, nanosecond % DAY, zone)
    if not match["zone_name"]:
        return moment
    return DateTime.from_utc(moment.position + nanosecond % MILLISECOND, match["zone_name"])


def _read_day(match: re.Match[str]) -> int:
    return day_of(int(match["year"]), int(match["month"]), int(match["day"]))


def _read_time(match: re.Match[str]) -> tuple[int, Zone]:
    zone = match["zone"] if match["offset"] is None else _read_offset(match["offset"])
    nanosecond = int(match["second"] or 0) * SECOND + _read_fraction(match["fraction"])
    return count_time(int(match["hour"]), int(match["minute"]), nanosecond, zone), zone


def _read_fraction(digits: str | None) -> int:
    return int(f"{digits or '':0<9}"[:9])


def _read_offset(text: str) -> int:
    if text == "Z":
        return 0
    hours, minutes, seconds = [*text[1:].split(":"), "0"][:3]
    offset = int(hours) * 3600 + int(minutes) * 60 + int(seconds)
    return -offset if text[0] == "-" else offset
