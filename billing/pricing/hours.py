"""The hours of a week in which something runs, in a time zone."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from functools import cache
from itertools import pairwise
from zoneinfo import ZoneInfo, available_timezones

from common.errors import InvalidRequest

WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
EVERY_DAY = frozenset(range(len(WEEKDAYS)))
_DAY = timedelta(days=1)
# Longer than any pause, also if daylight saving swallows one week's only hour.
_MARGIN = timedelta(days=15)
_NOON, _MIDNIGHT = 12, 24
_TIME_OF_DAY = re.compile(
    r"(?P<hour>\d\d?)(?:[:.h]?(?P<minute>[0-5]\d)(?::00)?)?(?:h|(?P<half>[ap])\.?m\.?)?", re.ASCII
)

Interval = tuple[datetime, datetime]


@dataclass(frozen=True, slots=True)
class WeeklyHours:
    """From `starts` on each of the weekdays until the clock next shows `ends`, which may be on the following day.

    Monday is 0. A time that daylight saving repeats means the first one, and a time that it skips is an hour later.
    """

    weekdays: frozenset[int]
    starts: time
    ends: time
    time_zone: str

    def list_pauses(self, since: datetime, until: datetime) -> list[Interval]:
        """Return the whole pauses between the hours that overlap an interval, in order and in UTC."""
        runs = self._list_runs((since - _MARGIN).date(), (until + _MARGIN).date())
        pauses = ((earlier[1], later[0]) for earlier, later in pairwise(runs))
        return [(start, end) for start, end in pauses if start < end and start < until and end > since]

    def find_pause(self, now: datetime) -> Interval:
        """Return the pause that contains `now`, or else the next one. `share_paused` must be above 0."""
        return self.list_pauses(now, now + _MARGIN)[0]

    def find_run(self, now: datetime) -> Interval:
        """Return the day's hours that contain `now`, or else the next ones, in UTC."""
        return next(run for run in self._list_runs((now - 2 * _DAY).date(), (now + 2 * _MARGIN).date()) if run[1] > now)

    @property
    def length(self) -> timedelta:
        """How long the hours last on an ordinary day."""
        return (datetime.combine(date.min, self.ends) - datetime.combine(date.min, self.starts)) % _DAY or _DAY

    @property
    def share_paused(self) -> float:
        """How much of an ordinary week the pauses take."""
        return 1 - len(self.weekdays) * self.length / (len(WEEKDAYS) * _DAY)

    def __str__(self) -> str:
        days = ", ".join(WEEKDAYS[day][:3].capitalize() for day in sorted(self.weekdays))
        return f"{days}, {self.starts:%H:%M} to {self.ends:%H:%M}, {self.time_zone}"

    def _list_runs(self, first: date, last: date) -> Iterator[Interval]:
        zone = ZoneInfo(self.time_zone)
        for day in (first + number * _DAY for number in range((last - first).days + 1)):
            if day.weekday() in self.weekdays:
                start = datetime.combine(day, self.starts, zone).astimezone(UTC)
                end = datetime.combine(day if self.ends > self.starts else day + _DAY, self.ends, zone).astimezone(UTC)
                if start < end:
                    yield start, end


def _parse_any_hours(weekdays: Iterable[str], starts: str, ends: str, time_zone: str) -> WeeklyHours:
    """Return the hours that somebody has typed. Raises `InvalidRequest`."""
    times = parse_time_of_day(starts, field="starts"), parse_time_of_day(ends, field="ends")
    return WeeklyHours(_parse_weekdays(weekdays), *times, clean_time_zone(time_zone))


def parse_window(weekdays: Iterable[str], starts: str, ends: str, time_zone: str) -> WeeklyHours:
    """Return a maintenance window that somebody has typed. Raises `InvalidRequest`, also if its day is unclear."""
    hours = _parse_any_hours(weekdays, starts, ends, time_zone)
    if hours.starts == time() and starts.strip().startswith(str(_MIDNIGHT)):
        raise InvalidRequest("For a start at midnight, choose the following day and 00:00.", field="starts")
    return hours


def parse_hours(weekdays: Iterable[str], starts: str, ends: str, time_zone: str) -> WeeklyHours:
    """Return the hours that somebody has typed. Raises `InvalidRequest`, also if they have no pause."""
    hours = _parse_any_hours(weekdays, starts, ends, time_zone)
    if not hours.share_paused:
        raise InvalidRequest(
            "These hours leave no time for a suspension. Leave out a day, or some hours.", field="ends"
        )
    return hours


def format_hours(hours: WeeklyHours) -> dict[str, object]:
    """Return the arguments from which `parse_hours` makes these hours."""
    return {
        "weekdays": [WEEKDAYS[day] for day in sorted(hours.weekdays)],
        "starts": f"{hours.starts:%H:%M}",
        "ends": f"{hours.ends:%H:%M}",
        "time_zone": hours.time_zone,
    }


def parse_time_of_day(text: str, *, field: str) -> time:
    """Return a time such as `19:30`, `7`, `07.00`, `7pm` or `24:00`. Raises `InvalidRequest`."""
    found = _TIME_OF_DAY.fullmatch("".join(text.lower().split()))
    if found:
        hour, minute, half = int(found["hour"]), int(found["minute"] or 0), found["half"]
        if half and 1 <= hour <= _NOON:
            return time(hour % _NOON + (_NOON if half == "p" else 0), minute)
        if not half and (hour, minute) <= (_MIDNIGHT, 0):
            return time(hour % _MIDNIGHT, minute)
    raise InvalidRequest("Give a time of day, such as 07:30 or 19:00.", field=field)


def _parse_weekdays(names: Iterable[str]) -> frozenset[int]:
    """Return the numbers of weekdays such as `Monday` or `mon`. Raises `InvalidRequest`."""
    numbers = {name: number for number, day in enumerate(WEEKDAYS) for name in (day, day[:3])}
    typed = {name.strip().lower() for name in names}
    if not typed or not typed <= numbers.keys():
        raise InvalidRequest(f"Choose one or more of: {', '.join(WEEKDAYS)}.", field="weekdays")
    return frozenset(numbers[name] for name in typed)


def clean_time_zone(text: str) -> str:
    """Return a time zone's IANA name, in whichever case it was typed. Raises `InvalidRequest`."""
    name = _load_time_zones().get("_".join(text.lower().split()))
    if name is None:
        raise InvalidRequest("Name a time zone, such as Europe/Berlin, America/New_York or UTC.", field="time_zone")
    return name


@cache
def _load_time_zones() -> dict[str, str]:
    # `localtime` differs from host to host.
    return {name.lower(): name for name in available_timezones() - {"localtime"}}
