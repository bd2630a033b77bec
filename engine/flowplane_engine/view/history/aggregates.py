"""Sums up what happens within one transaction: the activity by minute, the durations of steps, and workers."""

from __future__ import annotations

import math
from collections import defaultdict
from enum import IntEnum
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE

if TYPE_CHECKING:
    import sqlite3

# Workers pause between polls. One that was seen within this time counts as connected.
PRESENCE_MS: Final = MINUTE

_ADD_ACTIVITY: Final = """
INSERT INTO activity VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (minute, process_id) DO UPDATE SET
    started = started + excluded.started, ended = ended + excluded.ended,
    raised = raised + excluded.raised, resolved = resolved + excluded.resolved"""
ADD_PACE: Final = """
INSERT INTO pace VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (step, slot) DO UPDATE SET
    count = count + excluded.count, log_sum = log_sum + excluded.log_sum, longest = max(longest, excluded.longest),
    longest_ended_at = CASE WHEN excluded.longest > longest THEN excluded.longest_ended_at ELSE longest_ended_at END"""


class Change(IntEnum):
    """A counted column of the table `activity`."""

    STARTED = 0
    ENDED = 1
    RAISED = 2
    RESOLVED = 3


class Aggregates:
    """Saves a write for each event."""

    def __init__(self) -> None:
        self._activity: defaultdict[tuple[int, str], list[int]] = defaultdict(lambda: [0] * len(Change))
        self._pace: dict[tuple[int, int], tuple[int, float, int, int]] = {}
        self._workers: dict[tuple[int, str, str], list[int]] = {}

    def count(self, change: Change, process_id: str, now: int, number: int = 1) -> None:
        """Count instances or incidents."""
        self._activity[now - now % MINUTE, process_id][change] += number

    def add_wait(self, step: int, since: int, now: int) -> None:
        """Note how long a token has waited at a step."""
        slot = (step, now - now % MINUTE)
        duration = max(now - since, 1)
        count, log_sum, longest, ended_at = self._pace.get(slot, (0, 0.0, 0, 0))
        if duration > longest:
            longest = duration
            ended_at = now
        self._pace[slot] = count + 1, log_sum + math.log(duration), longest, ended_at

    def add_worker(self, job_type: str, name: str, now: int) -> None:
        """Note that a worker has taken a job."""
        self._workers.setdefault((now // (PRESENCE_MS // 4), job_type, name), [now, now])[1] = now

    def store(self, database: sqlite3.Connection) -> None:
        """Add the sums to the tables."""
        database.executemany(_ADD_ACTIVITY, [(*key, *counts) for key, counts in self._activity.items()])
        database.executemany(ADD_PACE, [(*key, *sums) for key, sums in self._pace.items()])
        for (_, job_type, name), (since, until) in self._workers.items():
            store_presence(database, job_type, name, min(since, until), until)


def store_presence(database: sqlite3.Connection, job_type: str, name: str, since: int, until: int) -> None:
    """Note that a worker was connected in this time. The log's times may be earlier than those that nodes report."""
    database.execute(
        "INSERT INTO workers VALUES (?, ?, ?) ON CONFLICT (job_type, name) DO UPDATE SET seen_at = max(seen_at, ?)",
        (job_type, name, until, until),
    )
    earlier = "SELECT since, until FROM presence WHERE job_type = ? AND since <= ? ORDER BY since DESC LIMIT 1"
    while (near := database.execute(earlier, (job_type, until + PRESENCE_MS)).fetchone()) is not None:
        if near[1] < since - PRESENCE_MS:
            break
        database.execute("DELETE FROM presence WHERE job_type = ? AND since = ?", (job_type, near[0]))
        since = min(since, near[0])
        until = max(until, near[1])
    database.execute("INSERT INTO presence VALUES (?, ?, ?)", (job_type, since, until))
