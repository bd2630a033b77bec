"""Derives from an element's past how long a wait at it may take.

The file has the longest wait of each minute or hour. The limit lies above the longest of all, by a margin that grows
with the spread of the longest ones: a heavy tail will bring longer waits yet, and a fixed schedule will not.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.support.times import MINUTE, describe_duration
from flowplane_engine.view.history.tables.gaps import Gap, list_gaps
from flowplane_engine.view.stalls.calendar import Calendar
from flowplane_engine.view.stalls.shared_rows import SharedRows, share_query
from flowplane_engine.view.stalls.stall import CountWords

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from flowplane_engine.view.stalls.stall import Place

# No shorter wait is a stall, because a deployment or a restart of workers takes minutes.
MIN_WAIT_MS: Final = 5 * MINUTE
_MIN_WAITS: Final = 5
_TAIL_LENGTH: Final = 8
# The spread that a short past is assumed to have, and the number of waits that this assumption counts for.
_ASSUMED_SPREAD: Final = 0.6
_ASSUMED_WAITS: Final = 1
_SPREADS: Final = 3.0
_MIN_FACTOR: Final = 1.5
# Waits of two kinds, such as with and without a retry, would look like a very heavy tail.
_MAX_FACTOR: Final = 10.0
_MIN_WORKING_MS: Final = 60 * MINUTE
_KEPT_MS: Final = MINUTE
_AT_PLACE: Final = "s.process_id = ? AND s.element_id = ?"
_PACE: Final = share_query(
    "pace",
    f"""SELECT s.definition, slot, count, log_sum, longest, longest_ended_at
    FROM steps s CROSS JOIN pace ON step = s.id WHERE {_AT_PLACE}""",
    kept_ms=_KEPT_MS,
)
_LAST_SLOT: Final = share_query(
    "last_slot", f"SELECT (SELECT coalesce(max(slot), 0) FROM pace WHERE step = s.id) FROM steps s WHERE {_AT_PLACE}"
)


@dataclass(frozen=True, slots=True)
class Baseline:
    """An element's past.

    Attributes:
        limit: for one wait.
        standstill_limit: for the time in which tokens wait and none ends. In a backlog, that is much shorter.
        calendar: set if the waits pause outside working hours. The limits are then in working time.
    """

    count: int
    typical: float
    longest: int
    last_ended_at: int
    limit: float
    standstill_limit: float
    calendar: Calendar | None

    def find_cutoff(self, now: int, limit: float) -> int:
        """Return the time before which something must have begun to exceed a limit."""
        if self.calendar is None:
            return now - int(max(limit, MIN_WAIT_MS))
        return self.calendar.go_back(now, max(limit, min(_MIN_WORKING_MS, self.calendar.working_day)))

    def explain(self, count: int, noun: str, waited_ms: int) -> tuple[str, str]:
        """Return the summary and the explanation of a stall in which this many wait beyond the limit."""
        waited = describe_duration(waited_ms)
        typical = describe_duration(self.typical)
        oldest = name_oldest(noun).write(count)
        explanation = (
            f"{oldest} has waited {waited}. The last {self.count:,} typically took "
            f"{typical}, and none more than {describe_duration(self.longest)}."
        )
        explanation += " Nights and days off do not count towards the limit." if self.calendar else ""
        return f"Waiting {waited}, usually {typical}", explanation


class Baselines:
    """Keeps each element's baseline for a minute, because reading weeks of it takes a while."""

    def __init__(self, shared: SharedRows) -> None:
        self._shared = shared
        self._known: dict[tuple[int, ...], Baseline | None] = {}
        self._since = 0

    def find(self, place: Place, now: int) -> Baseline | None:
        """Return an element's baseline, or None if its past is too short."""
        if not 0 <= now - self._since < _KEPT_MS:
            self._known = {}
            self._since = now
        # A scan and the view's thread may search at once.
        known = self._known
        if place.steps not in known:
            rows = self._shared.read(_PACE, place.process_id, place.element_id)
            if self._shared.is_pending(_PACE, place.process_id, place.element_id):
                return None
            known[place.steps] = self._learn(place, rows, now)
        return known[place.steps]

    def _learn(self, place: Place, rows: list[Any], now: int) -> Baseline | None:
        (role,) = self._shared.database.execute("SELECT role FROM steps WHERE id = ?", (place.steps[-1],)).fetchone()
        slots = _merge_slots(rows) if self._shared.has_other_cells else [row[2:] for row in rows]
        gaps = list_gaps(self._shared.database, "history")
        return learn_baseline(slots, now, gaps, is_done_by_people=role == "user_task")


def _merge_slots(rows: list[Any]) -> list[tuple[int, float, int, int]]:
    """Return one row for each version and slot, as a single cell would have it."""
    slots: dict[tuple[int, int], tuple[int, float, int, int]] = {}
    for definition, slot, count, log_sum, longest, ended_at in rows:
        known = slots.get((definition, slot), (0, 0.0, 0, 0))
        slots[definition, slot] = known[0] + count, known[1] + log_sum, *max(known[2:], (longest, ended_at))
    return list(slots.values())


def may_have_moved(shared: SharedRows, place: Place, since: int) -> bool:
    """Return False if it is known that no wait at an element has ended since this time, in any cell."""
    rows = shared.read(_LAST_SLOT, place.process_id, place.element_id)
    return any(slot >= since for (slot,) in rows) or shared.is_pending(_LAST_SLOT, place.process_id, place.element_id)


def name_oldest(noun: str) -> CountWords:
    """Return the words with which `Baseline.explain` begins."""
    return CountWords(f"The {noun}", f"The oldest of {{:,}} {noun}s")


def learn_baseline(
    slots: Sequence[tuple[int, float, int, int]], now: int, gaps: Sequence[Gap] = (), *, is_done_by_people: bool
) -> Baseline | None:
    """Return the baseline of some waits, or None if they are too few.

    Each slot has the waits of one minute or hour: their count, their logarithms' sum, the longest, and its end.
    """
    count = sum(slot[0] for slot in slots)
    if count < _MIN_WAITS:
        return None
    waits = sorted(((ended_at - longest, ended_at) for *_, longest, ended_at in slots), key=lambda wait: wait[1])
    typical = math.exp(sum(slot[1] for slot in slots) / count)
    longest = max(slot[2] for slot in slots)
    calendar = Calendar.learn((until for _, until in waits), now, gaps)
    # A machine that only gets work by day would also do it at night.
    if calendar is not None and not is_done_by_people and not has_paused(calendar, waits):
        calendar = None
    standstills = [waits[0], *((max(earlier[1], later[0]), later[1]) for earlier, later in pairwise(waits))]
    limit, standstill_limit = (
        find_limit(calendar.measure(since, until) if calendar else until - since for since, until in periods)
        for periods in (waits, standstills)
    )
    return Baseline(count, typical, longest, waits[-1][1], limit, standstill_limit, calendar)


def has_paused(calendar: Calendar, periods: list[tuple[int, int]]) -> bool:
    """Return whether one of these periods has lasted well into a night."""
    return any(until - since - calendar.measure(since, until) > _MIN_WORKING_MS for since, until in periods)


def find_limit(durations: Iterable[float]) -> float:
    """Return the duration beyond which another one does not belong with these. There must be at least one."""
    tail = sorted((math.log(max(duration, 1)) for duration in durations), reverse=True)[: _TAIL_LENGTH + 1]
    # Hill's estimate of a tail's weight.
    excess = sum(value - tail[-1] for value in tail)
    spread = (excess + _ASSUMED_SPREAD * _ASSUMED_WAITS) / (len(tail) - 1 + _ASSUMED_WAITS)
    return math.exp(tail[0]) * min(max(math.exp(_SPREADS * spread), _MIN_FACTOR), _MAX_FACTOR)
