"""Keeps a monitor's counts: before cases change they are subtracted, and afterwards they are added again."""

from __future__ import annotations

import hashlib
from collections import Counter
from contextlib import contextmanager
from functools import lru_cache
from itertools import groupby
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.monitors.names import CANCELLATION, OTHER_SYSTEM
from flowplane_engine.view.monitors.tables import STEP_ORDER, split_numbers

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable, Iterator

# A longer time comes from a wrong date. Many of those would overflow a sum.
_MAX_MS: Final = 3650 * DAY

# The edges that end at or after a case's `since`. The window begins one step earlier, where the first of them starts.
_WALK: Final = f"""
INSERT INTO touched_edges SELECT ?, source, activity, time, wait_ms, wait_bucket(wait_ms) FROM (
    SELECT t.since, activity, time, lag(activity, 1, 0) OVER path AS source,
        min(time - lag(time, 1, time) OVER path, {_MAX_MS}) AS wait_ms
    FROM touched_cases t CROSS JOIN monitor_steps s ON s.case_number = t.number AND s.time >= coalesce(
        (SELECT max(time) FROM monitor_steps WHERE case_number = t.number AND time < t.since), t.since)
    WINDOW path AS (PARTITION BY t.number ORDER BY {STEP_ORDER})
) WHERE time >= since"""
_ADD_EDGES: Final = """
INSERT INTO monitor_edges SELECT ?, source, target, bucket, sum(sign), sum(sign * wait_ms) FROM touched_edges
GROUP BY source, target, bucket
ON CONFLICT (monitor, source, target, bucket)
DO UPDATE SET count = count + excluded.count, total_ms = total_ms + excluded.total_ms"""
# People cancel what is stuck, so those waits are not usual.
_ADD_PACE: Final = f"""
INSERT INTO monitor_pace SELECT source, time / {HOUR}, bucket, sum(sign), sum(sign * wait_ms),
    sum(sign * (time % {HOUR})) FROM touched_edges
WHERE source AND target NOT IN (SELECT number FROM monitor_activities WHERE monitor = ? AND kind = '{CANCELLATION}')
GROUP BY 1, 2, 3
ON CONFLICT (source, hour, bucket)
DO UPDATE SET count = count + excluded.count, total_ms = total_ms + excluded.total_ms,
    total_offset_ms = total_offset_ms + excluded.total_offset_ms"""
_READ_PATHS: Final = f"""
SELECT t.number, max(t.changed_at, coalesce(c.changed_at, 0)), c.activities, c.systems, c.first_at, c.last_at, (
    SELECT group_concat(activity) || ' ' || group_concat(system) || ' ' || min(time) || ' ' || max(time)
    FROM (SELECT * FROM monitor_steps WHERE case_number = t.number ORDER BY {STEP_ORDER})
) FROM touched_cases t CROSS JOIN monitor_cases c USING (number)"""
_STORE_CASE: Final = """
UPDATE monitor_cases SET (activities, systems, first_at, last_at, variant, step_count, return_count, last_activity,
    changed_at) = (?, ?, ?, ?, ?, ?, ?, ?, ?) WHERE number = ?"""
_ADD_VARIANT: Final = """
INSERT INTO monitor_variants VALUES (?, ?, ?, ?, ?)
ON CONFLICT (id)
DO UPDATE SET count = count + excluded.count, total_ms = total_ms + excluded.total_ms"""
_ADD_PLACE: Final = """
INSERT INTO monitor_places VALUES (?, ?, ?, ?) ON CONFLICT (monitor, activity, system)
DO UPDATE SET count = count + excluded.count"""
_ADD_RETURN: Final = """
INSERT INTO monitor_returns VALUES (?, ?, ?, ?, ?)
ON CONFLICT (monitor, system, via)
DO UPDATE SET count = count + excluded.count, case_count = case_count + excluded.case_count"""


class Touched(NamedTuple):
    """A case whose steps change from the time `since` on."""

    number: int
    since: int
    changed_at: int


@contextmanager
def recounting(database: sqlite3.Connection, monitor: int, cases: Iterable[Touched]) -> Iterator[None]:
    """Let the block change the steps of these cases, in the caller's transaction. A case without steps is deleted."""
    database.executemany("INSERT INTO touched_cases VALUES (?, ?, ?)", cases)
    database.execute(_WALK, (-1,))
    yield
    database.execute(_WALK, (1,))
    database.execute(_ADD_EDGES, (monitor,))
    database.execute(_ADD_PACE, (monitor,))
    _update_cases(database).store(database, monitor)
    database.execute("DELETE FROM touched_edges")
    database.execute("DELETE FROM touched_cases")


class _Paths:
    """Sums up the paths that cases leave and take. Many share one, so each is taken apart only once."""

    def __init__(self) -> None:
        self._counts: Counter[tuple[str, str]] = Counter()
        self._total_ms: Counter[str] = Counter()

    def add(self, sign: int, activities: str, systems: str, duration_ms: int) -> None:
        self._counts[activities, systems] += sign
        self._total_ms[activities] += sign * min(duration_ms, _MAX_MS)

    def store(self, database: sqlite3.Connection, monitor: int) -> None:
        variants = Counter[str]()
        places = Counter[tuple[int, int]]()
        returns = Counter[tuple[int, int]]()
        returning = Counter[tuple[int, int]]()
        for (activities, systems), count in self._counts.items():
            variants[activities] += count
            for place in zip(split_numbers(activities), split_numbers(systems), strict=True):
                places[place] += count
            for pair, times in _count_returns(systems).items():
                returns[pair] += count * times
                returning[pair] += count
        rows = [(_identify(path), monitor, path, count, self._total_ms[path]) for path, count in variants.items()]
        database.executemany(_ADD_VARIANT, rows)
        database.executemany(_ADD_PLACE, [(monitor, *place, count) for place, count in places.items()])
        database.executemany(_ADD_RETURN, [(monitor, *pair, count, returning[pair]) for pair, count in returns.items()])


def _update_cases(database: sqlite3.Connection) -> _Paths:
    paths = _Paths()
    updated = []
    emptied = []
    for number, changed_at, activities, systems, first_at, last_at, steps in database.execute(_READ_PATHS).fetchall():
        if activities:
            paths.add(-1, activities, systems, last_at - first_at)
        if steps is None:
            emptied.append((number,))
        else:
            updated.append((*_describe_steps(steps, paths), changed_at, number))
    database.executemany(_STORE_CASE, updated)
    database.executemany("DELETE FROM monitor_cases WHERE number = ?", emptied)
    return paths


def _describe_steps(steps: str, paths: _Paths) -> tuple[str | int, ...]:
    """Add a case's path, and return its columns."""
    activities, systems, first_at, last_at = steps.split()
    paths.add(1, activities, systems, int(last_at) - int(first_at))
    counts = activities.count(",") + 1, _count_returns(systems).total()
    return activities, systems, first_at, last_at, _identify(activities), *counts, activities.rpartition(",")[2]


@lru_cache(maxsize=1000)
def _identify(activities: str) -> int:
    """Return a variant's id, which stays the same when all its cases are gone and others come."""
    return int.from_bytes(hashlib.blake2b(activities.encode(), digest_size=8).digest()) >> 5


@lru_cache(maxsize=1000)
def _count_returns(systems: str) -> Counter[tuple[int, int]]:
    """Count how often a case has left a system for one other and come back, however many steps it took there."""
    visits = [system for system, _ in groupby(split_numbers(systems))]
    triples = zip(visits, visits[1:], visits[2:], strict=False)
    return Counter((left, via) for left, via, then in triples if left == then and OTHER_SYSTEM not in (left, via))
