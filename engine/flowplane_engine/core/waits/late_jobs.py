"""Gives a job the time that was left of a deadline, if that has passed before any worker could get the job.

The timer keeps its turn and is held, so whatever has missed it stays behind it. Only the late work lags: its results,
timers and replies take the turns that they would have had if the job had been created in time (`core.waits.inbox`).

Design: docs/design/order-of-events.md#late-jobs-and-pauses
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.records.events import TimerHeld
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.core.waits.inbox import MAX_EXTENSION_MS

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance, Wait
    from flowplane_engine.core.waits.inbox import Inbox, Input
    from flowplane_engine.core.waits.inboxes import Inboxes

# An extension follows another one if it begins this soon after that one's end.
_MAX_GAP_MS: Final = 60_000


class Extension(NamedTuple):
    """A timer gives work that should have begun at `since` time `until` then."""

    until: int = 0
    since: int = 0


class Extensions:
    """Limits the extensions of one tree that follow each other. A new leader counts anew.

    Each missed repetition of a reminder may create a late job, which would hold the next repetition for a further hour.
    """

    def __init__(self, tokens: Tokens, inboxes: Inboxes) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._inboxes = inboxes
        # By the key of a tree: when the first of its extensions began, and when the last one ends.
        self._spans: dict[int, tuple[int, int]] = {}

    def find(self, inbox: Inbox, time: int) -> Extension:
        """Return the longest extension for a timer whose turn is at a time. It may be over."""
        latest = inbox.find_lowest(_measure_lag)
        if latest is None:
            return Extension()
        delay = latest[1].owner.work_delay
        assert delay is not None
        if time <= delay.time:
            return Extension()
        now = self._state.now
        until = min(delay.began_at + time - delay.time, delay.worked_since + MAX_EXTENSION_MS)
        if until <= now:
            return Extension(until, delay.time)
        began_at, ends_at = self._spans.get(inbox.root_key, (now, now))
        if time > began_at or ends_at < now - _MAX_GAP_MS:
            # This timer was held up by a later outage.
            began_at = now
        until = min(until, began_at + MAX_EXTENSION_MS)
        self._spans[inbox.root_key] = began_at, max(ends_at, until, now)
        return Extension(until, delay.time)

    def mark_timers(self, root: ElementInstance, first: Input, until: int) -> None:
        """Record until when a tree's first timer and those behind it wait."""
        state = self._state
        assert first.wait is not None
        hold = state.holds.get(first.wait.key)
        if hold is None or hold.until != until:
            # The partitions keep their expired messages from this time on, because the late work may still ask.
            since = self.find(self._inboxes.open(root), first.time).since
            self._tokens.emit(TimerHeld(first.wait.key, since or first.time, until))
        while (lowest := self._inboxes.open(root).find_lowest(_measure_until)) and lowest[0] <= state.now:
            key = lowest[1].key
            self._tokens.emit(TimerHeld(key, state.holds[key].due, until))

    def has_marked_timers(self, root: ElementInstance) -> bool:
        """Return whether the log says of any timer in a tree that it waits for late work."""
        return self._inboxes.open(root).find_lowest(_measure_mark) is not None

    def unmark_timers(self, root: ElementInstance) -> None:
        """Record that a tree's timers no longer wait for late work."""
        while lowest := self._inboxes.open(root).find_lowest(_measure_mark):
            key = lowest[1].key
            self._tokens.emit(TimerHeld(key, self._state.holds[key].due))

    def forget_ended(self) -> None:
        """Forget the trees that have caught up."""
        oldest = self._state.now - _MAX_GAP_MS
        self._spans = {key: span for key, span in self._spans.items() if span[1] >= oldest}


def find_late_work(inbox: Inbox, scope: ElementInstance) -> ElementInstance | None:
    """Return the instance within a scope whose work lags the most, if any does."""
    latest = inbox.find_lowest(_measure_lag)
    if latest is None:
        return None
    if scope.parent is None:
        return latest[1].owner
    waits = (wait for instance in scope.walk() for wait in instance.waits)
    lags = [(lag, wait.key, wait.owner) for wait in waits if (lag := _measure_lag(inbox, wait)) is not None]
    return min(lags)[2] if lags else None


def _measure_lag(inbox: Inbox, wait: Wait) -> int | None:
    """The work that lags the most has the lowest measure."""
    delay = inbox.find_delay(wait.owner)
    if delay is None:
        return None
    return delay.time - delay.began_at


def _measure_until(inbox: Inbox, wait: Wait) -> int | None:
    """Marking a released timer would take its release back."""
    hold = inbox.find_hold(wait.key)
    if type(wait) is not Timer or hold is None or hold.is_released:
        return None
    return hold.until


def _measure_mark(inbox: Inbox, wait: Wait) -> int | None:
    return _measure_until(inbox, wait) or None
