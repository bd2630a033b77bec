"""Calendar arithmetic for any year, with days counted from 1970-01-01.

Python's dates end at the year 9999. The calendar repeats every 400 years, so any other year is computed in the
cycle that begins with the year 2000.
"""

from __future__ import annotations

import datetime
import functools
import zoneinfo

MILLISECOND = 1_000_000
SECOND = 1000 * MILLISECOND
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR

_CYCLE_YEARS = 400
_CYCLE_DAYS = 146_097
_YEAR_2000 = datetime.date(2000, 1, 1).toordinal()
_EPOCH = datetime.date(1970, 1, 1).toordinal()


def day_of(year: int, month: int, day: int) -> int:
    """Count the days from 1970-01-01 to a date.

    Raises:
        ValueError: There is no such date.
    """
    cycle, year_of_cycle = divmod(year, _CYCLE_YEARS)
    ordinal = datetime.date(2000 + year_of_cycle, month, day).toordinal()
    return ordinal - _EPOCH + (cycle - 2000 // _CYCLE_YEARS) * _CYCLE_DAYS


def date_of(day: int) -> tuple[int, int, int]:
    """Return year, month and day of the month for a number of days since 1970-01-01."""
    cycle, day_of_cycle = divmod(day + _EPOCH - _YEAR_2000, _CYCLE_DAYS)
    date = datetime.date.fromordinal(_YEAR_2000 + day_of_cycle)
    return date.year + cycle * _CYCLE_YEARS, date.month, date.day


def weekday_of(day: int) -> int:
    """Return the day of the week, from 1 for Monday to 7 for Sunday."""
    return (day + 3) % 7 + 1


def day_of_year(day: int) -> int:
    """Return the day of its year, from 1."""
    return day - day_of(date_of(day)[0], 1, 1) + 1


def week_of_year(day: int) -> int:
    """Return the week of the year as ISO 8601 counts it: a week belongs to the year of its Thursday."""
    thursday = day - weekday_of(day) + 4
    return (day_of_year(thursday) - 1) // 7 + 1


def add_months(day: int, months: int) -> int:
    """Add months to a day, clamping to the last day of a shorter month."""
    year, month, day_of_month = date_of(day)
    years, month_index = divmod(year * 12 + month - 1 + months, 12)
    next_month = day_of(years + (month_index + 1) // 12, (month_index + 1) % 12 + 1, 1)
    first = day_of(years, month_index + 1, 1)
    return first + min(day_of_month, next_month - first) - 1


@functools.lru_cache(maxsize=256)
def load_zone(name: str) -> zoneinfo.ZoneInfo:
    """Find a time zone by its name, such as Europe/Berlin.

    Raises:
        ValueError: There is no such zone.
    """
    try:
        return zoneinfo.ZoneInfo(name)
    except zoneinfo.ZoneInfoNotFoundError, OSError:  # a folder of the zone data, such as "Europe", is an OSError
        raise ValueError(f"there is no time zone {name!r}") from None


def offset_at(zone: str, day: int, nanosecond: int, *, is_utc: bool = False) -> int:
    """Return the seconds that a zone is ahead of UTC at a local time, or with `is_utc` at a time in UTC."""
    ordinal = day + _EPOCH
    if not 366 < ordinal < datetime.date.max.toordinal() - 366:
        ordinal = _YEAR_2000 + (ordinal - _YEAR_2000) % _CYCLE_DAYS
    moment = datetime.datetime.fromordinal(ordinal) + datetime.timedelta(seconds=nanosecond // SECOND)
    if is_utc:
        offset = moment.replace(tzinfo=datetime.UTC).astimezone(load_zone(zone)).utcoffset()
    else:
        offset = moment.replace(tzinfo=load_zone(zone)).utcoffset()
    return 0 if offset is None else int(offset.total_seconds())
