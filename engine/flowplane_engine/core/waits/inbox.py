"""A tree's inbox: the inputs that have yet to move it, in the order of their times.

An inbox stores nothing of its own. It is derived from the tree's waits and their holds, so any leader finds the same
order. This module alone gives an input its time, and so alone knows what pauses, stops and late jobs do to that time.

Design: docs/design/order-of-events.md#one-inbox-for-each-tree
"""

from __future__ import annotations

from functools import partial
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.core.flow.moments import is_relative
from flowplane_engine.core.records.events import Arrival, Moment
from flowplane_engine.core.records.requests import DeliverMessage
from flowplane_engine.core.tables.holds import (
    BUFFERED_RANK,
    COMMAND_RANK,
    LIVE_RANK,
    STEP_RANK,
    TIMER_RANK,
    Turn,
    find_turn,
)
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    ElementInstance,
    MessageSubscription,
    PostponedStep,
    Receiver,
    Timer,
)
from flowplane_engine.core.waits.delayed import list_available
from flowplane_engine.core.waits.pauses import find_firing_time, stands_still
from flowplane_engine.core.waits.wait_indexes import OpenSubscriptions, Ranking

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.events import Delay
    from flowplane_engine.core.records.requests import DeliverSignal
    from flowplane_engine.core.tables.holds import Hold
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.core.waits.forecasts import Forecast


# A held deadline also holds the events behind it, such as a cancellation, and makes partitions keep expired messages.
MAX_EXTENSION_MS: Final = 3_600_000


class Input(NamedTuple):
    """Something that moves a tree, at one of its element instances.

    Attributes:
        wait: the timer, subscription or postponed step. A command has none until it is held.
        content: the message or signal. The next message of a backlog has none, because it stays in the buffer.
    """

    turn: Turn
    owner: ElementInstance
    wait: Wait | None = None
    content: DeliverMessage | DeliverSignal | None = None

    @property
    def time(self) -> int:
        """When it would have moved the tree without any delay."""
        return self.turn[0]

    @property
    def is_backlog(self) -> bool:
        """Whether it stands for the next message of a backlog."""
        return self.content is None and isinstance(self.wait, MessageSubscription)


class Leadership(NamedTuple):
    """What only the leader knows about postponed steps.

    Attributes:
        since: when it began to lead. The last leader may just have ended a stop, which no snapshot tells.
        held_steps: the keys of the due steps that have left the queue of due times to wait for their turns.
    """

    since: int
    held_steps: set[int]


class Inbox:
    """The waits of one tree, which must be in memory. Each index is made when it is first needed."""

    def __init__(self, tokens: Tokens, root_key: int, waits: Iterable[Wait], leadership: Leadership) -> None:
        self.tokens = tokens
        self.root_key = root_key
        self._state = tokens.state
        self._leadership = leadership
        self._keys = sorted([wait.key for wait in waits])
        self._rankings: dict[Callable[[Inbox, Wait], Any], Ranking[Any]] = {}
        self._subscriptions: OpenSubscriptions | None = None
        # A heap of the times at which waits may become inputs without any event, with their keys.
        self._revisits: list[tuple[int, int]] = []
        # The latest beginning of late work that was found not to lag. A timer from before then would make it lag.
        self._unlagging_since = 0
        self.forecast: Forecast | None = None

    def add(self, wait: Wait) -> None:
        """Note a new wait, or one whose time or hold has changed."""
        if not self._keys or wait.key > self._keys[-1]:
            self._keys.append(wait.key)
            if self._subscriptions is not None:
                self._subscriptions.add(wait)
        if type(wait) is Timer and wait.due <= self._unlagging_since:
            self._rankings.clear()
            self._unlagging_since = 0
        for measure, ranking in list(self._rankings.items()):
            ranking.add(wait.key, partial(self._measure, measure))

    def note_loan(self, topic: int) -> None:
        """Note that any instance has got a message which it may still pass on."""
        if self._subscriptions is not None:
            self._subscriptions.note_loan(topic)

    @property
    def subscriptions(self) -> OpenSubscriptions:
        """The tree's subscriptions to messages and signals."""
        if self._subscriptions is None:
            self._subscriptions = OpenSubscriptions(self._state, self._keys)
        return self._subscriptions

    def find_lowest[Value](self, measure: Callable[[Inbox, Wait], Value | None]) -> tuple[Value, Wait] | None:
        """Return the wait with the lowest measure, and that measure. A measure may only fall with an `add`."""
        state = self._state
        revisited = []
        while self._revisits and self._revisits[0][0] <= state.now:
            revisited.append(heappop(self._revisits)[1])
        for key in dict.fromkeys(revisited):
            if key in state.waits:
                self.add(state.waits[key])
        measure_key = partial(self._measure, measure)
        ranking = self._rankings.get(measure)
        if ranking is None:
            ranking = self._rankings[measure] = Ranking(self._keys, measure_key)
        lowest = ranking.find_lowest(measure_key)
        if lowest is None:
            return None
        return lowest[0], state.waits[lowest[1]]

    def _measure[Value](self, measure: Callable[[Inbox, Wait], Value | None], key: int) -> Value | None:
        wait = self._state.waits.get(key)
        if wait is None:
            return None
        return measure(self, wait)

    def find_hold(self, key: int) -> Hold | None:
        """Return the hold of a wait, which a suspended tree keeps itself."""
        suspension = self._state.suspended.get(self.root_key)
        holds = self._state.holds if suspension is None else suspension.holds
        return holds.get(key)

    # The order --------------------------------------------------------------------------------------------------------

    def find_first(self) -> Input | None:
        """Return the earliest input."""
        lowest = self.find_lowest(Inbox.find_turn)
        if lowest is None:
            return None
        turn, wait = lowest
        hold = self.find_hold(wait.key)
        if hold is not None and hold.arrivals:
            return Input(turn, wait.owner, wait, hold.arrivals[0].content)
        return Input(turn, wait.owner, wait)

    def find_turn(self, wait: Wait) -> Turn | None:
        """Return the turn of a wait's next input, or None if it has none now."""
        if type(wait) is Timer:
            return self._find_timer_turn(wait)
        if wait.due and isinstance(wait, PostponedStep | ConditionSubscription):
            return self._find_step_turn(wait)
        if (hold := self.find_hold(wait.key)) is not None:
            if hold.arrivals:
                return find_turn(hold.arrivals[0])
            return hold.due, LIVE_RANK, wait.key
        if (backlog := self._state.backlogs.get(wait.key)) is not None:
            assert isinstance(wait, MessageSubscription)
            heappush(self._revisits, (self._state.now + 1, wait.key))
            return self.find_buffered_turn(wait, backlog.after)
        return None

    def find_buffered_turn(self, subscription: MessageSubscription, after: int = 0) -> Turn | None:
        """Return the turn of the next message after a key that this partition has buffered for a subscription."""
        message = next(list_available(self.tokens, subscription, after, 1), None)
        if message is None:
            return None
        time = self.find_time(subscription.owner, message.published_at)
        if time > subscription.opened_at:
            return time, LIVE_RANK, message.key
        return subscription.opened_at, BUFFERED_RANK, message.key

    def _find_timer_turn(self, timer: Timer) -> Turn | None:
        state = self._state
        if timer.due > state.now:
            heappush(self._revisits, (timer.due, timer.key))
            return None
        # A timer that falls due in a stop or with full memory takes its turn afterwards, as it does after a pause.
        # Events must go on meanwhile, because they help instances to end.
        is_halted = self.root_key in state.stopped or self.tokens.budgets.memory_limits.max_growth is not None
        if (is_halted and not timer.is_held) or not find_firing_time(state, timer):
            return None
        return self.stamp_timer(timer).turn

    def _find_step_turn(self, step: Wait) -> Turn | None:
        """A tree's own work takes time without any outage too, so other inputs wait only for a step that is late."""
        if stands_still(self.tokens, step) or self.tokens.budgets.memory_limits.max_growth is not None:
            return None
        turn = self.stamp_step(step).turn
        if step.key in self._leadership.held_steps or self.tokens.moments.is_late(turn[0]):
            return turn
        heappush(self._revisits, (self.tokens.moments.find_late_time(turn[0]), step.key))
        return None

    # Times ------------------------------------------------------------------------------------------------------------

    def stamp_timer(self, timer: Timer) -> Input:
        """Return a due timer as an input."""
        time = find_firing_time(self._state, timer)
        delay = timer.owner.work_delay
        if delay is not None and time > delay.began_at and is_relative(timer):
            time = self.find_time(timer.owner, time)
        return Input((time, TIMER_RANK, timer.due, timer.key), timer.owner, timer)

    def stamp_step(self, step: Wait) -> Input:
        """Return a postponed step or check that has a due time as an input. It precedes the others of its time."""
        if (hold := self.find_hold(step.key)) is not None:
            time = hold.due
        else:
            time = find_firing_time(self._state, step)
        return Input((time, STEP_RANK, step.key), step.owner, step)

    def find_step_of_stop(self) -> Wait | None:
        """Return a step that a stop may have postponed. It is the rest of an input that has had its turn."""
        lowest = self.find_lowest(_measure_postponement)
        continued_at = max(self._state.untimed_changes.find_last(self.root_key), self._leadership.since)
        if lowest is None or lowest[0] > continued_at:
            return None
        return lowest[1]

    def stamp_command(self, instance: ElementInstance) -> Input:
        """Return a client's command as an input. It follows all that is known already."""
        return Input((self.find_time(instance, self._state.now), COMMAND_RANK), instance)

    def stamp_arrival(self, receiver: Receiver, content: DeliverMessage | DeliverSignal) -> Arrival:
        """Return a message or signal with its time for a subscription."""
        # An earlier release sends no time.
        sent_at = content.sent_at or self._state.now
        time = self.find_time(receiver.owner, sent_at)
        if time < sent_at and (hold := self.find_hold(receiver.key)):
            time = max(time, hold.arrivals[-1].time)
        if isinstance(content, DeliverMessage) and self.find_delay(receiver.owner):
            assert isinstance(receiver, MessageSubscription)
            time = self._keep_message_order(receiver, content.message_key, time)
        return Arrival(max(time, receiver.opened_at), time <= receiver.opened_at, content)

    def _keep_message_order(self, receiver: MessageSubscription, message_key: int, time: int) -> int:
        """A reply to late work gets an earlier time, but overtakes no message with its key that was in time too."""
        lowest = self.find_lowest(_measure_deadline)
        deadline = self._state.now if lowest is None else lowest[0]
        if time >= deadline:
            return time
        for other in self.subscriptions.list_with_same_key(receiver):
            turn = self.find_turn(other) or self.find_uncorrelated_turn(other)
            if turn is not None and turn[0] < deadline:
                is_older = message_key < turn[-1]
                time = min(time, turn[0]) if is_older else max(time, turn[0])
        return time

    def find_uncorrelated_turn(self, subscription: MessageSubscription) -> Turn | None:
        """Return the turn of a buffered message for a subscription that the present steps have just opened."""
        new = self.tokens.new_subscriptions
        if new and subscription.key >= new[0].key:
            return self.find_buffered_turn(subscription)
        return None

    def find_time(self, instance: ElementInstance, time: int) -> int:
        """Return the time of an input for an instance, which lags if it follows late work."""
        moment = self.find_work_moment(instance, time)
        return time if moment is None else moment.time

    def find_work_moment(self, instance: ElementInstance, time: int) -> Moment | None:
        """Return when late work would have got an input that it gets at a time. Any other work gives None."""
        delay = self.find_delay(instance)
        if delay is None:
            return None
        # What was published before the first late job existed cannot be a reply to it, and keeps its time.
        if delay.worked_since <= time < delay.worked_since + MAX_EXTENSION_MS:
            time = delay.time + max(time - delay.began_at, 0)
        return Moment(time, worked_since=delay.worked_since)

    def find_delay(self, instance: ElementInstance) -> Delay | None:
        """Work lags only while a timer waits that was overdue at its beginning. Otherwise it runs in the present."""
        delay = instance.work_delay
        if delay is None:
            return None
        lowest = self.find_lowest(_measure_timer)
        if lowest is None or lowest[0] > delay.began_at:
            self._unlagging_since = max(self._unlagging_since, delay.began_at)
            return None
        return delay


def _measure_timer(inbox: Inbox, wait: Wait) -> int | None:
    if type(wait) is not Timer:
        return None
    return find_firing_time(inbox.tokens.state, wait) or None


def _measure_deadline(inbox: Inbox, wait: Wait) -> int | None:
    """A reminder is no deadline."""
    if type(wait) is not Timer or not wait.element.is_interrupting:
        return None
    return _measure_timer(inbox, wait)


def _measure_postponement(inbox: Inbox, wait: Wait) -> int | None:
    if type(wait) is not PostponedStep or not wait.due:
        return None
    return wait.due - inbox.tokens.budgets.memory_limits.pause_ms
