"""Finds the cases that may lack steps. A comparison would report those steps as skipped."""

from __future__ import annotations

import json
from collections import Counter
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.times import DAY
from flowplane_engine.view.history.tables.gaps import find_known_since

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.monitors.tracker import Tracker

_IS_OPEN: Final = """(variant IN (SELECT value FROM json_each(:open))
    OR variant IN (SELECT value FROM json_each(:mixed)) AND number IN (SELECT number FROM running_cases))"""
_TRUNCATED: Final = f"""
SELECT variant, {_IS_OPEN}, count(*) FROM monitor_cases INDEXED BY truncated_cases
WHERE monitor = :monitor AND is_truncated GROUP BY 1, 2"""
_LONGEST: Final = "SELECT coalesce(max(total_ms / count), 0) FROM monitor_variants WHERE monitor = ?"
_PARTIAL_INSTANCES: Final = """
SELECT json_group_array(key) FROM instances
WHERE state IN ('active', 'completed', 'canceled', 'unknown') AND started_at <= ? AND is_partial"""
_OTHER_PARTIAL_INSTANCES: Final = "SELECT key FROM other_instances WHERE started_at <= :known_since AND is_partial"
_DOUBTFUL: Final = """
SELECT variant, is_open, is_partial, count(*) FROM (
    SELECT variant, {is_open} AS is_open, CASE
        WHEN {within} OR first_at <= :known_since AND {is_open}
            OR number IN (SELECT case_number FROM json_each(:instances) CROSS JOIN monitor_steps ON instance = value)
            OR number IN (SELECT case_number FROM monitor_steps WHERE instance IN ({others}))
        THEN 1 WHEN {after} THEN 0 END AS is_partial
    FROM monitor_cases WHERE monitor = :monitor AND NOT is_truncated
) WHERE is_partial IS NOT NULL GROUP BY 1, 2, 3"""


class PartialCases(NamedTuple):
    """Counts of cases by the ids of their variants, and by whether they are open.

    Attributes:
        partial: those that ran during a gap, or have reached a limit.
        after_gap: the others whose first step came so soon after a gap that they may have begun in it.
    """

    partial: Counter[tuple[int, bool]]
    after_gap: Counter[tuple[int, bool]]


def count_partial_cases(
    tracker: Tracker, history: sqlite3.Connection, open_variants: list[int], mixed_variants: list[int]
) -> PartialCases:
    """Count a monitor's doubtful cases. An open one may have gone on in any later gap.

    Of the `mixed_variants`, only the cases in the table `running_cases` are open.
    """
    execute = tracker.database.execute
    values = {"monitor": tracker.number, "open": json.dumps(open_variants), "mixed": json.dumps(mixed_variants)}
    found = PartialCases(Counter(), Counter())
    for variant, is_open, count in execute(_TRUNCATED, values):
        found.partial[variant, is_open] = count
    if not (gaps := tracker.list_gaps()):
        return found
    reach_ms = max(execute(_LONGEST, (tracker.number,)).fetchone()[0], DAY)
    query = _DOUBTFUL.format(
        is_open=_IS_OPEN,
        others=_OTHER_PARTIAL_INSTANCES,
        within=" OR ".join(f"first_at <= {gap.until} AND last_at > {gap.since}" for gap in gaps),
        after=" OR ".join(f"first_at BETWEEN {gap.until} AND {gap.until + reach_ms}" for gap in gaps),
    )
    values |= {
        "known_since": find_known_since(gaps),
        "instances": history.execute(_PARTIAL_INSTANCES, (find_known_since(gaps),)).fetchone()[0],
    }
    for variant, is_open, is_partial, count in execute(query, values):
        (found.partial if is_partial else found.after_gap)[variant, is_open] += count
    return found
