"""Finds the cases that wait after their last step far longer than its activity's past explains."""

from __future__ import annotations

import asyncio
import json
import math
import time
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.times import DAY
from flowplane_engine.view.history.tables.readers import is_scanning
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.monitors.names import Names
from flowplane_engine.view.monitors.tables import PASSED_NONE
from flowplane_engine.view.queries.scans import TooBroad
from flowplane_engine.view.stalls.baselines import MIN_WAIT_MS
from flowplane_engine.view.stalls.finder import measure_rest
from flowplane_engine.view.stalls.stall import Place, Reason, Stall

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.view.history.tables.gaps import Gap
    from flowplane_engine.view.monitors.baselines import ActivityBaselines
    from flowplane_engine.view.monitors.cases import Cases
    from flowplane_engine.view.monitors.definition import Monitor
    from flowplane_engine.view.monitors.ends import Ends
    from flowplane_engine.view.monitors.names import Activity
    from flowplane_engine.view.monitors.other_cells import OtherCells
    from flowplane_engine.view.queries.scans import Scans
    from flowplane_engine.view.stalls.baselines import Baseline
    from flowplane_engine.view.stalls.finder import StallFinder

# Nobody can cancel a case that will never go on, so its report has to end by itself.
_REPORTED_MS: Final = 7 * DAY
_ADVICE: Final = (
    "Check that the system which acts next still runs, and sends its events with the same business key. "
    "If cases may end here, add the activity to the monitor’s end activities."
)
_HAS_WAITING: Final = "SELECT 1 FROM monitor_cases WHERE last_activity = ? AND last_at < ? LIMIT 1"
_MARK: Final = f"""
INSERT INTO stuck_cases SELECT monitor, number, last_activity, last_at, 0 FROM monitor_cases
WHERE last_activity = ? AND last_at >= ? AND last_at < ? AND NOT is_truncated AND {PASSED_NONE}"""
_MARK_IN_ENGINE: Final = f"""
INSERT OR REPLACE INTO stuck_cases SELECT monitor, number, last_activity, last_at, 1 FROM monitor_cases
WHERE +monitor = ? AND number IN (SELECT case_number FROM json_each(?) CROSS JOIN monitor_steps ON instance = value)
    AND {PASSED_NONE}"""
# A case that was not yet overdue when a gap began has probably gone on in it.
_UNMARK_UNKNOWN: Final = "DELETE FROM stuck_cases WHERE monitor = ? AND activity = ? AND since BETWEEN ? AND ?"
_SUMMARIZE: Final = """
SELECT activity, count(*), min(since) FROM stuck_cases WHERE monitor = ? AND NOT is_in_engine GROUP BY 1"""
_UNMARK_ALL: Final = "DELETE FROM stuck_cases WHERE monitor = ?"
_KEEP_EARLIER: Final = "CREATE TEMP TABLE earlier_cases AS SELECT * FROM stuck_cases"
# The rows that only the first table has, as lists that take one turn each to store.
_DIFFERENCE: Final = """
SELECT json_group_array(json_array(monitor, number, activity, since, is_in_engine))
FROM (SELECT * FROM {} EXCEPT SELECT * FROM {}) GROUP BY number / 4000"""
_ADD_ROW: Final = "INSERT OR REPLACE INTO stuck_cases VALUES (?, ?, ?, ?, ?)"
_DELETE_ROW: Final = """
DELETE FROM stuck_cases WHERE (monitor, number, activity, since, is_in_engine) IS (?, ?, ?, ?, ?)"""


class _Result(NamedTuple):
    stalls: dict[int, Stall]
    found_at: int = 0
    rest_ms: float = 0
    needed_scan: bool = False


class CaseStalls:
    """Finds one monitor's stalls, and lists their cases in the table `stuck_cases`."""

    def __init__(
        self,
        cases: Cases,
        in_engine: StallFinder,
        others: OtherCells,
        baselines: ActivityBaselines,
        list_gaps: Callable[[], list[Gap]],
        find_ends: Callable[[int], Ends],
    ) -> None:
        self._find_ends = find_ends
        self._list_gaps = list_gaps
        self._database = cases.database
        self._number = cases.monitor
        self._in_engine = in_engine
        self._others = others
        self._baselines = baselines
        self._last = _Result({})
        self._forget_count = 0
        self._refreshing = asyncio.Lock()

    async def refresh(self, scans: Scans, monitor: Monitor, now: int) -> None:
        """Search again unless the last result is fresh."""
        async with self._refreshing:
            if not self._is_fresh(now):
                if monitor.processes:
                    await self._in_engine.refresh(scans, now)
                await self._refresh(scans, monitor, now)

    async def _refresh(self, scans: Scans, monitor: Monitor, now: int) -> None:
        forget_count = self._forget_count
        result, changes = await scans.run(lambda _: self._search_with_changes(monitor, now), "stalls", math.inf)

        def store() -> Iterator[None]:
            for statement, rows in changes:
                if forget_count == self._forget_count:
                    self._database.executemany(statement, json.loads(rows))
                    yield

        await scans.run_steps(store(), "stalls")
        if forget_count == self._forget_count:
            self._last = result

    def find(self, monitor: Monitor, now: int) -> dict[int, Stall]:
        """Return the stalls by their activities. Once the search has needed a scan, only `refresh` repeats it."""
        last = self._last
        if last.needed_scan or self._is_fresh(now):
            return last.stalls
        self.forget()
        result = self._search(monitor, now)
        if not is_scanning():
            self._last = result
        return result.stalls

    def forget(self) -> None:
        """Drop the last result. A scan drops only its own copy."""
        if not is_scanning():
            self._forget_count += 1
            self._last = _Result({})
        self._database.execute(_UNMARK_ALL, (self._number,))

    def _is_fresh(self, now: int) -> bool:
        return 0 <= now - self._last.found_at < self._last.rest_ms

    def _search_with_changes(self, monitor: Monitor, now: int) -> tuple[_Result, list[tuple[str, str]]]:
        """A scan marks cases in its own copy, so it also returns the statements and rows for the view's table."""
        execute = self._database.execute
        if not is_scanning():
            if self._last.needed_scan and self._last.rest_ms:
                # An attempt that overruns its turn would leave the table incomplete during the scan.
                raise TooBroad
            self._last = _Result({})
            return self._search(monitor, now), []
        execute(_KEEP_EARLIER)
        result = self._search(monitor, now)
        changes = [(_ADD_ROW, rows) for (rows,) in execute(_DIFFERENCE.format("stuck_cases", "earlier_cases"))]
        changes += [(_DELETE_ROW, rows) for (rows,) in execute(_DIFFERENCE.format("earlier_cases", "stuck_cases"))]
        return result, changes

    def _search(self, monitor: Monitor, now: int) -> _Result:
        started_at = time.thread_time()
        self._database.execute(_UNMARK_ALL, (self._number,))
        stalls = self._mark_cases(monitor, now)
        return _Result(stalls, now, measure_rest(started_at), is_scanning())

    def _mark_cases(self, monitor: Monitor, now: int) -> dict[int, Stall]:
        activities = Names(self._database, self._number).activities
        baselines = {}
        ends = self._find_ends(now)
        # A monitor keeps the steps that it had read before a rebuild.
        gaps = [gap for gap in self._list_gaps() if gap.since or monitor.created_at >= gap.until]
        for number in activities:
            has_waiting = self._database.execute(_HAS_WAITING, (number, now - MIN_WAIT_MS)).fetchone()
            if not has_waiting or number in ends.sources:
                continue
            if (baseline := self._baselines.find(number, now).baseline) is not None:
                cutoff = baseline.find_cutoff(now, baseline.limit)
                completing = to_json(ends.list_completing(number))
                if self._database.execute(_MARK, (number, cutoff - _REPORTED_MS, cutoff, completing)).rowcount:
                    baselines[number] = baseline
                    unknown = [
                        (self._number, number, baseline.find_cutoff(it.since, baseline.limit), it.until) for it in gaps
                    ]
                    self._database.executemany(_UNMARK_UNKNOWN, unknown)
        if monitor.processes:
            for stuck in (self._in_engine.list_instances(now), *(it.stuck for it in self._others.read_all().values())):
                self._database.execute(_MARK_IN_ENGINE, (self._number, stuck, to_json(ends.given)))
        return {
            number: _describe(monitor, activities[number], baselines[number], count, since, now)
            for number, count, since in self._database.execute(_SUMMARIZE, (self._number,)).fetchall()
        }


def _describe(monitor: Monitor, activity: Activity, baseline: Baseline, count: int, since: int, now: int) -> Stall:
    place = Place(monitor.id, monitor.name, activity.id, activity.name, ())
    return Stall(
        Reason.WAITING_CASE, *baseline.explain(count, "case", now - since), _ADVICE, count, since, monitor.id, place
    )
