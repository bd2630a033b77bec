"""Keeps postponed steps, results and writes in the log with their times, so any leader continues them.

Design: docs/design/order-of-events.md#one-inbox-for-each-tree
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.events import Moment, Step, StepDelayed, StepPostponed, WriteHeld
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.waits.pauses import find_firing_time
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.holds import Hold
    from flowplane_engine.core.tables.instances import ElementInstance, Wait

# Held results and writes are never paged out. All partitions together may fill this much memory with them.
_MAX_STORED_BYTES: Final = 16 * MEGABYTE
# A job has one result, but a client can send any number of small writes.
_BYTES_OF_A_WRITE: Final = 1000
_RECOUNT_MS: Final = 1000
# An endless loop that is late must not hold up the input that ends it. After this long, it continues in the present.
_CATCH_UP_MS: Final = 60_000


class DelayedSteps:
    """Holds and resumes steps.

    Attributes:
        first_since: by the key of a tree, since when its earliest input has been a step of its own work.
    """

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self.first_since: dict[int, int] = {}
        # This may be too high, because ended holds leave it only when it is counted again.
        self._stored_bytes = measure_stored(self._state.holds.values())
        self._recount_at = 0

    def keep_moment(self, wait: Wait) -> None:
        """Let a postponed step or check continue at the present moment of its tree."""
        state = self._state
        moments = self._tokens.moments
        root_key = wait.owner.root.key
        moment = moments.get(root_key)
        if moment is None or wait.key in state.holds:
            return
        if moments.catches_up(wait.owner, moment.time) and state.format >= OUTAGES_FORMAT:
            self._tokens.emit(StepDelayed(wait.key, root_key, moment))

    def hold_step(self, instance: ElementInstance, step: Step, moment: Moment, results: bytes | None) -> None:
        """Postpone an instance's step until its turn."""
        key = self._state.next_key()
        self._tokens.emit(StepPostponed(key, instance.key, step, 0))
        self._store(StepDelayed(key, instance.root.key, moment, results))

    def hold_write(self, scope: ElementInstance, moment: Moment, variables: bytes, *, is_local: bool) -> None:
        """Postpone a client's write until its turn. Its wait ends with its scope, and so the write does too."""
        key = self._state.next_key()
        self._tokens.emit(StepPostponed(key, scope.key, Step.CONTINUE, 0))
        self._store(WriteHeld(key, scope.root.key, moment, variables, is_local))

    def _store(self, held: StepDelayed | WriteHeld) -> None:
        self._tokens.emit(held)
        self._tokens.written_bytes += _measure(held)
        self._stored_bytes += _measure(held)

    def note_resumed(self, holds: Iterable[Hold]) -> None:
        """Count the holds that a suspended tree gives back."""
        self._stored_bytes += measure_stored(holds)

    def has_room(self, root: ElementInstance, variables: bytes) -> bool:
        """Return whether a tree can hold these variables too."""
        state = self._state
        room = _MAX_STORED_BYTES // state.partitions - len(variables)
        if root.suspension is not None:
            return measure_stored(root.suspension.holds.values()) <= room
        if self._stored_bytes > room and state.now >= self._recount_at:
            self._recount_at = state.now + _RECOUNT_MS
            self._stored_bytes = measure_stored(state.holds.values())
        return self._stored_bytes <= room or variables == NO_VARIABLES

    def resume(self, wait: Wait) -> None:
        """Continue at the moment of a step or check if that is late."""
        state = self._state
        moments = self._tokens.moments
        root = wait.owner.root
        if wait.due and self.first_since.get(root.key, state.now) <= state.now - _CATCH_UP_MS:
            return
        if (hold := state.holds.get(wait.key)) is not None and hold.step is not None:
            time = hold.due
            if wait.due and not moments.is_late(wait.due):
                # The tree's own work takes time without any outage too, so only its delay is carried on.
                postponed_at = wait.due - self._tokens.budgets.memory_limits.pause_ms
                time = min(time + state.now - postponed_at, state.now)
            moments[root.key] = replace(hold.step.moment, time=time)
            return
        # The outage may have begun only after the step was postponed.
        time = find_firing_time(state, wait)
        is_delayed = moments.is_late(time) and time > state.untimed_changes.find_last(root.key)
        if is_delayed and moments.catches_up(root, time) and find_race_facts(root.element.process).has_races:
            moments[root.key] = Moment(time)


def measure_stored(holds: Iterable[Hold]) -> int:
    """Return roughly the bytes of the results and writes among some holds."""
    return sum(_measure(hold.step) for hold in holds if hold.step is not None)


def _measure(held: StepDelayed | WriteHeld) -> int:
    if isinstance(held, WriteHeld):
        return _BYTES_OF_A_WRITE + len(held.variables)
    return len(held.results or b"")
