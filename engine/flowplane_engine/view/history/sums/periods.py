"""The periods that can be asked for. Older sums are merged into wider slots, so a year has only about 150."""

from __future__ import annotations

from typing import Final, NamedTuple

from flowplane_engine.support.times import DAY, HOUR, MINUTE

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


def find_stored_slot(time: int, now: int) -> int:
    """Return the widest slot for a time that still serves every period."""
    for period in PERIODS.values():
        # One more slot is kept for an answer that shows a slightly earlier time.
        if time >= period.list_slots(now).start - period.width:
            break
    return period.find_slot(time)
