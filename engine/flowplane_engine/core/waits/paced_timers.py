"""Lets due timers wait while the history lags, but only where that cannot change a path (ADR 58).

Such a timer is the only wait of its tree, and nothing that follows it depends on the time. So all that the instance
does is merely shifted. The log has nothing of this, and a new leader finds the timers due again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.race_facts import find_outlook
from flowplane_engine.core.tables.instances import Timer

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Element

_CHECK_MS: Final = 50
# However long the lag lasts, the timers get a slice this often.
_MAX_PAUSE_MS: Final = 3000
# Each takes about 150 bytes.
_MAX_TIMERS: Final = 100_000


class PacedTimers:
    """The timers that have left the queue of due times, and wait for the history."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._due_times = tokens.state.pages.paced_timers
        self._checked_at = 0
        self._released_at = 0
        self._slice_at = 0

    @property
    def first_due(self) -> int | None:
        """When the first of them was due."""
        return next(iter(self._due_times.values()), None)

    def add(self, timer: Timer) -> bool:
        """Return whether a due timer waits."""
        if timer.key not in self._due_times:
            if not self._due_times:
                self._released_at = self._state.now
            if not self._tokens.host.is_history_behind() or not _can_be_shifted(self._state, timer):
                return False
        self._due_times[timer.key] = timer.due
        return True

    def find_next(self) -> int:
        """Return when to call `take` again, if any timer waits."""
        return min(self._checked_at, self._state.now) + _CHECK_MS

    def take(self) -> int | None:
        """Remove the next timer whose wait is over, and return its key."""
        if not self._due_times:
            return None
        now = self._state.now
        has_room = len(self._due_times) < _MAX_TIMERS // self._state.partitions
        if not 0 <= now - self._released_at < _MAX_PAUSE_MS or not self._tokens.host.is_history_behind():
            self._released_at = now
            self._slice_at = now
        elif has_room and now != self._slice_at:
            self._checked_at = now
            return None
        self._checked_at = 0
        return self._state.pages.take_paced_timer()


def _can_be_shifted(state: State, timer: Timer) -> bool:
    owner = timer.owner
    if timer.repetitions or timer.element is not owner.element or len(owner.waits) > 1:
        return False
    elements = [owner.element]
    scope = owner.parent
    while scope is not None:
        # The key of a start message keeps further instances from starting until this one has ended.
        if scope.waits or scope.child_count > 1 or scope.correlation_key or scope.element.ad_hoc is not None:
            return False
        # What has passed in a scope cannot come again, unless the scope repeats or catches an error.
        if scope.element.start is None or scope.element.catches:
            elements.append(scope.element)
        scope = scope.parent
    return not _lead_to_timed(state, elements)


def _lead_to_timed(state: State, elements: list[Element]) -> bool:
    called: set[str] = set()
    while elements:
        element = elements.pop()
        outlook = find_outlook(element.process)
        if element.index in outlook.before_timed:
            return True
        for process_id, before in outlook.before_calls.items():
            if element.index in before and process_id not in called and process_id in state.latest:
                called.add(process_id)
                elements.append(state.latest[process_id].root)
    return False
