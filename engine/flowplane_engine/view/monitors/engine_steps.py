"""Keeps a monitor's steps equal to what the view of one cell says about each instance.

It compares instead of appending, so it may read an instance any number of times. That makes restarts, rebuilds,
restores and lost responses one case: it reads again whatever runs, or has ended since it last had everything.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.times import MINUTE
from flowplane_engine.view.history.large_trees import SHORTENED
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.monitors import other_instances
from flowplane_engine.view.monitors.cases import Step, StepId
from flowplane_engine.view.monitors.changed_instances import ROWS_AT_ONCE, Place
from flowplane_engine.view.monitors.names import Activity
from flowplane_engine.view.monitors.running import list_running, mark_running

if TYPE_CHECKING:
    from flowplane_engine.view.monitors.cases import Cases
    from flowplane_engine.view.monitors.changed_instances import Reading
    from flowplane_engine.view.monitors.instances import Instance
    from flowplane_engine.view.node_client.cells import CellViews

# The stored place in another cell advances this often even without changes, because its age tells an absence.
PLACE_MS: Final = MINUTE
_STORED: Final = """
SELECT s.case_number, s.time, s.rank, s.origin, c.key, a.id, a.name, a.kind, y.id
FROM monitor_steps s CROSS JOIN monitor_cases c ON c.number = s.case_number
    CROSS JOIN monitor_activities a ON a.number = s.activity LEFT JOIN monitor_systems y ON y.number = s.system
WHERE s.instance = ? AND c.monitor = ?"""
_OWN_POSITION: Final = "SELECT as_of FROM monitor_positions WHERE monitor = :monitor"
_OTHER_POSITION: Final = "SELECT as_of FROM monitor_cell_positions WHERE monitor = :monitor AND cell = :cell"
_SET_OWN_POSITION: Final = "UPDATE monitor_positions SET as_of = :as_of WHERE monitor = :monitor"
_SET_OTHER_POSITION: Final = "REPLACE INTO monitor_cell_positions VALUES (:monitor, :cell, :as_of)"


@dataclass(slots=True)
class _Batch:
    """What some instances change."""

    running: set[int] = field(default_factory=set)
    added: list[Step] = field(default_factory=list)
    removed: list[StepId] = field(default_factory=list)
    keyless: list[tuple[int, int, int]] = field(default_factory=list)


class EngineSteps:
    """Stores the readings of one cell.

    Attributes:
        pending_count, is_searching: as of the last reading.
    """

    def __init__(self, cases: Cases, cells: CellViews, cell: int) -> None:
        self.pending_count = 0
        self.is_searching = True
        self._cases = cases
        self._cells = cells
        self._cell = cell
        self._is_own = cell == cells.own
        self._ids = {"monitor": cases.monitor, "cell": cell}
        self._search = ""
        self._number = 0
        # These were running when the search began, and it has not found them yet. A rebuilt history may lack them.
        self._unseen: set[int] = set()

    def read_place(self) -> Place:
        """Return where the next reading continues."""
        query = _OWN_POSITION if self._is_own else _OTHER_POSITION
        (as_of,) = self._cases.database.execute(query, self._ids).fetchone() or (0,)
        return Place(as_of, self._search, self._number)

    def store(self, reading: Reading) -> None:
        """Make the steps of these instances equal to the reading."""
        database = self._cases.database
        if reading.search != self._search:
            running = list_running(database, self._cases.monitor)
            self._unseen = {key for key in running if self._cells.find_cell(key) == self._cell}
        self._unseen.difference_update(reading.instances)
        gone = list(islice(self._unseen, ROWS_AT_ONCE)) if reading.as_of else []
        instances = dict.fromkeys(gone) | reading.instances
        if instances or (not self._is_own and reading.as_of - self.read_place().as_of >= PLACE_MS):
            self._store(instances, reading.as_of)
        self._unseen.difference_update(gone)
        self._search = reading.search
        self._number = reading.number
        self.pending_count = len(self._unseen) if reading.as_of else reading.pending_count
        self.is_searching = reading.is_searching

    def _store(self, instances: dict[int, Instance | None], as_of: int) -> None:
        database = self._cases.database
        monitor = self._cases.monitor
        found = {key: instance for key, instance in instances.items() if instance is not None}
        batch = _Batch()
        for key, instance in found.items():
            self._compare(key, instance, batch)
        with transaction(database):
            self._cases.change(batch.added, batch.removed)
            mark_running(database, monitor, list(instances), batch.running)
            query = "DELETE FROM monitor_keyless WHERE monitor = ? AND instance = ?"
            database.executemany(query, [(monitor, key) for key in instances])
            database.executemany("INSERT INTO monitor_keyless VALUES (?, ?, ?)", batch.keyless)
            if not self._is_own:
                other_instances.store(database, found)
            if as_of:
                query = _SET_OWN_POSITION if self._is_own else _SET_OTHER_POSITION
                database.execute(query, self._ids | {"as_of": as_of})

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
        if instance.state == "active":
            batch.running.add(key)
        if instance.business_key is None and not instance.is_called:
            batch.keyless.append((self._cases.monitor, key, instance.started_at))
