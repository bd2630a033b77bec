"""Finds the times at which timers and events would have moved their instances without any delay (ADR 54)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.tables.holds import BUFFERED_RANK, LIVE_RANK, TIMER_RANK, Turn, find_turn
from flowplane_engine.core.tables.instances import MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.waits.delayed import list_available
from flowplane_engine.core.waits.late_jobs import find_passed_deadline, find_timer_time, find_work_moment
from flowplane_engine.core.waits.pauses import find_firing_time
from flowplane_engine.core.waits.rivals import list_rivals, shares_key

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.rivals import Receiver, Rival


def find_timer_turn(state: State, timer: Timer) -> Turn:
    """Return a timer's place among all that can happen to its instance."""
    return find_timer_time(state, timer), TIMER_RANK, timer.due, timer.key


def find_event_time(state: State, instance: ElementInstance, time: int) -> int:
    """Return the time of an event for an instance, which lags if it follows late work."""
    moment = find_work_moment(state, instance, time) if instance.rare_fields else None
    return time if moment is None else moment.time


def find_worked_since(state: State, instance: ElementInstance) -> int:
    """Return when the first late job on an instance's way was created, or 0."""
    moment = find_work_moment(state, instance, state.now) if instance.rare_fields else None
    return 0 if moment is None else moment.worked_since


def is_overdue(tokens: Tokens, timer: Timer) -> bool:
    """Return whether a timer is about to fire. With full memory it is not, and messages help instances to end."""
    state = tokens.state
    if timer.due > state.now or timer.owner.root.key in state.stopped:
        return False
    if not 0 < find_firing_time(state, timer) <= state.now:
        return False
    if tokens.budgets.memory_limits.max_growth is not None:
        return False
    moments = tokens.moments
    return moments.catches_up(timer.owner, timer.due) or timer.is_held or moments.is_late(timer.due)


def find_next_time(tokens: Tokens, rival: Rival) -> int:
    """Return the time of a timer, or of the next event that a subscription holds or is owed, or 0."""
    state = tokens.state
    if isinstance(rival, Timer):
        return find_timer_time(state, rival)
    # A buffered message comes before a result in the same millisecond, which a test's clock may never leave.
    if (hold := state.holds.get(rival.key)) is not None:
        return max(hold.time - 1, 1) if hold.arrivals[0].is_buffered else hold.time
    backlog = state.backlogs.get(rival.key)
    if backlog is None:
        return 0
    assert isinstance(rival, MessageSubscription)
    message = next(list_available(tokens, rival, backlog.after, 1), None)
    return 0 if message is None else max(message.published_at - 1, 1)


def find_next_turn(tokens: Tokens, rival: Rival, wait: Rival) -> Turn | None:
    """Return the turn of a rival's next event, if that is at hand and has an order with a wait's event."""
    state = tokens.state
    if isinstance(rival, Timer):
        return find_timer_turn(state, rival) if is_overdue(tokens, rival) else None
    if rival is wait:
        return None
    if (hold := state.holds.get(rival.key)) is not None:
        return find_turn(hold.arrivals[0])
    if isinstance(rival, SignalSubscription):
        return None
    new = tokens.new_subscriptions
    may_have_buffered = rival.key in state.backlogs or (new and rival.key >= new[0].key)
    if not may_have_buffered or (message := next(list_available(tokens, rival), None)) is None:
        return None
    time = find_event_time(state, rival.owner, message.published_at)
    if time > rival.opened_at:
        return time, LIVE_RANK, message.key
    if isinstance(wait, MessageSubscription) and not shares_key(wait, rival) and rival.key not in state.backlogs:
        # Among buffered messages with different correlation keys, the order of the model decides.
        return None
    return rival.opened_at, BUFFERED_RANK, message.key


def keep_message_order(tokens: Tokens, receiver: Receiver, message_key: int, time: int) -> int:
    """A reply to late work gets an earlier time, but overtakes no message with its key that was in time too."""
    deadline = find_passed_deadline(tokens.state, receiver.owner)
    if time >= deadline:
        return time
    for rival in list_rivals(receiver):
        turn = find_next_turn(tokens, rival, receiver) if shares_key(receiver, rival) else None
        if turn is not None and turn[0] < deadline:
            is_older = message_key < turn[-1]
            time = min(time, turn[0]) if is_older else max(time, turn[0])
    return time


def has_missed_deadline(tokens: Tokens, subscription: MessageSubscription) -> bool:
    """Return whether a subscription only lasts because the timer that ends it is held up."""
    state = tokens.state
    time = find_event_time(state, subscription.owner, state.now)
    scope: ElementInstance | None = subscription.owner
    while scope is not None:
        for wait in scope.waits:
            if not (type(wait) is Timer and wait.element.is_interrupting and is_overdue(tokens, wait)):
                continue
            if tokens.moments.is_late(wait.due) and find_timer_time(state, wait) <= time:
                return True
        scope = scope.parent
    return False
