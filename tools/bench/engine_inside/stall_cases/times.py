"""Units of time in ms, and the working hours of an office."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final

SECOND: Final = 1000
MINUTE: Final = 60 * SECOND
HOUR: Final = 60 * MINUTE
DAY: Final = 24 * HOUR
WEEK: Final = 7 * DAY
# 2025-01-06, 00:00 UTC.
A_MONDAY: Final = 20_094 * DAY
UTC_OFFSETS_HOURS: Final = (-8, -6, -5, -3, 0, 1, 2, 5.5, 8, 9, 12)


@dataclass(frozen=True)
class Office:
    """It is open from Monday to Friday. `monday` is a local midnight; `opens` and `closes` count from midnight."""

    monday: int
    opens: int
    closes: int

    @classmethod
    def draw(cls, rng: Random) -> Office:
        """Return an office in some time zone and some week."""
        monday = A_MONDAY + rng.randrange(100) * WEEK - int(rng.choice(UTC_OFFSETS_HOURS) * HOUR)
        opens = rng.randint(14, 19) * HOUR // 2
        return cls(monday, opens, opens + rng.randint(8, 10) * HOUR)

    def is_open(self, time: int) -> bool:
        """Whether people work at this time."""
        day, time_of_day = divmod(time - self.monday, DAY)
        return day % 7 < 5 and self.opens <= time_of_day < self.closes

    def list_hours(self, since: int, until: int) -> list[tuple[int, int]]:
        """Return the opening and closing time of each working day that overlaps a period."""
        days = range((since - self.monday) // DAY, (until - self.monday) // DAY + 1)
        midnights = [self.monday + day * DAY for day in days if day % 7 < 5]
        return [(midnight + self.opens, midnight + self.closes) for midnight in midnights]

    def add_work(self, time: int, work_ms: int) -> int:
        """Return when this much working time has passed."""
        while True:
            for opens, closes in self.list_hours(time, time + WEEK):
                time = max(time, opens)
                if time + work_ms < closes:
                    return time + work_ms
                work_ms -= max(closes - time, 0)
                time = max(time, closes)

    def draw_quiet_time(self, rng: Random) -> int:
        """Return a time at night, on the weekend or early on Monday."""
        night = rng.randrange(4) * DAY + rng.randint(self.closes + 3 * HOUR, DAY + self.opens)
        weekend = rng.randint(5 * DAY, WEEK)
        monday_morning = self.opens + rng.randint(-2 * HOUR, HOUR // 2)
        return self.monday + rng.choice((night, weekend, monday_morning))
