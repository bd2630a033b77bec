"""Learns from the times at which work was done whether it rests at night and on weekends. It needs no time zone."""

from __future__ import annotations

from collections import Counter
from itertools import accumulate
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.history.tables.gaps import Gap, overlaps

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

_WEEK: Final = 7 * DAY
_MIN_NIGHT_HOURS: Final = 5
# If work were spread evenly, this many of its busy hours would fall into a night. With fewer, a night may be chance.
_MIN_MISSING_HOURS: Final = 5
_MIN_DAYS: Final = 2
# An hour belongs to the night if it has at most this share of the busiest one's work.
_QUIET_SHARE: Final = 0.05
# Day 0 of the epoch was a Thursday.
_SATURDAY: Final = 2


class Calendar:
    """The hours of the week in which work is done."""

    def __init__(self, is_working: list[bool]) -> None:
        """There is one entry for each hour of the week."""
        self._is_working = is_working
        self._worked_before = [hours * HOUR for hours in accumulate(is_working, initial=0)]

    @classmethod
    def learn(cls, times: Iterable[int], now: int, gaps: Sequence[Gap] = ()) -> Calendar | None:
        """Return the calendar of work that was done at these times, or None if it goes on around the clock."""
        hours = {time // HOUR for time in times}
        night = _find_night(hours)
        if not night:
            return None
        # A day begins in the middle of the night, so that each shift lies within one.
        start = night[len(night) // 2]
        days = {(hour - start) // 24 for hour in hours}
        if len(days) < _MIN_DAYS:
            return None
        passed = [
            day
            for day in range(min(days), min(max(days), (now // HOUR - start) // 24))
            if not overlaps(gaps, day * DAY + start * HOUR, (day + 1) * DAY + start * HOUR)
        ]
        # In the east, the night before a day falls on the previous date of UTC.
        free = _find_free_days(days, passed, _SATURDAY - (start > 12))
        return cls([hour % 24 not in night and (hour - start) // 24 % 7 not in free for hour in range(7 * 24)])

    @property
    def working_day(self) -> int:
        """The working time of one day."""
        return HOUR * len({hour % 24 for hour, is_working in enumerate(self._is_working) if is_working})

    def measure(self, since: int, until: int) -> int:
        """Return the working time between two moments."""
        return self._read(until) - self._read(since)

    def go_back(self, now: int, working_time: float) -> int:
        """Return the moment from which this much working time has passed."""
        weeks, rest = divmod(self._read(now) - int(working_time), self._worked_before[-1])
        hour = next(hour for hour, worked in enumerate(self._worked_before[1:]) if worked > rest)
        return weeks * _WEEK + hour * HOUR + rest - self._worked_before[hour]

    def _read(self, time: int) -> int:
        weeks, rest = divmod(time, _WEEK)
        hour, within = divmod(rest, HOUR)
        return weeks * self._worked_before[-1] + self._worked_before[hour] + within * self._is_working[hour]


def _find_night(hours: set[int]) -> list[int]:
    """Return the longest run of quiet hours of the day, if it is long enough to be no chance."""
    busy = Counter(hour % 24 for hour in hours)
    limit = _QUIET_SHARE * max(busy.values(), default=0)
    longest = list[int]()
    for first in range(24):
        run: list[int] = []
        while len(run) < 23 and busy[(first + len(run)) % 24] <= limit:
            run.append((first + len(run)) % 24)
        longest = max(longest, run, key=len)
    missing = len(hours) * len(longest) / (24 - len(longest))
    if len(longest) >= _MIN_NIGHT_HOURS and missing >= _MIN_MISSING_HOURS:
        return longest
    return []


def _find_free_days(days: set[int], passed_days: list[int], saturday: int) -> set[int]:
    """Return the days of the week without any work. A weekend is taken to be free until work has been seen on it."""
    worked = {day % 7 for day in days}
    passed = Counter(day % 7 for day in passed_days)
    weekend = {saturday % 7, (saturday + 1) % 7}
    return {day for day in range(7) if day not in worked and (passed[day] or day in weekend)}
