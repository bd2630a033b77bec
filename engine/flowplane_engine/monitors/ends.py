"""Decides which of a monitor's cases are complete. What the engine knows comes before any guess."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from flowplane_engine.monitors.names import CANCELLATION, EVENT, Names
from flowplane_engine.projection.rows import to_json

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.monitors.cases import Cases
    from flowplane_engine.monitors.definition import Monitor
    from flowplane_engine.monitors.names import Activity
    from flowplane_engine.monitors.schemas import EndSource

_RUNNING_INSTANCES: Final = """
SELECT json_group_array(key) FROM instances WHERE process_id IN (SELECT value FROM json_each(?)) AND state = 'active'"""
_MARK_RUNNING: Final = """
INSERT OR IGNORE INTO running_cases SELECT c.number, c.variant FROM json_each(?)
    CROSS JOIN monitor_steps ON instance = value CROSS JOIN monitor_cases c ON c.number = case_number
WHERE c.monitor = ?"""
_EDGES: Final = "SELECT DISTINCT source, target FROM monitor_edges WHERE monitor = ?"
# The instance of the latest case that has stopped at an activity for good.
_LAST_STOPPED: Final = """
SELECT (SELECT instance FROM monitor_steps WHERE case_number = number AND activity = ?1 ORDER BY time DESC)
FROM monitor_cases WHERE last_activity = ?1 AND number NOT IN (SELECT number FROM running_cases)
ORDER BY last_at DESC LIMIT 1"""
_HAS_COMPLETED: Final = "SELECT 1 FROM instances WHERE key = ? AND state = 'completed'"


def mark_running(monitor: Monitor, cases: Cases, history: sqlite3.Connection, unread: list[int]) -> Counter[int]:
    """Fill the table `running_cases`, and count them by their variants.

    The `unread` instances count as running, because without their last steps they would seem to have ended early.
    """
    cases.database.execute("DELETE FROM running_cases")
    (running,) = history.execute(_RUNNING_INSTANCES, (to_json(monitor.processes),)).fetchone()
    for instances in (running, to_json(unread)):
        cases.database.execute(_MARK_RUNNING, (instances, cases.monitor))
    return Counter(dict(cases.database.execute("SELECT variant, count(*) FROM running_cases GROUP BY 1").fetchall()))


class Ends:
    """The ends at one moment. It needs the table `running_cases`, and the counts from `mark_running`.

    Attributes:
        sources: how each end is known, by the number of its activity.
        given: the ends that the monitor's definition names.
    """

    def __init__(
        self,
        monitor: Monitor,
        cases: Cases,
        history: sqlite3.Connection,
        running: Counter[int],
        guess: Callable[[int], bool],
    ) -> None:
        self._monitor = monitor
        self._database = cases.database
        self._history = history
        self._running = running
        self._guess = guess
        self._followers: dict[int, set[int]] = {}
        for source, target in cases.database.execute(_EDGES, (cases.monitor,)):
            self._followers.setdefault(source, set()).add(target)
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
        return 0 if self.is_complete(steps, is_running=True) else self._running[variant]

    def is_guessed(self, steps: list[int]) -> bool:
        """Return whether only a guess completes a case with these activities."""
        return {self.sources[it] for it in self.list_completing(steps[-1]).intersection(steps)} == {"guess"}

    def _find_source(self, number: int, activity: Activity) -> EndSource | None:
        monitor = self._monitor
        if activity.kind == CANCELLATION:
            return "model"
        if monitor.end_activities:
            given = {end.casefold() for end in monitor.end_activities}
            return None if given.isdisjoint((activity.id.casefold(), activity.name.casefold())) else "given"
        if activity.kind != EVENT and self._ends_instances(number, activity):
            # An outside event or another process may continue a case after its instance.
            if not monitor.takes_events and (len(monitor.processes) == 1 or number not in self._followers):
                return "model"
            if number not in self._followers:
                return "guess"
        return "guess" if self._guess(number) else None

    def _ends_instances(self, number: int, activity: Activity) -> bool:
        """A model may end without an end event, and the end event of a subprocess ends no instance."""
        if (stopped := self._database.execute(_LAST_STOPPED, (number,)).fetchone()) is None:
            return False
        return activity.kind == "endEvent" or bool(self._history.execute(_HAS_COMPLETED, stopped).fetchone())
