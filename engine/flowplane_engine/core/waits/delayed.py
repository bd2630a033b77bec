"""Keeps expired messages for subscriptions that are held up on their way from another cell (ADR 44)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import Subscribe

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import MessageSubscription
    from flowplane_engine.core.tables.message_buffer import Message

# A node notices within this time that a link has fallen silent.
UNNOTICED_OUTAGE_MS: Final = 10_000
# A subscription that arrives sooner counts as punctual, so that a small difference between clocks revives no message.
_PUNCTUAL_MS: Final = 1000


def may_be_needed(tokens: Tokens, message: Message) -> bool:
    """Return whether a subscription that began before a message expired may still be on its way."""
    cells = tokens.cells
    state = tokens.state
    if not cells.has_other_cells:
        return False
    if not cells.lacks_subscriptions and state.now >= message.expires_at + UNNOTICED_OUTAGE_MS:
        return False
    # This partition may lack the newest definitions too, so an unreceived message is kept whatever its name.
    if not message.received_by:
        return True
    return state.processes.may_wait_for(message.name, besides=message.received_by)


def may_hide_subscription(state: State, message_name: str) -> bool:
    """Return whether a message that finds one receiver may be due to a delayed subscription as well, or instead."""
    if state.message_starts.get(message_name):
        return state.processes.may_wait_for(message_name, besides=())
    return state.processes.may_several_wait_for(message_name)


def find_delayed_start(tokens: Tokens, subscription: MessageSubscription | Subscribe) -> int:
    """Return when a subscription began if an outage may have delayed it, or else 0."""
    if not isinstance(subscription, Subscribe):
        return 0
    now = tokens.state.now
    if tokens.cells.lacks_subscriptions or now - subscription.opened_at >= _PUNCTUAL_MS:
        return min(subscription.opened_at, now)
    return 0
