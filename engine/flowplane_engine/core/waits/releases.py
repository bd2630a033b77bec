"""Lets a person end a tree's wait for a partition that does not answer.

Design: docs/design/order-of-events.md#waiting-for-other-partitions
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.events import HoldReleased
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.waits.suspending import list_waits

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.waits.turns import Turns


def release_timer(tokens: Tokens, turns: Turns, key: int) -> None:
    """Let a held timer and the inputs before it go on without other partitions. Raises `CommandRejected`."""
    hold = tokens.state.holds.get(key)
    if hold is None or not hold.due or hold.step or hold.is_released:
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No timer with the key {key} waits for another partition.")
    _release(tokens, turns, key)


def release_backlog(tokens: Tokens, turns: Turns, key: int) -> None:
    """Let a tree go on without the messages that a partition may have. Raises `CommandRejected`."""
    state = tokens.state
    progress = turns.progress
    subscription = state.find_wait(key)
    if not progress.is_stalled(key) or not isinstance(subscription, MessageSubscription):
        reason = f"No subscription with the key {key} waits for a backlog on a partition that does not answer."
        raise CommandRejected(RejectionCode.NOT_FOUND, reason)
    root = subscription.owner.root
    # The other messages with its key would wait for that partition next. A stalled one has a release of its own.
    for wait in list_waits(root):
        is_same_key = isinstance(wait, MessageSubscription) and wait.correlation_key == subscription.correlation_key
        if wait is subscription or (is_same_key and not progress.is_stalled(wait.key)):
            progress.forget_backlog(wait.key)
            if wait.key in state.holds:
                _release(tokens, turns, wait.key)
    turns.waiting.ready[root.key] = None


def _release(tokens: Tokens, turns: Turns, key: int) -> None:
    tokens.emit(HoldReleased(key))
    turns.waiting.ready[key] = None
