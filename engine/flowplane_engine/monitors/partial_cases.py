"""Finds the cases that may lack steps. A comparison would report those steps as skipped."""

from __future__ import annotations

import json
from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.projection.gaps import find_known_since
from flowplane_engine.support.times import DAY

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.monitors.tracker import Tracker

_TRUNCATED: Final = """
SELECT variant, count(*) FROM monitor_cases INDEXED BY truncated_cases WHERE monitor = ? AND is_truncated GROUP BY 1"""
_LONGEST: Final = "SELECT coalesce(max(total_ms / count), 0) FROM monitor_variants WHERE monitor = ?"
_PARTIAL_INSTANCES: Final = """
SELECT json_group_array(key) FROM instances
WHERE state IN ('active', 'completed', 'canceled', 'unknown') AND started_at <= ? AND is_partial"""
_DOUBTFUL: Final = """
SELECT variant, is_partial, count(*) FROM (
    SELECT variant, CASE
        WHEN {within} OR first_at <= :known_since AND variant IN (SELECT value FROM json_each(:running))
            OR number IN (SELECT case_number FROM json_each(:instances) CROSS JOIN monitor_steps ON instance = value)
        THEN 1 WHEN {after} THEN 0 END AS is_partial
    FROM monitor_cases WHERE monitor = :monitor AND NOT is_truncated
) WHERE is_partial IS NOT NULL GROUP BY 1, 2"""


class PartialCases(NamedTuple):
    """Counts of cases by the ids of their variants.

    Attributes:
        partial: those that ran during a gap, or have reached a limit.
        after_gap: the others whose first step came so soon after a gap that they may have begun in it.
    """

    partial: Counter[int]
    after_gap: Counter[int]


def count_partial_cases(tracker: Tracker, history: sqlite3.Connection, running: list[int]) -> PartialCases:
    """Count a monitor's doubtful cases. Those of the `running` variants may have gone on in any later gap."""
    execute = tracker.database.execute
    found = PartialCases(Counter(dict(execute(_TRUNCATED, (tracker.number,)).fetchall())), Counter())
    if not (gaps := tracker.list_gaps()):
        return found
    reach_ms = max(execute(_LONGEST, (tracker.number,)).fetchone()[0], DAY)
    query = _DOUBTFUL.format(
        within=" OR ".join(f"first_at <= {gap.until} AND last_at > {gap.since}" for gap in gaps),
        after=" OR ".join(f"first_at BETWEEN {gap.until} AND {gap.until + reach_ms}" for gap in gaps),
    )
    values = {
        "monitor": tracker.number,
        "known_since": find_known_since(gaps),
        "running": json.dumps(running),
        "instances": history.execute(_PARTIAL_INSTANCES, (find_known_since(gaps),)).fetchone()[0],
    }
    for variant, is_partial, count in execute(query, values):
        (found.partial if is_partial else found.after_gap)[variant] += count
    return found
