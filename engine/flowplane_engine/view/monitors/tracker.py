"""One monitor at work."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.gaps import Gap, list_gaps, merge_gaps
from flowplane_engine.view.history.tables.readers import in_this_thread
from flowplane_engine.view.monitors.baselines import ActivityBaselines
from flowplane_engine.view.monitors.cases import Cases
from flowplane_engine.view.monitors.changed_instances import ChangedInstances
from flowplane_engine.view.monitors.ends import Ends
from flowplane_engine.view.monitors.engine_steps import PLACE_MS, EngineSteps
from flowplane_engine.view.monitors.event_steps import EVENTS_AT_ONCE, EventSteps
from flowplane_engine.view.monitors.names import EVENT, Activity, Names
from flowplane_engine.view.monitors.stalls import CaseStalls

if TYPE_CHECKING:
    from flowplane_engine.view.monitors.changed_instances import Reading
    from flowplane_engine.view.monitors.definition import Monitor
    from flowplane_engine.view.monitors.dependencies import Dependencies
    from flowplane_engine.view.monitors.other_cells import OtherCells
    from flowplane_engine.view.stalls.stall import Stall

# Under a steady load something is always pending. This much is read within about a second.
_MAX_PENDING_WHEN_JUDGED: Final = 10_000
# A monitor whose place in a cell is older than this has been away from it.
_ABSENCE_MS: Final = 2 * PLACE_MS
_ADD_GAP: Final = """
INSERT INTO monitor_gaps VALUES (?, ?, ?)
ON CONFLICT (monitor, since) DO UPDATE SET until = max(until, excluded.until)"""
_GAPS: Final = "SELECT since, until FROM monitor_gaps WHERE monitor = ?"


class Tracker:
    """Follows the events and the engine's records.

    Attributes:
        number: the value of the column `monitor` in its rows.
        own_instances: those of this cell, unless the monitor has no processes.
    """

    def __init__(self, monitor: Monitor, number: int, around: Dependencies, others: OtherCells) -> None:
        self.monitor = monitor
        self.number = number
        self.database = around.events.database
        self.cases = cases = Cases(self.database, number)
        self.baselines = ActivityBaselines(self.database, self.list_gaps)
        self.stalls = CaseStalls(cases, around.stalls, others, self.baselines, self.list_gaps, self.find_ends)
        self.own_instances: ChangedInstances | None = None
        if monitor.processes:
            selection = monitor.processes, monitor.variable_key
            self.own_instances = ChangedInstances(around.database, around.follower, *selection)
        self._engine_steps: dict[int, EngineSteps] = {}
        self._cells = around.cells
        self._follower = around.follower
        self._others = others
        self._event_steps = EventSteps(monitor, cases, around.events, around.own_source)
        self._events = around.events
        self._history = around.database
        self._has_caught_up = False

    @property
    def pending_count(self) -> int:
        """The events and instances that are known to need reading."""
        if self.own_instances is None:
            return self._event_steps.pending_count
        # The own cell's count is newer than its last reading.
        own_count = max(self.own_instances.pending_count, self.find_steps(self._cells.own).pending_count)
        other_count = sum(self.find_steps(cell).pending_count for cell in self._cells.others)
        return self._event_steps.pending_count + own_count + other_count

    @property
    def awaited_cells(self) -> list[int]:
        """The cells whose latest steps it cannot get now."""
        return self._others.list_awaited() if self.monitor.processes else []

    @property
    def is_caught_up(self) -> bool:
        """Whether the cases have every stored event, and every record that the views have."""
        return not self.pending_count and not self._is_searching

    @property
    def is_evaluated(self) -> bool:
        """Whether a step that a case lacks has really not happened."""
        is_near = self.pending_count <= _MAX_PENDING_WHEN_JUDGED and not self._is_searching
        return self._has_caught_up and is_near and self._events.has_space

    @property
    def is_reading_cells(self) -> bool:
        """Whether it reads several cells, and one of them may have steps that the cases lack."""
        return bool(self.monitor.processes and self._cells.others) and not self.is_evaluated

    @property
    def _is_searching(self) -> bool:
        if self.own_instances is None:
            return False
        if self.own_instances.is_searching or not self._others.are_current:
            return True
        return any(self.find_steps(cell).is_searching for cell in self._cells.others)

    def find_steps(self, cell: int) -> EngineSteps:
        """Return what stores the instances of a cell."""
        known = self._engine_steps.get(cell)
        return known or self._engine_steps.setdefault(cell, EngineSteps(self.cases, self._cells, cell))

    def store(self, cell: int, reading: Reading, deleted_at: int) -> None:
        """Store another cell's reading. `deleted_at` is when that cell last deleted instances to make room."""
        steps = self.find_steps(cell)
        since = steps.read_place().as_of
        if since and deleted_at > since + _ABSENCE_MS:
            self.database.execute(_ADD_GAP, (self.number, since, deleted_at))
        steps.store(reading)
        self._note_progress()

    def work(self) -> bool:
        """Take one short step, and return whether another can follow at once."""
        if not self._events.has_space:
            return False
        self._event_steps.work()
        has_instances = self._read_own_instances()
        self._note_progress()
        return has_instances or self._event_steps.pending_count > 0

    def _read_own_instances(self) -> bool:
        if self.own_instances is None or not self._follower.is_complete:
            return False
        steps = self.find_steps(self._cells.own)
        steps.store(self.own_instances.read(steps.read_place()))
        return steps.pending_count > 0 or steps.is_searching

    def _note_progress(self) -> None:
        self._has_caught_up = self.is_caught_up or self.is_evaluated

    def refresh(self) -> None:
        """Catch up if one step may be enough, so that whoever has just sent an event finds it."""
        if self.pending_count <= EVENTS_AT_ONCE:
            self.work()

    def list_gaps(self) -> list[Gap]:
        """Return the gaps in what the monitor reads."""
        if self.monitor.processes:
            gaps = list_gaps(in_this_thread(self._history), "history")
            gaps += [gap for other in self._others.read_all().values() for gap in other.gaps]
            gaps += [Gap(*row) for row in self.database.execute(_GAPS, (self.number,))]
            # A gap without a start is from a rebuild, which costs a monitor nothing. It must not swallow the others.
            gaps = merge_gaps(it for it in gaps if not it.since) + merge_gaps(it for it in gaps if it.since)
        else:
            gaps = []
        if self.monitor.takes_events:
            gaps += list_gaps(in_this_thread(self._history), "events")
        return gaps

    def read_names(self) -> Names:
        """Return the activities and systems."""
        return Names(self.database, self.number)

    def find_ends(self, now: int) -> Ends:
        """Return where the cases end, and which of them have a running instance."""
        return Ends(self.monitor, self.cases, in_this_thread(self._history), partial(self._guess_end, now))

    def _guess_end(self, now: int, number: int, activity: Activity, stopped_count: int) -> bool:
        # After a restart, a running instance seems to have stopped until the monitor has read it again.
        may_guess = activity.kind == EVENT or self._has_caught_up
        return may_guess and self.baselines.is_end(number, now, stopped_count)

    def find_stalls(self, now: int) -> dict[int, Stall]:
        """Return the stalls by the numbers of their activities. The table `stuck_cases` then has their cases."""
        if self.is_evaluated:
            return self.stalls.find(self.monitor, now)
        self.stalls.forget()
        return {}
