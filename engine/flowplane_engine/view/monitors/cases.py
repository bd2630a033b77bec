"""Adds steps to a monitor's cases, and deletes them. Everything here runs in the caller's transaction."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, cast

from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.view.monitors.counts import Touched, recounting
from flowplane_engine.view.monitors.names import Activity, Names, delete_unused_names

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence

    from flowplane_engine.view.history.losses import LossCounter

MAX_STEPS: Final = 500
_DELETED_AT_ONCE: Final = 4000

_FIND: Final = "SELECT number, step_count FROM monitor_cases WHERE monitor = ? AND key = ?"
_CREATE: Final = "INSERT INTO monitor_cases (monitor, key) VALUES (?, ?)"
_TRUNCATE: Final = """
UPDATE monitor_cases SET is_truncated = 1, changed_at = max(coalesce(changed_at, 0), ?) WHERE number = ?"""
_OLDEST: Final = f"""
SELECT number, first_at FROM (
    SELECT number, first_at, sum(step_count) OVER (ORDER BY changed_at, number) AS steps FROM (
        SELECT * FROM monitor_cases WHERE monitor = ? AND changed_at < ? ORDER BY changed_at LIMIT {_DELETED_AT_ONCE})
) WHERE steps <= {_DELETED_AT_ONCE}"""
_DELETE_KEYLESS: Final = f"""
DELETE FROM monitor_keyless WHERE monitor = ?1 AND instance IN (
    SELECT instance FROM monitor_keyless WHERE monitor = ?1 AND changed_at < ?2 LIMIT {_DELETED_AT_ONCE})"""


class Step(NamedTuple):
    """A step to add. `known_at` is when the cluster learned of it; the table `monitor_steps` explains the others."""

    key: str
    time: int
    rank: int
    origin: int
    activity: Activity
    system: str
    known_at: int
    instance: int | None = None


class StepId(NamedTuple):
    """The primary key of a step."""

    case_number: int
    time: int
    rank: int
    origin: int


class Cases:
    """The cases of one monitor."""

    def __init__(self, database: sqlite3.Connection, monitor: int) -> None:
        self.database = database
        self.monitor = monitor

    def change(self, added: Sequence[Step], removed: Sequence[StepId] = ()) -> int:
        """Add and remove steps, and return how many were left out. Adding one again changes nothing."""
        if not added and not removed:
            return 0
        database = self.database
        touched = dict[int, Touched]()
        rows = self._admit(added, touched)
        for step in removed:
            _touch(touched, step.case_number, step.time, 0)
        with recounting(database, self.monitor, touched.values()):
            query = "DELETE FROM monitor_steps WHERE (case_number, time, rank, origin) = (?, ?, ?, ?)"
            database.executemany(query, removed)
            database.executemany("INSERT OR IGNORE INTO monitor_steps VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
        return len(added) - len(rows)

    def delete_some(self, before: int, losses: LossCounter | None = None) -> bool:
        """Delete the oldest of the cases that got no step from this time on, and return whether there were any.

        A case goes as a whole, because the rest of one would show a start that the process does not have.
        """
        database = self.database
        values = (self.monitor, before)
        if oldest := database.execute(_OLDEST, values).fetchall():
            with recounting(database, self.monitor, [Touched(number, first_at, 0) for number, first_at in oldest]):
                database.executemany("DELETE FROM monitor_steps WHERE case_number = ?", [row[:1] for row in oldest])
            delete_unused_names(database, self.monitor)
        if losses:
            losses.add(LossKind.CASES, len(oldest))
        return bool(oldest or database.execute(_DELETE_KEYLESS, values).rowcount)

    def _admit(self, steps: Sequence[Step], touched: dict[int, Touched]) -> list[tuple[int | None, ...]]:
        """Return the rows of the steps that are within the limits, and note their cases."""
        names = Names(self.database, self.monitor)
        rows = list[tuple[int | None, ...]]()
        truncated = []
        cases = dict[str, tuple[int, int]]()
        for key, time, rank, origin, activity, system, known_at, instance in steps:
            number, step_count = cases.get(key) or self._open(key)
            # A full case may get steps for ever, and counting it again is slow.
            if step_count < MAX_STEPS:
                _touch(touched, number, time, known_at)
            if step_count < MAX_STEPS and (activity_number := names.add_activity(activity)) is not None:
                rows.append((number, time, rank, origin, activity_number, names.add_system(system), instance))
                cases[key] = number, step_count + 1
            else:
                truncated.append((known_at, number))
        self.database.executemany(_TRUNCATE, truncated)
        return rows

    def _open(self, key: str) -> tuple[int, int]:
        """Return the number and the count of steps of a key's case, which is created if it is new."""
        execute = self.database.execute
        values = (self.monitor, key)
        case: tuple[int, int] | None = execute(_FIND, values).fetchone()
        return case or (cast("int", execute(_CREATE, values).lastrowid), 0)


def _touch(touched: dict[int, Touched], number: int, time: int, known_at: int) -> None:
    if (known := touched.get(number)) is not None:
        time = min(time, known.since)
        known_at = max(known_at, known.changed_at)
    touched[number] = Touched(number, time, known_at)
