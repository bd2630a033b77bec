"""Reads a monitor's process from its counts. The number of cases does not matter to the time that this takes."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from flowplane_engine.projection.rows import read_rows

if TYPE_CHECKING:
    from flowplane_engine.monitors import schemas
    from flowplane_engine.monitors.names import Names
    from flowplane_engine.monitors.tracker import Tracker

_MAX_EDGES: Final = 1000
_MAX_RETURNS: Final = 100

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


def describe_progress(tracker: Tracker) -> schemas.MonitorProgress:
    """Return whether a response is complete."""
    return {"is_caught_up": tracker.is_caught_up, "pending_count": tracker.pending_count}


def read_totals(tracker: Tracker, now: int) -> schemas.Totals:
    """Return how much a monitor has, and what it has left out."""
    totals: schemas.Totals
    (totals,), (left_out,) = (read_rows(tracker.database, it, (tracker.number,)) for it in (_TOTALS, _LEFT_OUT))
    return {
        **totals,
        "stuck_count": sum(it.count for it in tracker.find_stalls(now).values()),
        "left_out": left_out,
        "progress": describe_progress(tracker),
    }


def read_graph(tracker: Tracker, now: int) -> schemas.Graph:
    """Return the activities, the edges between those that directly follow each other, and the returns."""
    database, number, names = tracker.database, tracker.number, tracker.read_names()
    rows = database.execute(_EDGES, (number,)).fetchall()
    edges = [row for row in rows if row[0]]
    query = "SELECT count(*) FROM monitor_variants WHERE monitor = ?"
    return {
        **read_totals(tracker, now),
        "variant_count": database.execute(query, (number,)).fetchone()[0],
        "edge_count": len(edges),
        "activities": _list_activities(tracker, names, rows, now),
        "edges": [_describe_edge(tracker, names, *edge) for edge in edges[:_MAX_EDGES]],
        "returns": [
            {"system": names.systems[system], "via": names.systems[via], "count": count, "case_count": case_count}
            for system, via, count, case_count in database.execute(_RETURNS, (number,)).fetchall()
        ],
    }


def _list_activities(tracker: Tracker, names: Names, edges: list[tuple[int, ...]], now: int) -> list[schemas.Activity]:
    starts = {target: count for source, target, count, _ in edges if not source}
    continued, stalls = Counter[int](), tracker.find_stalls(now)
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
            "is_end": tracker.stalls.is_end(tracker.monitor, number, names.activities[number], now),
            "stuck_count": stalls[number].count if number in stalls else 0,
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
