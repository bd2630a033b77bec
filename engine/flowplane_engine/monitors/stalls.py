"""Finds the cases that wait after their last step far longer than its activity's past explains."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.monitors.baselines import ActivityBaselines
from flowplane_engine.monitors.names import CANCELLATION, Names
from flowplane_engine.stalls.baselines import MIN_WAIT_MS
from flowplane_engine.stalls.finder import measure_rest
from flowplane_engine.stalls.stall import Place, Reason, Stall
from flowplane_engine.support.times import DAY

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.monitors.cases import Cases
    from flowplane_engine.monitors.definition import Monitor
    from flowplane_engine.monitors.names import Activity
    from flowplane_engine.projection.gaps import Gap
    from flowplane_engine.stalls.baselines import Baseline
    from flowplane_engine.stalls.finder import StallFinder

# Nobody can cancel a case that will never go on, so its report has to end by itself.
_REPORTED_MS: Final = 7 * DAY
_ADVICE: Final = (
    "Check that the system which acts next still runs, and sends its events with the same business key. "
    "If cases may end here, add the activity to the monitor’s end activities."
)
_HAS_WAITING: Final = "SELECT 1 FROM monitor_cases WHERE last_activity = ? AND last_at < ? LIMIT 1"
_FOLLOWERS: Final = "SELECT DISTINCT target FROM monitor_edges WHERE monitor = ? AND source = ?"
_MARK: Final = """
INSERT INTO stuck_cases SELECT monitor, number, last_activity, last_at FROM monitor_cases
WHERE last_activity = ? AND last_at >= ? AND last_at < ? AND NOT is_truncated
    AND NOT EXISTS (SELECT 1 FROM json_each(?) WHERE instr(',' || activities || ',', ',' || value || ','))"""
_UNMARK: Final = """
DELETE FROM stuck_cases WHERE monitor = ?
    AND number IN (SELECT case_number FROM json_each(?) CROSS JOIN monitor_steps ON instance = value)"""
# A case that was not yet overdue when a gap began has probably gone on in it.
_UNMARK_UNKNOWN: Final = "DELETE FROM stuck_cases WHERE monitor = ? AND activity = ? AND since BETWEEN ? AND ?"
_SUMMARIZE: Final = "SELECT activity, count(*), min(since) FROM stuck_cases WHERE monitor = ? GROUP BY 1"


class CaseStalls:
    """Finds one monitor's stalls, and lists their cases in the table `stuck_cases`."""

    def __init__(self, cases: Cases, in_engine: StallFinder, list_gaps: Callable[[], list[Gap]]) -> None:
        self._list_gaps = list_gaps
        self._database = cases.database
        self._number = cases.monitor
        self._in_engine = in_engine
        self._baselines = ActivityBaselines(cases.database, list_gaps)
        self._stalls: dict[int, Stall] = {}
        self._found_at = 0
        self._rest_ms = 0.0

    def find(self, monitor: Monitor, now: int) -> dict[int, Stall]:
        """Return the stalls by the numbers of their activities."""
        if not 0 <= now - self._found_at < self._rest_ms:
            started_at = time.process_time()
            self.forget()
            self._stalls, self._found_at = self._search(monitor, now), now
            self._rest_ms = measure_rest(started_at)
        return self._stalls

    def forget(self) -> None:
        """Drop the last result."""
        self._database.execute("DELETE FROM stuck_cases WHERE monitor = ?", (self._number,))
        self._rest_ms = 0.0

    def is_end(self, monitor: Monitor, number: int, activity: Activity, now: int) -> bool:
        """Return whether cases are complete at an activity."""
        return _is_given_end(monitor, activity) or (
            not monitor.end_activities and self._baselines.find(number, now).is_end
        )

    def _search(self, monitor: Monitor, now: int) -> dict[int, Stall]:
        activities, baselines = Names(self._database, self._number).activities, {}
        # A monitor keeps the steps that it had read before a rebuild.
        gaps = [gap for gap in self._list_gaps() if gap.since or monitor.created_at >= gap.until]
        for number, activity in activities.items():
            has_waiting = self._database.execute(_HAS_WAITING, (number, now - MIN_WAIT_MS)).fetchone()
            if not has_waiting or self.is_end(monitor, number, activity, now):
                continue
            if (baseline := self._baselines.find(number, now).baseline) is not None:
                cutoff, ends = (
                    baseline.find_cutoff(now, baseline.limit),
                    self._list_ends(monitor, activities, number, now),
                )
                if self._database.execute(_MARK, (number, cutoff - _REPORTED_MS, cutoff, _to_json(ends))).rowcount:
                    baselines[number] = baseline
                    unknown = [
                        (self._number, number, baseline.find_cutoff(it.since, baseline.limit), it.until) for it in gaps
                    ]
                    self._database.executemany(_UNMARK_UNKNOWN, unknown)
        if baselines and monitor.processes:
            self._database.execute(_UNMARK, (self._number, _to_json(self._in_engine.list_instances(now))))
        return {
            number: _describe(monitor, activities[number], baselines[number], count, since, now)
            for number, count, since in self._database.execute(_SUMMARIZE, (self._number,)).fetchall()
        }

    def _list_ends(self, monitor: Monitor, activities: dict[int, Activity], last: int, now: int) -> list[int]:
        """Return the activities that make a case complete, although its last step is at another one.

        A learned end may be one that other cases pass early on. So it counts only if it is what would come next.
        """
        followers = {target for (target,) in self._database.execute(_FOLLOWERS, (self._number, last)).fetchall()}
        return [
            number
            for number, activity in activities.items()
            if _is_given_end(monitor, activity) or (number in followers and self.is_end(monitor, number, activity, now))
        ]


def _is_given_end(monitor: Monitor, activity: Activity) -> bool:
    ends = {end.casefold() for end in monitor.end_activities}
    return activity.kind == CANCELLATION or not ends.isdisjoint((activity.id.casefold(), activity.name.casefold()))


def _to_json(numbers: list[int]) -> str:
    return msgspec.json.encode(numbers).decode()


def _describe(monitor: Monitor, activity: Activity, baseline: Baseline, count: int, since: int, now: int) -> Stall:
    place = Place(monitor.id, monitor.name, activity.id, activity.name, ())
    return Stall(
        Reason.WAITING_CASE, *baseline.explain(count, "case", now - since), _ADVICE, count, since, monitor.id, place
    )
