"""Finds the messages and signals that a delayed subscription would have got in time.

Design: docs/design/cells.md#exchanging-requests and docs/design/order-of-events.md#waiting-for-other-partitions
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.requests import DeliverSignal, Subscribe
from flowplane_engine.core.tables.topics import FEW_ENTRIES
from flowplane_engine.core.waits.suspension_marks import find_dropped_message

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.events import Moment
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import MessageSubscription
    from flowplane_engine.core.tables.message_buffer import Message

# A small difference between the clocks must not revive a message that a client knows to have expired.
CLOCK_TOLERANCE_MS: Final = 250
# This time is before all expiries. The time 0 would stand for the present.
_LONG_AGO: Final = 1000


def may_hide_subscription(state: State, message_name: str) -> bool:
    """Return whether a message that finds one receiver may be due to a delayed subscription as well, or instead."""
    if state.message_starts.get(message_name):
        return state.processes.may_wait_for(message_name, besides=())
    return state.processes.may_several_wait_for(message_name)


def find_cause(tokens: Tokens, subscription: MessageSubscription) -> int | None:
    """Return the `cause` of a new subscription, as in `Subscribe`."""
    moment = tokens.moments.get(subscription.owner.root.key)
    if moment is None:
        return None
    return moment.message_key


def find_beginning(state: State, subscription: MessageSubscription | Subscribe) -> int:
    """Return the time from which a subscription gets messages, even if they have expired since."""
    if (backlog := state.backlogs.get(subscription.key)) is not None:
        return backlog.since or _LONG_AGO
    return min(subscription.opened_at or state.now, state.now)


def list_available(
    tokens: Tokens, subscription: MessageSubscription | Subscribe, after: int = 0, count: int = FEW_ENTRIES
) -> Iterator[Message]:
    """Return the messages after a key that a subscription can get, as `State.list_buffered` does."""
    state = tokens.state
    topic = (subscription.name, subscription.correlation_key)
    process_id = subscription.process_id
    own_id = subscription.business_id
    at = find_beginning(state, subscription)
    if subscription.key in state.backlogs:
        # It is also owed a message without a time to live from its first millisecond.
        return state.list_buffered(process_id, topic, after=after, count=count, at=at - 1, business_id=own_id)
    if isinstance(subscription, Subscribe):
        cause = subscription.cause
        if cause is None and not (after or tokens.cells.lacks_subscriptions or tokens.moments.is_late(at)):
            at = min(at + CLOCK_TOLERANCE_MS, state.now)
    else:
        cause = find_cause(tokens, subscription)
    last_key = cause or after
    if partition_of_key(last_key) != state.partition:
        return state.list_buffered(process_id, topic, after=after, count=count, at=at, business_id=own_id)
    # A message without a time to live may have followed within the same millisecond.
    messages = state.list_buffered(process_id, topic, after=after, count=count, at=at - 1, business_id=own_id)
    return (it for it in messages if it.expires_at > at or (it.ttl_ms == 0 and it.key > last_key))


def may_lack_message(tokens: Tokens, subscription: MessageSubscription | Subscribe) -> bool:
    """Return whether a message for a new subscription may have been dropped during a suspension."""
    cause = subscription.cause if isinstance(subscription, Subscribe) else find_cause(tokens, subscription)
    if cause is None:
        return False
    dropped_until = find_dropped_message(tokens.state, subscription.name, subscription.correlation_key)
    if dropped_until < subscription.opened_at:
        return False
    # If its own message has outlasted newer ones, those had other keys.
    first = next(list_available(tokens, subscription), None)
    return not (subscription.is_once and first and first.expires_at < dropped_until)


def list_missed_signals(state: State, name: str, moment: Moment) -> Iterator[DeliverSignal]:
    """Yield the signals that have passed since a moment, the oldest first."""
    kept = state.kept_signals
    # These have not begun their portions, and will find the subscription by themselves.
    postponed = {it.signal.number for it in state.signals if not it.until}
    for index in range(kept.count_before(moment.time), len(kept.signals)):
        signal = kept.signals[index]
        # What the instance's own steps throw has the same time too.
        follows_cause = 0 < moment.signal_number < signal.number and not signal.chain
        if signal.name == name and (signal.sent_at > moment.time or follows_cause) and signal.number not in postponed:
            yield signal
