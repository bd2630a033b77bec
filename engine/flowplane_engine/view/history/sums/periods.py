"""The periods that can be asked for. Older sums are merged into wider slots, so a year has only about 150."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final, NamedTuple

from flowplane_engine.support.times import DAY, HOUR, MINUTE, to_datetime, to_ms

FINEST_MS: Final = 5 * MINUTE
# Weeks begin on a Monday, and 1970 began on a Thursday.
_FIRST_MONDAY: Final = 4 * DAY


class Period(NamedTuple):
    """So many slots of one width, of which the last is not over yet."""

    width: int
    length: int

    def find_slot(self, time: int) -> int:
        """Return the start of the slot that contains a time."""
        return time - (time - _FIRST_MONDAY) % self.width

    def list_slots(self, now: int) -> range:
        """Return the starts of all slots."""
        end = self.find_slot(now) + self.width
        return range(end - self.length * self.width, end, self.width)


# Each width is a multiple of those before it. Each period reaches back at least as far as its name says.
PERIODS: Final = {
    "1h": Period(FINEST_MS, 13),
    "24h": Period(HOUR, 25),
    "7d": Period(6 * HOUR, 29),
    "30d": Period(DAY, 31),
    "90d": Period(7 * DAY, 14),
    "1y": Period(7 * DAY, 54),
}


class Month(NamedTuple):
    """A calendar month in UTC. Its slots are days while those are stored, and later its parts of weeks."""

    start: int
    end: int
    width: int

    @classmethod
    def named(cls, name: str, now: int) -> Month:
        """Return a month such as 2027-01."""
        start = to_ms(datetime.strptime(name, "%Y-%m").replace(tzinfo=UTC))
        has_days = start >= PERIODS["30d"].list_slots(now).start
        return cls(start, _find_month_start(start + 31 * DAY), DAY if has_days else 7 * DAY)

    def find_slot(self, time: int) -> int:
        """Return the start of the slot that contains a time."""
        return max(Period(self.width, 1).find_slot(time), self.start)

    def list_slots(self, _now: int) -> range:
        """Return the starts of its days, several of which may share a slot."""
        return range(self.start, self.end, DAY)


def _find_month_start(time: int) -> int:
    return time - time % DAY - (to_datetime(time).day - 1) * DAY


def find_stored_slot(time: int, now: int) -> int:
    """Return the widest slot for a time that still serves every period and every month."""
    for period in PERIODS.values():
        # One more slot is kept for an answer that shows a slightly earlier time.
        if time >= period.list_slots(now).start - period.width:
            break
    slot = period.find_slot(time)
    return max(slot, _find_month_start(time)) if period.width > DAY else slot
