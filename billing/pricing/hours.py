"""The hours of a week in which something runs, in a time zone."""

from __future__ import annotations

from collections.abc import Iterator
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
        """Return the pause that contains `now`, or else the next one. There must be pauses."""
        return self.list_pauses(now, now + _MARGIN)[0]

    def _list_runs(self, first: date, last: date) -> Iterator[Interval]:
        zone = ZoneInfo(self.time_zone)
        for day in (first + number * _DAY for number in range((last - first).days + 1)):
            if day.weekday() in self.weekdays:
                start = datetime.combine(day, self.starts, zone).astimezone(UTC)
                end = datetime.combine(day if self.ends > self.starts else day + _DAY, self.ends, zone).astimezone(UTC)
                if start < end:
                    yield start, end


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
