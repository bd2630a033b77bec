"""Keeps a tree that stands still from consuming a message that it will not use.

Such a message stays in its partition's buffer, so a running instance gets it, also one that begins to wait later.
The tree subscribes again when it continues, and gets the message if nobody has taken it.

Design: docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.events import KeptMessagesDeleted, Moment
from flowplane_engine.core.records.requests import DeliverMessage
from flowplane_engine.core.state.formats import INBOX_FORMAT, require_format
from flowplane_engine.core.tables.holds import find_turn
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.waits.decided import is_decided
from flowplane_engine.core.waits.suspending import list_waits
from flowplane_engine.core.waits.suspension_marks import add_marks, find_left_slot

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.holds import Suspension
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.turns import Turns


def leave_if_decided(tokens: Tokens, turns: Turns, subscription: MessageSubscription, message: DeliverMessage) -> bool:
    """Return whether a subscription leaves a message to other instances."""
    root = subscription.owner.root
    # A stopped tree's non-interrupting events take no messages anyway. Those wait in a backlog.
    stands_still = root.suspension is not None or (root.key in tokens.state.stopped and subscription.is_once)
    # A leader of an earlier release would not subscribe again.
    if not stands_still or message.only_for or not tokens.can_use_format(INBOX_FORMAT):
        return False
    inbox = turns.inboxes.open(root)
    turn = find_turn(inbox.stamp_arrival(subscription, message))
    if not is_decided(inbox, subscription, turn, turns.make_player):
        return False
    require_format(tokens, INBOX_FORMAT, INBOX_FORMAT)
    add_marks(tokens, [(find_left_slot(subscription.key), tokens.state.now)])
    return True


def take_out_decided(tokens: Tokens, turns: Turns, root: ElementInstance) -> list[DeliverMessage]:
    """Remove and return the messages that a suspended tree keeps, although it will not use them."""
    assert root.suspension is not None
    kept = []
    for key, hold in root.suspension.holds.items():
        if isinstance(wait := tokens.state.waits.get(key), MessageSubscription):
            kept += [(arrival, wait) for arrival in hold.arrivals]
    left: list[DeliverMessage] = []
    used_keys = set()
    # In this order, one forecast serves for all.
    for arrival, wait in sorted(kept, key=lambda it: find_turn(it[0])):
        assert isinstance(arrival.content, DeliverMessage)
        if leave_if_decided(tokens, turns, wait, arrival.content):
            left.append(arrival.content)
        else:
            used_keys.add(arrival.content.message_key)
    # A caller and its called instance can keep the same message, and the log deletes all copies in a tree at once.
    left = [message for message in left if message.message_key not in used_keys]
    if left:
        tokens.emit(KeptMessagesDeleted(root.key, sorted({message.message_key for message in left})))
    return left


def subscribe_after_suspension(tokens: Tokens, root: ElementInstance, suspension: Suspension) -> None:
    """Have the subscriptions of a resumed tree ask for the messages that they have left."""
    marks = tokens.state.suspension_marks
    for wait in list_waits(root) if marks else ():
        if isinstance(wait, MessageSubscription) and marks.get(find_left_slot(wait.key), 0) >= suspension.began_at:
            # A subscription with a moment learns if one of those messages may have been dropped.
            tokens.moments[root.key] = Moment(suspension.behind_since)
            tokens.new_subscriptions.append(wait)


def subscribe_after_stop(tokens: Tokens, root: ElementInstance) -> None:
    """Like `subscribe_after_suspension`. The marks outlast only suspensions, so all ask that may have left one."""
    state = tokens.state
    for wait in list_waits(root) if state.format >= INBOX_FORMAT else ():
        if isinstance(wait, MessageSubscription) and wait.is_once and wait.key not in state.holds:
            tokens.new_subscriptions.append(wait)
