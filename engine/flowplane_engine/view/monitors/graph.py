"""Reads a monitor's process from its counts. Of its cases, it reads only the stuck and the latest ones."""

from __future__ import annotations

import heapq
from collections import Counter
from contextlib import ExitStack, closing
from itertools import islice
from statistics import median
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.rows import read_rows, to_json
from flowplane_engine.view.monitors.tables import PASSED_NONE, split_numbers

if TYPE_CHECKING:
    from flowplane_engine.view.monitors import schemas
    from flowplane_engine.view.monitors.ends import Ends
    from flowplane_engine.view.monitors.names import Names
    from flowplane_engine.view.monitors.tracker import Tracker

_MAX_EDGES: Final = 1000
_MAX_RETURNS: Final = 100
_MAX_MEDIAN_CASES: Final = 10_000

_TOTALS: Final = """
SELECT (SELECT coalesce(sum(count), 0) FROM monitor_edges WHERE monitor = ?1 AND source = 0) AS case_count,
    (SELECT coalesce(sum(count), 0) FROM monitor_places WHERE monitor = ?1) AS step_count,
    (SELECT max(last_at) FROM monitor_cases WHERE monitor = ?1) AS last_at"""
_LEFT_OUT: Final = """
SELECT keyless_count AS keyless_event_count,
    (SELECT count(*) FROM monitor_keyless WHERE monitor = ?1) AS keyless_instance_count,
    excess_count AS excess_event_count,
    (SELECT count(*) FROM monitor_cases INDEXED BY truncated_cases WHERE monitor = ?1 AND is_truncated)
        AS truncated_case_count
FROM monitor_positions WHERE monitor = ?1"""
_EDGES: Final = """
SELECT source, target, sum(count), sum(total_ms) FROM monitor_edges WHERE monitor = ?
GROUP BY 1, 2 ORDER BY 3 DESC, 1, 2"""
# The mean of the bucket that has the middle wait.
_TYPICAL: Final = """
SELECT total_ms / count FROM (
    SELECT bucket, count, total_ms, sum(count) OVER (ORDER BY bucket) AS count_so_far
    FROM monitor_edges WHERE monitor = ? AND source = ? AND target = ?
) WHERE 2 * count_so_far >= ? ORDER BY bucket LIMIT 1"""
# The system is from the row that has the maximum.
_ACTIVITIES: Final = """
SELECT activity, sum(count), system, max(count) FROM monitor_places WHERE monitor = ? GROUP BY 1 ORDER BY 2 DESC, 1"""
_RETURNS: Final = f"""
SELECT system, via, count, case_count FROM monitor_returns WHERE monitor = ? ORDER BY count DESC LIMIT {_MAX_RETURNS}"""
_LATEST_COMPLETE: Final = f"""
SELECT last_at, last_at - first_at, is_truncated FROM monitor_cases WHERE last_activity = ?
    AND NOT ({PASSED_NONE} AND (number IN (SELECT number FROM running_cases) OR {PASSED_NONE}))
ORDER BY last_at DESC LIMIT ?"""


def describe_progress(tracker: Tracker) -> schemas.MonitorProgress:
    """Return whether a response is complete."""
    progress: schemas.MonitorProgress = {"is_caught_up": tracker.is_caught_up, "pending_count": tracker.pending_count}
    if cells := tracker.awaited_cells:
        progress["awaited_cells"] = cells
    return progress


def read_totals(tracker: Tracker, now: int) -> schemas.Totals:
    """Return how much a monitor has, and what it has left out."""
    totals: schemas.Totals
    (totals,), (left_out,) = (read_rows(tracker.database, it, (tracker.number,)) for it in (_TOTALS, _LEFT_OUT))
    return {
        **totals,
        "stuck_count": _count_stuck(tracker, now).total(),
        "left_out": left_out,
        "progress": describe_progress(tracker),
    }


def read_graph(tracker: Tracker, now: int) -> schemas.Graph:
    """Return the activities, the edges between those that directly follow each other, and the returns."""
    database = tracker.database
    number = tracker.number
    names = tracker.read_names()
    rows = database.execute(_EDGES, (number,)).fetchall()
    edges = [row for row in rows if row[0]]
    query = "SELECT count(*) FROM monitor_variants WHERE monitor = ?"
    ends = tracker.find_ends(now)
    open_counts, complete_counts = _count_cases(tracker, ends)
    durations = _list_durations(tracker, ends, complete_counts)
    return {
        **read_totals(tracker, now),
        "median_ms": round(median(durations)) if durations else None,
        "median_case_count": len(durations),
        "variant_count": database.execute(query, (number,)).fetchone()[0],
        "edge_count": len(edges),
        "activities": _list_activities(tracker, ends, open_counts, rows, now),
        "edges": [_describe_edge(tracker, names, *edge) for edge in edges[:_MAX_EDGES]],
        "returns": [
            {"system": names.systems[system], "via": names.systems[via], "count": count, "case_count": case_count}
            for system, via, count, case_count in database.execute(_RETURNS, (number,)).fetchall()
        ],
    }


def _count_stuck(tracker: Tracker, now: int) -> Counter[int]:
    """Count the stuck cases by their last activities, including those whose instance is stuck."""
    tracker.find_stalls(now)
    query = "SELECT activity, count(*) FROM stuck_cases WHERE monitor = ? GROUP BY 1"
    return Counter(dict(tracker.database.execute(query, (tracker.number,)).fetchall()))


def _count_cases(tracker: Tracker, ends: Ends) -> tuple[Counter[int], Counter[int]]:
    """Count the open cases and the complete cases by their last activities."""
    open_counts = Counter[int]()
    all_counts = Counter[int]()
    query = "SELECT id, activities, count FROM monitor_variants WHERE monitor = ?"
    for variant, activities, case_count in tracker.database.execute(query, (tracker.number,)):
        steps = split_numbers(activities)
        open_counts[steps[-1]] += ends.count_open(variant, steps, case_count)
        all_counts[steps[-1]] += case_count
    return open_counts, all_counts - open_counts


def _list_durations(tracker: Tracker, ends: Ends, complete_counts: Counter[int]) -> list[int]:
    """Return how long the latest complete cases took. A truncated case lacks the time of its end."""
    with ExitStack() as stack:
        cursors = []
        for activity, count in complete_counts.items():
            values = activity, to_json(ends.given), to_json(ends.list_completing(activity)), count
            cursors.append(stack.enter_context(closing(tracker.database.execute(_LATEST_COMPLETE, values))))
        durations = (ms for _, ms, is_truncated in heapq.merge(*cursors, reverse=True) if not is_truncated)
        return list(islice(durations, _MAX_MEDIAN_CASES))


def _list_activities(
    tracker: Tracker, ends: Ends, open_counts: Counter[int], edges: list[tuple[int, ...]], now: int
) -> list[schemas.Activity]:
    starts = {target: count for source, target, count, _ in edges if not source}
    stuck_counts = _count_stuck(tracker, now)
    names = tracker.read_names()
    continued = Counter[int]()
    for source, _, count, _ in edges:
        continued[source] += count
    return [
        {
            "id": names.activities[number].id,
            "name": names.activities[number].name,
            "kind": names.activities[number].kind,
            "system": names.systems[system],
            "count": count,
            "start_count": starts.get(number, 0),
            "end_count": count - continued[number],
            "is_end": number in ends.sources,
            "end_source": ends.sources.get(number),
            "open_count": open_counts[number],
            "stuck_count": stuck_counts[number],
        }
        for number, count, system, _ in tracker.database.execute(_ACTIVITIES, (tracker.number,)).fetchall()
    ]


def _describe_edge(
    tracker: Tracker, names: Names, source: int, target: int, count: int, total_ms: int
) -> schemas.GraphEdge:
    return {
        "source": names.activities[source].id,
        "target": names.activities[target].id,
        "count": count,
        "mean_ms": total_ms // count,
        "typical_ms": tracker.database.execute(_TYPICAL, (tracker.number, source, target, count)).fetchone()[0],
    }
