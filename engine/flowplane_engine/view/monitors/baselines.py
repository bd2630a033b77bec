"""Learns from an activity's past how long cases wait after it, and whether they end there.

Without `end_activities`, an activity is an end if at least a quarter of its cases stopped there, and at least five.
Only the time of the older half of the cases that went on counts, so an outage does not make an end. A case whose last
two activities came in the other order is complete too. A case in the table `running_cases` has not stopped.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.times import HOUR, MINUTE
from flowplane_engine.view.history.retention import PAST_MS
from flowplane_engine.view.stalls.baselines import Baseline, learn_baseline

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.view.history.tables.gaps import Gap

_MIN_ENDS: Final = 5
_MIN_SHARE_OF_ENDS: Final = 0.25
# A past with this many waits takes a while to read, and changes slowly.
_LONG_PAST: Final = 1000
_KEPT_MS: Final = MINUTE

# The columns without a function are from the highest bucket. The last is the sum of the times at which the waits began.
_SLOTS: Final = f"""
SELECT sum(count), total(count * log_of_wait(total_ms / count)), total_ms / count,
    hour * {HOUR} + total_offset_ms / count, max(bucket),
    total(count * 1.0 * hour * {HOUR} + total_offset_ms - total_ms)
FROM monitor_pace WHERE source = ? AND hour BETWEEN ? AND ? GROUP BY hour"""
_COUNT_STOPPED: Final = """
SELECT count(*) FROM (SELECT 1 FROM monitor_cases WHERE last_activity = ? AND last_at >= ? AND last_at < ?
    AND number NOT IN (SELECT number FROM running_cases) LIMIT ?)"""


class ActivityBaseline(NamedTuple):
    """`baseline` is None if too few cases have gone on. An end needs `needed_count` cases that stopped in `period`."""

    baseline: Baseline | None
    period: tuple[int, int]
    needed_count: int


class ActivityBaselines:
    """The baselines of one monitor's activities."""

    def __init__(self, database: sqlite3.Connection, list_gaps: Callable[[], list[Gap]]) -> None:
        self._list_gaps = list_gaps
        self._database = database
        self._known: dict[int, ActivityBaseline] = {}
        self._since = 0

    def find(self, activity: int, now: int) -> ActivityBaseline:
        """Return an activity's past."""
        if not 0 <= now - self._since < _KEPT_MS:
            self._known = {}
            self._since = now
        past = self._known.get(activity) or self._read(activity, now)
        if past.baseline and past.baseline.count >= _LONG_PAST:
            self._known[activity] = past
        return past

    def _read(self, activity: int, now: int) -> ActivityBaseline:
        slots = self._database.execute(_SLOTS, (activity, (now - PAST_MS) // HOUR, now // HOUR)).fetchall()
        # A wait across a gap may have been several, whose steps are missing.
        gaps = self._list_gaps()
        slots = [slot for slot in slots if not any(slot[3] - slot[2] < gap.until < slot[3] for gap in gaps)]
        if (baseline := learn_baseline([slot[:4] for slot in slots], now, gaps, is_done_by_people=False)) is None:
            return ActivityBaseline(None, (0, now + 1), _MIN_ENDS)
        # Only the time before the middle of the waits that have ended counts. Stuck cases do not move that middle, so
        # an outage would have to outlast it to look like an end.
        middle = round(sum(slot[-1] for slot in slots) / baseline.count)
        needed = max(math.ceil(baseline.count / 2 * _MIN_SHARE_OF_ENDS / (1 - _MIN_SHARE_OF_ENDS)), _MIN_ENDS)
        return ActivityBaseline(baseline, (now - PAST_MS, middle), needed)

    def is_end(self, activity: int, now: int, stopped_count: int) -> bool:
        """Guess whether cases end at an activity, at which `stopped_count` cases have stopped in all."""
        _, period, needed = self.find(activity, now)
        if stopped_count < needed:
            return False
        return bool(self._database.execute(_COUNT_STOPPED, (activity, *period, needed)).fetchone()[0] == needed)
