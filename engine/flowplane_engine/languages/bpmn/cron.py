"""Cron expressions of timer cycles. They have six fields, from the second to the day of the week.

Those of Camunda 7 may have the years as a seventh field. They count in the cluster's zone, and others in UTC.
"""

from __future__ import annotations

import calendar
import re
from datetime import UTC, datetime, timedelta
from typing import Final

from flowplane_engine.languages.local_times import find_change, find_offset, list_times

_FIELDS: Final = 6
_MAX_LENGTH: Final = 200
# The 29th of February falls on a given weekday every 28 years, or after 40 around a century.
_MAX_YEARS: Final = 40
# The library takes a range such as 9-9 for the whole field.
_SINGLE_VALUE_RANGE: Final = re.compile(r"\b0*(\w{1,3})-0*\1\b(?:/\d+)?")
_WEEKDAYS: Final = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")
_LAST_WEEKDAY: Final = re.compile(rf"\b([0-7]|{'|'.join(_WEEKDAYS)})l\b")
_FROM_END: Final = re.compile(r"lw|l-(\d\d?)")
_EXTENDED_DAY: Final = re.compile(r"lw|l-\d|w,|,\d+w")
_MAX_COMBINATIONS: Final = 8
_YEARS: Final = re.compile(r"(?:\*|(\d{4})(?:-(\d{4}))?)(?:/([1-9]\d?))?")
_WEEKDAY_NUMBER: Final = re.compile(r"(?<![#/\d])\d+")
_ALL_HOURS: Final = ("*", "*/1", "0/1", "0-23")
_FIRST_YEAR: Final = 1970
_LAST_YEAR: Final = 2199


class CycleEnded(ValueError):
    """The years of a cron expression are over."""


def is_cron(text: str) -> bool:
    """Return whether a cycle is meant as a cron expression. ISO 8601 has no spaces."""
    return text.startswith("@") or len(text.split()) > 1


def next_occurrence(text: str, after: int) -> int:
    """Return the first matching time after this one. Both are in milliseconds since 1970.

    Raises:
        ValueError: it is no such expression, or it never matches.
    """
    if has_years(text):
        return _next_in_years(text, after)
    fields = _SINGLE_VALUE_RANGE.sub(r"\1", text.lower()).split()
    # The library would choose a random value for these.
    is_random = any(part[:1] in ("r", "h") for field in fields for part in field.split(","))
    if is_random or len(text) > _MAX_LENGTH or not (len(fields) == _FIELDS or text.startswith("@")):
        raise ValueError(text)
    start = datetime.fromtimestamp(after // 1000, UTC)
    if not is_extended(text):
        return int(_find_next(fields, start).timestamp()) * 1000
    days, weekdays = _split_special(fields[3]), _split_special(_LAST_WEEKDAY.sub(_respell_last, fields[5]))
    if len(days) * len(weekdays) > _MAX_COMBINATIONS:
        raise ValueError(text)
    found = (_find_day([*fields[:3], day, fields[4], weekday], start) for day in days for weekday in weekdays)
    return int(min(found).timestamp()) * 1000


def find_in_zone(text: str, after: int, zone: str) -> int:
    """Like `next_occurrence`, for an expression in local times.

    As in Camunda 7, a skipped local time never matches. One that occurs twice matches only the first time, unless the
    expression matches an hour later too, and so has a rhythm to keep.
    """
    if not zone:
        return next_occurrence(text, after)
    start, offset = after, find_offset(after, zone)
    for _ in range(2 * _MAX_YEARS):
        local = next_occurrence(text, start + offset)
        due = local - offset
        if find_offset(due, zone) != offset:
            offset = find_offset(due, zone)
            start = find_change(start, due, zone) - 1
            continue
        first = list_times(local, zone)[0]
        if first > after:
            return first
        repeated_ms = due - first
        if _matches(text, local + repeated_ms):
            return due
        start = find_change(first, due, zone) + repeated_ms - 1
    raise ValueError(f"{text} matches only skipped times")


def _matches(text: str, time: int) -> bool:
    try:
        return next_occurrence(text, time - 1) == time
    except CycleEnded:
        return False


def is_hourly(text: str) -> bool:
    """Return whether an expression matches in each hour of its days."""
    fields = text.lower().split()
    return fields == ["@hourly"] or (len(fields) >= _FIELDS and fields[2] in _ALL_HOURS)


def has_years(text: str) -> bool:
    """Return whether an expression has a seventh field."""
    return len(text.split()) == _FIELDS + 1


def has_ambiguous_weekday(text: str) -> bool:
    """Return whether Quartz, whose syntax older releases of Camunda 7 have, would read another weekday."""
    fields = text.split()
    return len(fields) == _FIELDS and _WEEKDAY_NUMBER.search(fields[5]) is not None


def respell_quartz(text: str) -> str:
    """Return an expression of seven fields with names for its weekdays, which Quartz counts from Sunday as 1."""

    def name_weekday(number: re.Match[str]) -> str:
        if not 1 <= int(number[0]) <= len(_WEEKDAYS):
            raise ValueError(text)
        return _WEEKDAYS[int(number[0]) - 1].upper()

    fields = text.upper().split()
    weekdays = re.sub(r"(?<![\w-])(\w+)/", r"\1-7/", "7" if fields[5] == "L" else fields[5])
    fields[5] = _WEEKDAY_NUMBER.sub(name_weekday, weekdays)
    return " ".join(fields)


def _next_in_years(text: str, after: int) -> int:
    within_year, field = text.rsplit(maxsplit=1)
    years: set[int] = set()
    for part in field.split(","):
        found = _YEARS.fullmatch(part)
        if found is None or len(text) > _MAX_LENGTH:
            raise ValueError(text)
        first, last, step = found.groups()
        if not step:
            last = last or first
        years.update(range(int(first or _FIRST_YEAR), int(last or _LAST_YEAR) + 1, int(step or 1)))
    due = next_occurrence(within_year, after)
    for year in sorted(years):
        if year > _year_of(due):
            due = next_occurrence(within_year, int(datetime(year, 1, 1, tzinfo=UTC).timestamp()) * 1000 - 1)
        if year == _year_of(due):
            return due
    raise CycleEnded(text)


def _year_of(milliseconds: int) -> int:
    return datetime.fromtimestamp(milliseconds // 1000, UTC).year


def is_extended(text: str) -> bool:
    """Return whether an expression has days that the library lacks, and with it the releases before 1.7.0."""
    fields = text.lower().split()
    return len(fields) == _FIELDS and bool(_EXTENDED_DAY.search(fields[3]) or _LAST_WEEKDAY.search(fields[5]))


def _respell_last(found: re.Match[str]) -> str:
    return f"l{int(found[1]) % 7 if found[1].isdigit() else _WEEKDAYS.index(found[1])}"


def _split_special(field: str) -> list[str]:
    """The library takes no list that mixes special days with others."""
    special = [part for part in field.split(",") if re.search("[l#]|w$", part)]
    plain = [part for part in field.split(",") if part not in special]
    return [*special, ",".join(plain)] if plain else special


def _find_day(fields: list[str], start: datetime) -> datetime:
    from_end = _FROM_END.fullmatch(fields[3])
    if from_end is None:
        return _find_next(fields, start)
    for months in range(start.month - 1, 12 * _MAX_YEARS):
        year, month = start.year + months // 12, months % 12 + 1
        day = calendar.monthrange(year, month)[1]
        day -= int(from_end[1]) if from_end[1] else max(calendar.weekday(year, month, day) - calendar.FRIDAY, 0)
        if day > 0 and (midnight := datetime(year, month, day, tzinfo=UTC)).date() >= start.date():
            found = _find_next([*fields[:3], "*", *fields[4:]], max(start, midnight - timedelta(seconds=1)))
            if found.date() == midnight.date():
                return found
    raise ValueError("it never matches")


def _find_next(fields: list[str], start: datetime) -> datetime:
    # Few nodes need the library, so the others save its memory.
    from croniter import croniter  # type: ignore[import-untyped] # noqa: PLC0415

    times = croniter(
        " ".join(fields), start, day_or=False, second_at_beginning=True, max_years_between_matches=_MAX_YEARS
    )
    return datetime.fromtimestamp(round(times.get_next(float)), UTC)
