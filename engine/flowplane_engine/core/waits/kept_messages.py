"""Deletes the copies of messages that suspended trees keep. A copy outlives its message, on any partition."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.core.partitioning import ALL_OTHERS, partition_of_key
from flowplane_engine.core.records.events import KeptMessagesDeleted
from flowplane_engine.core.records.requests import EraseCopies
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.waits.kept_arrivals import report_room
from flowplane_engine.core.waits.suspending import list_waits

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import DeliverMessage
    from flowplane_engine.core.state.state import State


class MessageSelection(NamedTuple):
    """The messages with a name and perhaps a correlation key, up to a key for each partition."""

    name: str
    correlation_key: str | None
    last_keys: dict[int, int]

    def list_copies(self, state: State, root_key: int) -> list[DeliverMessage]:
        """Return those that a tree keeps, without loading it."""
        suspension = state.suspended.get(root_key)
        if suspension is None and (page := state.pages.find_page(root_key)):
            suspension = state.pages.read(page).instances[0].suspension
        return [it for it in suspension.list_messages() if self._includes(it)] if suspension else []

    def _includes(self, copy: DeliverMessage) -> bool:
        is_named = copy.name == self.name and self.correlation_key in (None, copy.correlation_key)
        return is_named and copy.message_key <= self.last_keys.get(partition_of_key(copy.message_key), 0)


def erase_copies(tokens: Tokens, message_keys: list[int]) -> None:
    """Have all partitions delete their copies of this partition's messages."""
    delete_copies(tokens, set(message_keys))
    if tokens.state.format >= OUTAGES_FORMAT:
        tokens.send(ALL_OTHERS, EraseCopies(message_keys))


def delete_copies(tokens: Tokens, message_keys: set[int]) -> None:
    """Delete some messages from all suspended trees of this partition."""
    state = tokens.state
    if state.pages.count("suspended"):
        for key in message_keys:
            state.pages.load_named("kept message", str(key))
    for root_key in sorted(state.suspended):
        delete_from_tree(tokens, root_key, message_keys)


def delete_from_tree(tokens: Tokens, root_key: int, message_keys: set[int]) -> None:
    """Delete some messages from a tree, if it is still suspended."""
    state = tokens.state
    state.pages.load(root_key)
    before = state.suspended.get(root_key)
    if before is None or not (found := message_keys.intersection(it.message_key for it in before.list_messages())):
        return
    tokens.emit(KeptMessagesDeleted(root_key, sorted(found)))
    emptied = before.holds.keys() - state.suspended[root_key].holds.keys()
    for wait in list_waits(state.instances[root_key]):
        if not isinstance(wait, MessageSubscription):
            continue
        if wait.is_once and wait.key in emptied:
            # The partition of its messages has counted it as served.
            tokens.new_subscriptions.append(wait)
        elif before.is_full and not wait.is_once:
            report_room(tokens, wait)
