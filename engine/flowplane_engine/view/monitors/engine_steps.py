"""Keeps a monitor's steps equal to what the view says about each instance.

It compares instead of appending, so it may read an instance any number of times. That makes restarts, rebuilds and
restores one case: it reads again whatever runs, or has ended since it last had everything.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.history.large_trees import SHORTENED
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.monitors.cases import Step, StepId
from flowplane_engine.view.monitors.instances import Instances
from flowplane_engine.view.monitors.names import Activity
from flowplane_engine.view.monitors.running import list_running, mark_running

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.monitors.cases import Cases
    from flowplane_engine.view.monitors.definition import Monitor
    from flowplane_engine.view.monitors.instances import Instance

_SEARCHED_AT_ONCE: Final = 2000
# Instances and their steps.
_ROWS_AT_ONCE: Final = 2000
# Each partition's leader has its own clock.
_SKEW_MS: Final = MINUTE
_SEARCH: Final = f"SELECT key, process_id, ended_at FROM instances WHERE key > ? ORDER BY key LIMIT {_SEARCHED_AT_ONCE}"
_STORED: Final = """
SELECT s.case_number, s.time, s.rank, s.origin, c.key, a.id, a.name, a.kind, y.id
FROM monitor_steps s CROSS JOIN monitor_cases c ON c.number = s.case_number
    CROSS JOIN monitor_activities a ON a.number = s.activity LEFT JOIN monitor_systems y ON y.number = s.system
WHERE s.instance = ? AND c.monitor = ?"""


@dataclass(slots=True)
class _Batch:
    """The instances that were read, and what they change."""

    instances: list[int] = field(default_factory=list)
    running: set[int] = field(default_factory=set)
    called: list[int] = field(default_factory=list)
    added: list[Step] = field(default_factory=list)
    removed: list[StepId] = field(default_factory=list)
    keyless: list[tuple[int, int, int]] = field(default_factory=list)
    row_count: int = 0


class EngineSteps:
    """Reads the instances that have changed."""

    def __init__(self, monitor: Monitor, cases: Cases, view_database: sqlite3.Connection, follower: Follower) -> None:
        self._processes = monitor.processes
        self._cases = cases
        self._view_database = view_database
        self._follower = follower
        self._instances = Instances(view_database, monitor)
        # For each instance, whether its business key may have changed. Those that it has called share that.
        self._pending: dict[int, bool] = {}
        self._searched_until: int | None = 0

    @property
    def pending_count(self) -> int:
        """How many instances are known to need reading."""
        return len(self._pending)

    @property
    def is_searching(self) -> bool:
        """Whether more instances may need reading than are known."""
        return self._searched_until is not None or not self._follower.is_complete

    def note(self, instance: int, variable: str | None) -> None:
        """Note that one of an instance's elements has ended, or that a variable was set."""
        if variable is None:
            self._pending.setdefault(instance, False)
        elif variable == self._instances.variable:
            self._pending[instance] = True

    def search_again(self) -> None:
        """Look for the changes that were not noted."""
        self._searched_until = 0

    def work(self) -> bool:
        """Read some instances, and return whether more can be read now."""
        if not self._follower.is_complete:
            return False
        if self._searched_until is not None and len(self._pending) < _SEARCHED_AT_ONCE:
            self._search(self._searched_until)
        if self._pending:
            batch = self._read_batch()
            self._store(batch)
            for instance in batch.instances:
                del self._pending[instance]
            self._pending.update(dict.fromkeys(batch.called, True))
        return bool(self._pending) or self.is_searching

    def _search(self, after: int) -> None:
        query = "SELECT as_of FROM monitor_positions WHERE monitor = ?"
        since = self._cases.database.execute(query, (self._cases.monitor,)).fetchone()[0] - _SKEW_MS
        if not after:
            # A rebuilt history may no longer have an instance that was running.
            for key in list_running(self._cases.database, self._cases.monitor):
                self._pending.setdefault(key, False)
        rows = self._view_database.execute(_SEARCH, (after,)).fetchall()
        for key, process_id, ended_at in rows:
            if process_id in self._processes and (ended_at is None or ended_at >= since):
                self._pending[key] = True
        if len(rows) == _SEARCHED_AT_ONCE:
            self._searched_until = rows[-1][0]
        else:
            self._searched_until = None

    def _read_batch(self) -> _Batch:
        batch = _Batch()
        for key, has_new_key in self._pending.items():
            batch.instances.append(key)
            batch.row_count += 1
            if (instance := self._instances.read(key)) is not None:
                self._compare(key, instance, batch)
                if instance.is_running:
                    batch.running.add(key)
                batch.called += self._instances.list_called(key) if has_new_key else []
            if batch.row_count >= _ROWS_AT_ONCE:
                break
        return batch

    def _compare(self, key: int, instance: Instance, batch: _Batch) -> None:
        missing = {step.origin: step for step in instance.steps}
        rows = self._cases.database.execute(_STORED, (key, self._cases.monitor)).fetchall()
        for case_number, time, rank, origin, business_key, *activity, system in rows:
            if time < instance.started_at and not instance.is_partial:
                # A restore has undone the start of another instance with this key.
                continue
            stored = StepId(case_number, time, rank, origin)
            is_forgotten = instance.is_partial == SHORTENED or (instance.is_partial and time <= instance.started_at)
            if not is_forgotten and instance.completed.get(origin) != activity[0]:
                # A restore has undone the step, and the instance will take it again.
                batch.removed.append(stored)
                continue
            missing.pop(origin, None)
            if instance.business_key and instance.business_key != business_key:
                batch.removed.append(stored)
                step = Step(instance.business_key, time, rank, origin, Activity(*activity), system or "", time, key)
                batch.added.append(step)
        batch.added += missing.values()
        batch.row_count += len(instance.completed)
        if instance.business_key is None and not instance.is_called:
            batch.keyless.append((self._cases.monitor, key, instance.started_at))

    def _store(self, batch: _Batch) -> None:
        database = self._cases.database
        monitor = self._cases.monitor
        with transaction(database):
            self._cases.change(batch.added, batch.removed)
            mark_running(database, monitor, batch.instances, batch.running)
            query = "DELETE FROM monitor_keyless WHERE monitor = ? AND instance = ?"
            database.executemany(query, [(monitor, instance) for instance in batch.instances])
            database.executemany("INSERT INTO monitor_keyless VALUES (?, ?, ?)", batch.keyless)
            if not self.is_searching and not batch.called and len(batch.instances) == len(self._pending):
                query = "UPDATE monitor_positions SET as_of = ? WHERE monitor = ?"
                database.execute(query, (self._follower.as_of, monitor))
