"""Gives a job the time that was left of a deadline, if that has passed before any worker could get the job (ADR 54).

The deadline keeps its turn and is held, so whatever has missed it stays behind it. Only the late work lags: its
results, timers and replies take the turns that they would have had if the job had been created in time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.flow.moments import is_relative
from flowplane_engine.core.records.events import Moment
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.core.waits.pauses import find_firing_time
from flowplane_engine.core.waits.rivals import (
    competes_with_end,
    is_disruptive,
    list_neighbours,
    list_rivals_of_end,
    surrounds,
)

if TYPE_CHECKING:
    from flowplane_engine.core.records.events import Delay
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance

# A held deadline also holds the events behind it, such as a cancellation, and makes partitions keep expired messages.
MAX_EXTENSION_MS: Final = 3_600_000
# An extension follows another one if it begins this soon after that one's end.
_MAX_GAP_MS: Final = 60_000


class Extension(NamedTuple):
    """A timer gives the wait with `wait_key`, which should have begun at `since`, time `until` then."""

    until: int = 0
    since: int = 0
    wait_key: int = 0


class Extensions:
    """Limits the extensions of one tree that follow each other. A new leader counts anew.

    Each missed repetition of a reminder may create a late job, which would hold the next repetition for a further hour.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        # By the key of a tree: when the first of its extensions began, and when the last one ends.
        self._spans: dict[int, tuple[int, int]] = {}

    def find(self, timer: Timer, time: int) -> Extension:
        """Return an extension that still holds up a timer whose turn is at a time, or else the last one."""
        now = self._state.now
        extension = _find_extension(self._state, timer, time)
        if extension.until <= now:
            return extension
        root_key = timer.owner.root.key
        began_at, ends_at = self._spans.get(root_key, (now, now))
        if time > began_at or ends_at < now - _MAX_GAP_MS:
            # This timer was held up by a later outage.
            began_at = now
        until = min(extension.until, began_at + MAX_EXTENSION_MS)
        self._spans[root_key] = began_at, max(ends_at, until, now)
        return extension._replace(until=until)

    def forget_ended(self) -> None:
        """Forget the trees that have caught up."""
        oldest = self._state.now - _MAX_GAP_MS
        self._spans = {key: span for key, span in self._spans.items() if span[1] >= oldest}


def _find_extension(state: State, timer: Timer, time: int) -> Extension:
    last = Extension()
    for instance in list_neighbours(timer.owner, is_complete=True):
        if instance.work_delay is None or not instance.waits or not _limits(timer, instance):
            continue
        delay = _find_delay(state, instance)
        if delay is None:
            continue
        until = min(delay.began_at + time - delay.time, delay.worked_since + MAX_EXTENSION_MS)
        last = max(last, Extension(until, delay.time, instance.waits[-1].key))
        if until > state.now:
            break
    return last


def find_work_moment(state: State, instance: ElementInstance, time: int) -> Moment | None:
    """Return when late work would have got a result or event that it gets at a time. Any other work gives None."""
    delay = _find_delay(state, instance)
    if delay is None:
        return None
    # What was published before the first late job existed cannot be a reply to it, and keeps its time.
    if delay.worked_since <= time < delay.worked_since + MAX_EXTENSION_MS:
        time = delay.time + max(time - delay.began_at, 0)
    return Moment(time, worked_since=delay.worked_since)


def find_timer_time(state: State, timer: Timer) -> int:
    """Return the time of a timer's turn, or 0 if it waits for a person."""
    time = find_firing_time(state, timer)
    delay = timer.owner.work_delay
    if delay is None or time <= delay.began_at or not is_relative(timer):
        return time
    moment = find_work_moment(state, timer.owner, time)
    return time if moment is None else moment.time


def find_passed_deadline(state: State, instance: ElementInstance) -> int:
    """Return the time from which events are too late for late work. Any other work gives 0."""
    if _find_delay(state, instance) is None:
        return 0
    timers = (rival for rival in list_rivals_of_end(instance) if isinstance(rival, Timer))
    deadlines = (find_firing_time(state, it) for it in timers if it.element.is_interrupting or is_disruptive(it))
    return min(filter(None, deadlines), default=state.now)


def _find_delay(state: State, instance: ElementInstance) -> Delay | None:
    """Work lags only while a timer limits it that was overdue at its beginning. Otherwise it runs in the present."""
    delay = instance.work_delay
    if delay is None:
        return None
    for neighbour in list_neighbours(instance):
        for timer in (wait for wait in neighbour.waits if isinstance(wait, Timer)):
            if delay.time < find_firing_time(state, timer) <= delay.began_at and _limits(timer, instance):
                return delay
    return None


def _limits(timer: Timer, instance: ElementInstance) -> bool:
    return surrounds(timer.owner, instance) or competes_with_end(timer, instance)
