"""One monitor at work."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.history.tables.gaps import Gap, list_gaps
from flowplane_engine.view.history.tables.readers import in_this_thread
from flowplane_engine.view.monitors.baselines import ActivityBaselines
from flowplane_engine.view.monitors.cases import Cases
from flowplane_engine.view.monitors.ends import Ends
from flowplane_engine.view.monitors.engine_steps import EngineSteps
from flowplane_engine.view.monitors.event_steps import EVENTS_AT_ONCE, EventSteps
from flowplane_engine.view.monitors.names import EVENT, Activity, Names
from flowplane_engine.view.monitors.stalls import CaseStalls

if TYPE_CHECKING:
    from flowplane_engine.view.monitors.definition import Monitor
    from flowplane_engine.view.monitors.dependencies import Dependencies
    from flowplane_engine.view.stalls.stall import Stall

# Under a steady load something is always pending. This much is read within about a second.
_MAX_PENDING_WHEN_JUDGED: Final = 10_000


class Tracker:
    """Follows the events and the engine's records.

    Attributes:
        number: the value of the column `monitor` in its rows.
    """

    def __init__(self, monitor: Monitor, number: int, around: Dependencies) -> None:
        self.monitor = monitor
        self.number = number
        self.database = around.events.database
        self.cases = cases = Cases(self.database, number)
        self.baselines = ActivityBaselines(self.database, self.list_gaps)
        self.stalls = CaseStalls(cases, around.stalls, self.baselines, self.list_gaps, self.find_ends)
        self.engine_steps = EngineSteps(monitor, cases, around.database, around.follower) if monitor.processes else None
        self._event_steps = EventSteps(monitor, cases, around.events, around.own_source)
        self._events = around.events
        self._history = around.database
        self._has_caught_up = False

    @property
    def pending_count(self) -> int:
        """The events and instances that are known to need reading."""
        return self._event_steps.pending_count + (self.engine_steps.pending_count if self.engine_steps else 0)

    @property
    def is_caught_up(self) -> bool:
        """Whether the cases have every stored event, and every record that the view has."""
        return not self.pending_count and not self._is_searching

    @property
    def is_evaluated(self) -> bool:
        """Whether a step that a case lacks has really not happened."""
        is_near = self.pending_count <= _MAX_PENDING_WHEN_JUDGED and not self._is_searching
        return self._has_caught_up and is_near and self._events.has_space

    @property
    def _is_searching(self) -> bool:
        return self.engine_steps is not None and self.engine_steps.is_searching

    def work(self) -> bool:
        """Take one short step, and return whether another can follow at once."""
        if not self._events.has_space:
            return False
        self._event_steps.work()
        has_instances = self.engine_steps is not None and self.engine_steps.work()
        self._has_caught_up = self.is_caught_up or self.is_evaluated
        return has_instances or self._event_steps.pending_count > 0

    def refresh(self) -> None:
        """Catch up if one step may be enough, so that whoever has just sent an event finds it."""
        if self.pending_count <= EVENTS_AT_ONCE:
            self.work()

    def list_gaps(self) -> list[Gap]:
        """Return the gaps in what the monitor reads."""
        if self.monitor.processes:
            gaps = list_gaps(in_this_thread(self._history), "history")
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
