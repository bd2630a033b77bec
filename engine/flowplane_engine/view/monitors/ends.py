"""Decides which of a monitor's cases are complete. What the engine knows comes before any guess."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.monitors.names import CANCELLATION, EVENT, Names

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.view.monitors.cases import Cases
    from flowplane_engine.view.monitors.definition import Monitor
    from flowplane_engine.view.monitors.names import Activity
    from flowplane_engine.view.monitors.schemas import EndSource

_RUNNING: Final = "SELECT variant, last_activity, count FROM running_variants WHERE monitor = ?"
_EDGES: Final = "SELECT source, target, sum(count) FROM monitor_edges WHERE monitor = ? GROUP BY 1, 2"
# The instance of the latest case that has stopped at an activity for good.
_LAST_STOPPED: Final = """
SELECT (SELECT instance FROM monitor_steps WHERE case_number = number AND activity = ?1 ORDER BY time DESC)
FROM monitor_cases WHERE last_activity = ?1 AND number NOT IN (SELECT number FROM running_cases)
ORDER BY last_at DESC LIMIT 1"""
_STATE: Final = "SELECT state FROM instances WHERE key = ?"
_OTHER_STATE: Final = "SELECT state FROM other_instances WHERE key = ?"


class Ends:
    """The ends at one moment.

    Attributes:
        sources: how each end is known, by the number of its activity.
        given: the ends that the monitor's definition names.
    """

    def __init__(
        self,
        monitor: Monitor,
        cases: Cases,
        history: sqlite3.Connection,
        guess: Callable[[int, Activity, int], bool],
    ) -> None:
        self._monitor = monitor
        self._database = cases.database
        self._history = history
        self._guess = guess
        self._followers: dict[int, set[int]] = {}
        # The cases without a running instance, by their last activities.
        self._stopped = Counter[int]()
        for source, target, count in cases.database.execute(_EDGES, (cases.monitor,)):
            self._followers.setdefault(source, set()).add(target)
            self._stopped[target] += count
            self._stopped[source] -= count
        self._running = Counter[int]()
        for variant, last_activity, count in cases.database.execute(_RUNNING, (cases.monitor,)):
            self._running[variant] = count
            self._stopped[last_activity] -= count
        activities = Names(cases.database, cases.monitor).activities
        self.sources: dict[int, EndSource] = {
            number: found for number, it in activities.items() if (found := self._find_source(number, it))
        }
        self.given = {number for number, source in self.sources.items() if source == "given"}
        self._cancellations = {number for number, it in activities.items() if it.kind == CANCELLATION}

    def list_completing(self, last: int) -> set[int]:
        """Return the activities that complete a case which has no running instance, and its last step at `last`.

        An end that was not given may be one that other cases pass early on. So it counts only if it is the last
        activity, or what would come next.
        """
        return self.given | self._cancellations | (self.sources.keys() & {last, *self._followers.get(last, ())})

    def is_complete(self, steps: list[int], *, is_running: bool) -> bool:
        """Return whether a case with these activities is complete. Only a given end overrules a running instance."""
        return not (self.given if is_running else self.list_completing(steps[-1])).isdisjoint(steps)

    def count_open(self, variant: int, steps: list[int], case_count: int) -> int:
        """Return how many of a variant's cases are open."""
        if not self.is_complete(steps, is_running=False):
            return case_count
        if self.is_complete(steps, is_running=True):
            return 0
        return self._running[variant]

    def is_guessed(self, steps: list[int]) -> bool:
        """Return whether only a guess completes a case with these activities."""
        return {self.sources[it] for it in self.list_completing(steps[-1]).intersection(steps)} == {"guess"}

    def _find_source(self, number: int, activity: Activity) -> EndSource | None:
        monitor = self._monitor
        if activity.kind == CANCELLATION:
            return "model"
        if monitor.end_activities:
            given = {end.casefold() for end in monitor.end_activities}
            if given.isdisjoint((activity.id.casefold(), activity.name.casefold())):
                return None
            return "given"
        if not self._stopped[number]:
            return None
        if activity.kind != EVENT and self._ends_instances(number, activity):
            # An outside event or another process may continue a case after its instance.
            if not monitor.takes_events and (len(monitor.processes) == 1 or number not in self._followers):
                return "model"
            if number not in self._followers:
                return "guess"
        if self._guess(number, activity, self._stopped[number]):
            return "guess"
        return None

    def _ends_instances(self, number: int, activity: Activity) -> bool:
        """A model may end without an end event, and the end event of a subprocess ends no instance."""
        if (stopped := self._database.execute(_LAST_STOPPED, (number,)).fetchone()) is None:
            return False
        own = self._history.execute(_STATE, stopped).fetchone()
        (state,) = own or self._database.execute(_OTHER_STATE, stopped).fetchone() or (None,)
        return bool(state != "active" if activity.kind == "endEvent" else state == "completed")
