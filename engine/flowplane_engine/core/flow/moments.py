"""The time at which an instance's present steps would have run without any delay.

The subscriptions and timers that these steps open count from that time, so a late instance catches up on the same path.

Design: docs/design/order-of-events.md#one-inbox-for-each-tree
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.race_facts import find_race_facts, leads_to_itself
from flowplane_engine.core.records.events import (
    BranchEnded,
    Delay,
    FormatRaised,
    JobCreated,
    Moment,
    TimerRepeated,
    WorkDelayed,
)
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.languages.bpmn.graph import Behavior, Element, TimerKind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.core.records.events import Event
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance, Wait

# A shorter delay cannot be told from a difference between two clocks.
PUNCTUAL_MS = 1000
# A loop around a timer makes up for at most this many missed rounds, or it would spin after a long suspension.
_MAX_MISSED_ROUNDS: Final = 1000
# Among a root's noted changes, this says whether its last resumption has shifted its timers.
SHIFT_NOTE: Final = "shifted timers"


class Moments(dict[int, Moment]):
    """The moments of the present steps, by the keys of their trees. Any other tree moves at the present time."""

    def __init__(self, state: State, emit: Callable[[Event], None], can_catch_up: Callable[[], bool]) -> None:
        """`can_catch_up` says whether a single partition makes up for its outages."""
        self._state = state
        self._emit = emit
        self._can_catch_up = can_catch_up
        # The waits that begin in the past, each timer with how much later it would be due from the present.
        self._backdated: list[tuple[Wait, int]] = []
        # By its key: how much later a timer with an expression would be due if it began in the present.
        self.computed_delays: dict[int, int] = {}

    def find_time(self, instance: ElementInstance) -> int:
        """Return the time at which an instance moves."""
        moment = self.get(instance.root.key)
        if moment is None:
            return self._state.now
        return moment.time

    def is_late(self, time: int) -> bool:
        """Return whether something that should have happened at this time was really delayed."""
        return self._state.now - time >= PUNCTUAL_MS

    def find_late_time(self, time: int) -> int:
        """Return from when something is late that should have happened at a time."""
        return time + PUNCTUAL_MS

    def catches_up(self, instance: ElementInstance, time: int) -> bool:
        """Return whether an instance makes up for a delay. A single partition does not make up for a pause."""
        root = instance.root
        return bool(self._state.outboxes) or time <= root.resumed_at or self.is_in_outage(time, root.key)

    def is_in_outage(self, time: int, root_key: int = 0) -> bool:
        """Return whether an outage of a single partition has delayed what should have happened at this time."""
        state = self._state
        if state.outboxes or not self.is_late(time):
            return False
        return time > state.untimed_changes.find_last(root_key) and self._can_catch_up()

    def may_lag(self, instance: ElementInstance) -> bool:
        """Return whether an outage of a single partition may still delay a branch of an instance's tree."""
        if self and self.is_in_outage(self.find_time(instance), instance.root.key):
            return True
        return self._state.due.has_before(self._state.now - PUNCTUAL_MS) and self._can_catch_up()

    def _raise_format(self) -> None:
        """A single partition does this only when it must, because the restart for an upgrade is an outage too."""
        if self._state.format < OUTAGES_FORMAT and not self._state.outboxes and self._can_catch_up():
            self._emit(FormatRaised(OUTAGES_FORMAT))

    def find_timer_start(self, owner: ElementInstance) -> int:
        """Return from when an instance's new timers count."""
        state = self._state
        moment = self.get(owner.root.key)
        if moment is None or not (moment.backdates_timers and self.is_late(moment.time)):
            return state.now
        if moment.time <= owner.root.resumed_at and is_shifted(owner.root):
            return state.now
        return moment.time if self.catches_up(owner, moment.time) else state.now

    def find_now(self, instance: ElementInstance) -> int:
        """Return the value of `now()`. It must fit the start of timers, or `deadline - now()` would end too early."""
        moment = self.get(instance.root.key)
        # A job begins in the present, however late that is. So do its inputs and a user task's dates.
        if moment is None or moment.worked_since or instance.element.behavior is Behavior.JOB:
            return self._state.now
        return self.find_timer_start(instance)

    def note_wait(self, wait: Wait) -> None:
        """Remember a new timer or subscription that begins in the past, because `end` may count it as late work."""
        moment = self.get(wait.owner.root.key)
        if moment is None or not self.is_late(moment.time):
            return
        delay = 0
        if isinstance(wait, Timer):
            if is_relative(wait):
                delay = self._state.now - self.find_timer_start(wait.owner)
            delay = self.computed_delays.pop(wait.key, delay)
            if self.is_in_outage(moment.time, wait.owner.root.key):
                self._raise_format()
        self._backdated.append((wait, delay))
        if moment.worked_since and not isinstance(wait, Timer):
            # A reply that is buffered already arrives before `end`.
            self._note_delay(wait.owner)

    def end(self, events: Sequence[Event]) -> None:
        """End all moments, once the steps that have emitted these events are done.

        A timer beside or after a late job gets its full time: it may limit the wait for the reply to that job.
        """
        state = self._state
        if self._backdated or any(self.is_late(moment.time) for moment in self.values()):
            created = [state.waits.get(event.key) for event in events if type(event) is JobCreated]
            owners = [job.owner for job in created if job is not None]
            working = {owner.root.key for owner in owners}
            working.update(key for key, moment in self.items() if moment.worked_since)
            for wait, delay in self._backdated:
                if wait.key not in state.waits:
                    continue
                is_working = wait.owner.root.key in working
                if isinstance(wait, Timer):
                    if self._would_spin(wait):
                        self._emit(TimerRepeated(wait.key, max(wait.due + delay, state.now), wait.repetitions))
                    elif delay and is_working:
                        self._emit(TimerRepeated(wait.key, wait.due + delay, wait.repetitions))
                    else:
                        continue
                if is_working:
                    owners.append(wait.owner)
            self._backdated.clear()
            for owner in owners:
                self._note_delay(owner)
        self.computed_delays.clear()
        self.clear()

    def _note_delay(self, owner: ElementInstance) -> None:
        state = self._state
        moment = self.get(owner.root.key)
        if moment is not None and self.is_in_outage(moment.time, owner.root.key):
            self._raise_format()
        if moment is None or state.format < OUTAGES_FORMAT:
            return
        delay = Delay(moment.time, state.now, moment.worked_since or state.now)
        if delay != owner.work_delay and self.is_late(moment.time) and self.catches_up(owner, moment.time):
            self._emit(WorkDelayed(owner.key, delay))

    def find_cycle_time(self, timer: Timer) -> int:
        """Return the time after which a cycle repeats. A short one makes up for the repetitions that it has missed."""
        root = timer.owner.root
        # Without events that could fall between them, a burst of reminders would only be a nuisance.
        if not find_race_facts(root.element.process).listens:
            return self._state.now
        moment = self.get(root.key)
        if 0 < timer.repetitions <= _MAX_MISSED_ROUNDS and not (moment and moment.worked_since):
            return self.find_timer_start(timer.owner)
        return self._state.now

    def forget_after(self, last_key: int) -> None:
        """Forget the trees and waits with later keys, which were rolled back."""
        self._backdated = [(wait, delay) for wait, delay in self._backdated if wait.key <= last_key]
        for key in [key for key in self if key > last_key]:
            del self[key]

    def _would_spin(self, timer: Timer) -> bool:
        moment = self.get(timer.owner.root.key)
        if moment is None or not moment.is_of_timer:
            return False
        delay = self._state.now - self.find_timer_start(timer.owner)
        return 0 < _MAX_MISSED_ROUNDS * (timer.due - moment.time) < delay and _is_in_loop(timer.owner)

    def end_branch(self, instance: ElementInstance) -> None:
        """Note that a join or scope has got one of its tokens. A late one must not backdate its end."""
        if not find_race_facts(instance.root.element.process).has_races:
            return
        time = self.find_time(instance)
        if not self.is_late(time):
            self._raise_format()
        if self._state.format >= OUTAGES_FORMAT and time > instance.branch_ended_at:
            self._emit(BranchEnded(instance.key, time))

    def join_branches(self, instance: ElementInstance) -> None:
        """Let a join or scope end no earlier than its last branch."""
        if instance.branch_ended_at > self.find_time(instance) and (moment := self.get(instance.root.key)):
            time = min(instance.branch_ended_at, self._state.now)
            self[instance.root.key] = Moment(
                time, backdates_timers=moment.backdates_timers, worked_since=moment.worked_since
            )


def is_shifted(root: ElementInstance) -> bool:
    """Return whether a tree's last suspension takes no time from its timers."""
    return bool(root.noted_changes and root.noted_changes.get(SHIFT_NOTE))


def is_relative(timer: Timer) -> bool:
    """Return whether a timer counts from its beginning, and not by the calendar."""
    event = timer.element.event
    assert event is not None
    return event.timer_kind is TimerKind.DURATION or timer.interval.startswith("P")


def _is_in_loop(instance: ElementInstance | None) -> bool:
    """Return whether an instance or one around it can repeat, also by a process that calls itself."""
    inner: set[Element] = set()
    while instance is not None:
        element = instance.element
        if element in inner or element.loop is not None or leads_to_itself(element):
            return True
        inner.add(element)
        instance = instance.parent
    return False
