"""The time at which an instance's present steps would have run without any delay (ADR 54).

The subscriptions and timers that these steps open count from that time, so a late instance catches up on the same path.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.race_facts import find_race_facts
from flowplane_engine.core.records.events import BranchEnded, JobCreated, JobDelayed, Moment, TimerRepeated
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.languages.bpmn.graph import TimerKind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance

# A shorter delay cannot be told from a difference between two clocks.
PUNCTUAL_MS: Final = 1000
# A loop around a timer makes up for at most this many missed rounds, or it would spin after a long suspension.
_MAX_MISSED_ROUNDS: Final = 1000


class Moments(dict[int, Moment]):
    """The moments of the present steps, by the keys of their trees. Any other tree moves at the present time."""

    def __init__(self, state: State, emit: Callable[[Event], None]) -> None:
        self._state = state
        self._emit = emit
        # The timers that count from the past, each with its delay.
        self._backdated: list[tuple[Timer, int]] = []

    def find_time(self, instance: ElementInstance) -> int:
        """Return the time at which an instance moves."""
        moment = self.get(instance.root.key)
        if moment is None:
            return self._state.now
        return moment.time

    def is_late(self, time: int) -> bool:
        """Return whether something that should have happened at this time was really delayed."""
        return self._state.now - time >= PUNCTUAL_MS

    def catches_up(self, instance: ElementInstance, time: int) -> bool:
        """Return whether an instance makes up for a delay. On a single partition, it only does so for a suspension."""
        return bool(self._state.outboxes) or time <= instance.root.resumed_at

    def find_timer_start(self, owner: ElementInstance) -> int:
        """Return from when an instance's new timers count."""
        state = self._state
        moment = self.get(owner.root.key)
        if moment is None or not (moment.backdates_timers and self.is_late(moment.time)):
            return state.now
        return moment.time if self.catches_up(owner, moment.time) else state.now

    def note_timer(self, timer: Timer) -> None:
        """Remember a new timer if it counts from the past, so that `end` can give it its full time after all."""
        delay = self._state.now - self.find_timer_start(timer.owner)
        event = timer.element.event
        assert event is not None
        is_relative = event.timer_kind is TimerKind.DURATION or timer.interval.startswith("P")
        if delay and is_relative:
            self._backdated.append((timer, delay))

    def end(self, events: Sequence[Event]) -> None:
        """End all moments, once the steps that have emitted these events are done.

        A timer beside a new job gets its full time: it may limit the wait for the reply to what that job sends.
        """
        state = self._state
        if self._backdated or any(self.is_late(moment.time) for moment in self.values()):
            created = (state.waits.get(event.key) for event in events if type(event) is JobCreated)
            jobs = {job.key: job.owner for job in created if job is not None}
            working = {owner.root.key for owner in jobs.values()}
            for timer, delay in self._backdated:
                if timer.key in state.waits and (timer.owner.root.key in working or self._would_spin(timer, delay)):
                    self._emit(TimerRepeated(timer.key, timer.due + delay, timer.repetitions))
            self._backdated.clear()
            for owner in jobs.values():
                time = self.find_time(owner)
                if state.format >= OUTAGES_FORMAT and self.is_late(time) and self.catches_up(owner, time):
                    self._emit(JobDelayed(owner.key, time, state.now))
        self.clear()

    def find_cycle_time(self, timer: Timer) -> int:
        """Return the time after which a cycle repeats. A short one makes up for the repetitions that it has missed."""
        if 0 < timer.repetitions <= _MAX_MISSED_ROUNDS:
            return self.find_timer_start(timer.owner)
        return self._state.now

    def forget_after(self, last_key: int) -> None:
        """Forget the trees and timers with later keys, which were rolled back."""
        self._backdated = [(timer, delay) for timer, delay in self._backdated if timer.key <= last_key]
        for key in [key for key in self if key > last_key]:
            del self[key]

    def _would_spin(self, timer: Timer, delay: int) -> bool:
        moment = self.get(timer.owner.root.key)
        return moment is not None and moment.is_of_timer and 0 < _MAX_MISSED_ROUNDS * (timer.due - moment.time) < delay

    def end_branch(self, instance: ElementInstance) -> None:
        """Note that a join or scope has got one of its tokens. A late one must not backdate its end."""
        if self._state.format >= OUTAGES_FORMAT and find_race_facts(instance.root.element.process).listens:
            time = self.find_time(instance)
            if time > instance.branch_ended_at:
                self._emit(BranchEnded(instance.key, time))

    def join_branches(self, instance: ElementInstance) -> None:
        """Let a join or scope end no earlier than its last branch."""
        if instance.branch_ended_at > self.find_time(instance) and (moment := self.get(instance.root.key)):
            time = min(instance.branch_ended_at, self._state.now)
            self[instance.root.key] = Moment(time, backdates_timers=moment.backdates_timers)
