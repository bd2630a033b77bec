"""Reads the texts of times and durations that Camunda 7's FEEL accepts. Each function raises `ValueError`."""

from __future__ import annotations

import re
from typing import Final

from flowplane_engine.languages.feel.days import DAY, HOUR, MINUTE, SECOND, day_of, load_zone, offset_at
from flowplane_engine.languages.feel.temporal import DateTime, MonthsDuration, Temporal, Time, TimeDuration
from flowplane_engine.languages.feel.temporal_text import count_time, parse_temporal

_DATE: Final = r"-?\d{4,9}-\d\d-\d\d"
_MINUTES: Final = r"\d\d:\d\d"
_SECONDS: Final = r":\d\d(?:\.\d{1,9})?"
_LOCAL: Final = re.compile(rf"(?:{_DATE}T(?!24)|T?){_MINUTES}(?:{_SECONDS})?", re.ASCII)
_ZONED: Final = re.compile(
    rf"(?P<local>{_DATE}T(?!24){_MINUTES}(?:{_SECONDS})?|T?{_MINUTES}{_SECONDS})"
    r"(?:(?P<offset>Z|[-+]\d\d:\d\d)|@(?P<zone>(?:UTC|GMT|UT)?[-+]\d\d:\d\d(?::\d\d)?|(?!(?:UTC|GMT|UT)?[-+])[\w/+-]+))",
    re.ASCII,
)
_TIME_WITH_POINT: Final = re.compile(r"T?\d\d:\d\d:\d\d\.", re.ASCII)
_ONLY_DATE: Final = re.compile(_DATE, re.ASCII)
_NEEDLESS: Final = re.compile(r"^0+(?=\d{4,}-)|(?<=:\d\d:\d\d)\.\Z")
_OFFSET: Final = re.compile(
    r"(?:UTC|GMT|UT)?(?P<sign>[-+])"
    r"(?P<hours>\d$|\d\d)(?:(?P<colon>:?)(?P<minutes>[0-5]\d)(?:(?P=colon)(?P<seconds>[0-5]\d))?)?",
    re.ASCII,
)
_ZONES_NOT_IN_JAVA: Final = frozenset(("EST", "MST", "HST", "ROC", "Factory", "localtime", "posixrules"))
_MONTHS: Final = re.compile(r"(?P<sign>-?)P(?=.)(?:(?P<years>-?\d{1,19})Y)?(?:(?P<months>-?\d{1,19})M)?", re.ASCII)
_COUNT: Final = r"-?\d{1,19}"
_DURATION: Final = re.compile(
    rf"(?P<sign>-?)P(?=.)(?:(?P<days>{_COUNT})D)?(?:T(?=.)(?:(?P<hours>{_COUNT})H)?(?:(?P<minutes>{_COUNT})M)?"
    rf"(?:(?P<seconds>{_COUNT})(?:[.,](?P<fraction>\d{{0,9}}))?S)?)?",
    re.ASCII,
)
_PLUS: Final = re.compile(r"^\+(?=P)|(?<=[PDTHM])\+(?=\d)")


def read_temporal(text: str) -> Temporal:
    """Read a date, a time, a date and time or a duration."""
    if _ONLY_DATE.fullmatch(text) or _LOCAL.fullmatch(text):
        return parse_temporal(text)
    if _TIME_WITH_POINT.fullmatch(text):
        return parse_temporal(text.removesuffix("."))
    if found := _ZONED.fullmatch(text):
        return _add_zone(parse_temporal(found["local"]), read_zone(found["offset"] or found["zone"]))
    if found := _MONTHS.fullmatch(text):
        return _count_months(found)
    if found := _DURATION.fullmatch(text):
        return _count_nanoseconds(found)
    raise ValueError(f"{text[:100]!r} is not a date, time or duration that Camunda 7 reads")


def normalize_literal(text: str) -> str:
    """Return the usual form of a text that a model writes into its call, where Camunda 7 accepts more.

    A duration of days and time may have small letters and a plus. A date and time without a zone may end in a
    point, and its year may have more zeros before it.
    """
    duration = _PLUS.sub("", text.upper())
    if text.isascii() and _DURATION.fullmatch(duration):
        return duration
    local = _NEEDLESS.sub("", text)
    return local if _LOCAL.fullmatch(local) else text


def read_zone(name: str) -> int | str:
    """Return the seconds of an offset, or the name of a region."""
    if name in ("Z", "UT"):
        return 0
    if found := _OFFSET.fullmatch(name):
        seconds = int(found["hours"]) * 3600 + int(found["minutes"] or 0) * 60 + int(found["seconds"] or 0)
        count_time(0, 0, 0, seconds)
        return -seconds if found["sign"] == "-" else seconds
    if name in _ZONES_NOT_IN_JAVA:
        raise ValueError(f"Java has no time zone {name!r}")
    load_zone(name)
    return name


def _add_zone(local: Temporal, zone: int | str) -> Temporal:
    if isinstance(local, DateTime):
        return DateTime(local.day, local.nanosecond, zone)
    assert isinstance(local, Time)
    if isinstance(zone, int):
        return Time(local.nanosecond, zone)
    # Without a day, a region has its winter time. The year is fixed, so that a result does not depend on the clock.
    return Time(local.nanosecond, zone, min(offset_at(zone, day_of(2026, month, 15), 0) for month in (1, 7)))


def _count_months(found: re.Match[str]) -> MonthsDuration:
    years, months = int(found["years"] or 0), int(found["months"] or 0)
    if max(abs(years), abs(months)) >= 2**31:
        raise ValueError("the duration is out of range")
    total = years * 12 + months
    return MonthsDuration(-total if found["sign"] else total)


def _count_nanoseconds(found: re.Match[str]) -> TimeDuration:
    units = {"days": DAY, "hours": HOUR, "minutes": MINUTE, "seconds": SECOND}
    total = sum(int(found[name] or 0) * unit for name, unit in units.items())
    if digits := found["fraction"]:
        fraction = int(digits.ljust(9, "0"))
        total += -fraction if found["seconds"].startswith("-") else fraction
    if abs(total) >= 2**63 * SECOND:
        raise ValueError("the duration is out of range")
    return TimeDuration(-total if found["sign"] else total)
