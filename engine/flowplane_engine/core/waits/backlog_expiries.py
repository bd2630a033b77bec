"""Spares the expired messages of backlogs that stand still, and reports those that do not fit.

An expired message is never paged out, and a stop may last for weeks, so the room for such messages is limited.

Design: docs/design/order-of-events.md#waiting-for-other-partitions
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.records.requests import ReportExpiry
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.waits.message_quota import find_spared_room

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.message_buffer import Message
    from flowplane_engine.core.tables.topics import Topic

_RECOUNT_MS: Final = 1000
_RETRY_REPORT_MS: Final = 5000


class BacklogExpiries:
    """Only the leader's memory has this. For a new leader, all spared messages are due again."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        # The size of each spared message, by its topic and key. These messages have left the queue of due times.
        self._spared: dict[Topic, dict[int, int]] = {}
        self._spared_bytes = 0
        self._recount_at = 0
        # The subscriptions on other partitions that have been told of an expiry since their last portion.
        self._reported: set[int] = set()
        # For each subscription that cannot be told yet, the key of the message whose expiry will tell it.
        self._unreported: dict[int, int] = {}

    def restart(self) -> None:
        """Forget what was known."""
        for topic in list(self._spared):
            self._release(topic)
        self._reported.clear()
        self._unreported.clear()

    def note_progress(self, key: int, topic: Topic) -> None:
        """Note that a subscription's backlog moves or ends."""
        self._reported.discard(key)
        self._unreported.pop(key, None)
        self._release(topic)

    def _release(self, topic: Topic) -> None:
        for key, size in self._spared.pop(topic, {}).items():
            self._spared_bytes -= size
            self._state.due.add(self._state.now, key)

    def spare(self, message: Message, subscription_keys: list[int]) -> bool:
        """Return whether an expired message stays. Otherwise tell these subscriptions that they have missed it."""
        topic = (message.name, message.correlation_key)
        if message.key in self._spared.get(topic, ()):
            return True
        if self._has_room(message):
            self._spared.setdefault(topic, {})[message.key] = message.size
            self._spared_bytes += message.size
            self._tokens.on_rollback(self._release, topic)
            return True
        if self._postpone_report(message, subscription_keys):
            return True
        for key in subscription_keys:
            self._report(key)
        return False

    def _has_room(self, message: Message) -> bool:
        room = find_spared_room(self._tokens) - message.size
        if self._spared_bytes > room and self._state.now >= self._recount_at:
            self._recount_at = self._state.now + _RECOUNT_MS
            self._forget_deleted()
        return self._spared_bytes <= room

    def _forget_deleted(self) -> None:
        for sizes in self._spared.values():
            for key in [key for key in sizes if key not in self._state.messages]:
                self._spared_bytes -= sizes.pop(key)

    def _postpone_report(self, message: Message, subscription_keys: list[int]) -> bool:
        """A node of an earlier release could not read the report, so one message waits for the end of the upgrade."""
        state = self._state
        if self._tokens.can_use_format(OUTAGES_FORMAT):
            return False
        remote_keys = [key for key in subscription_keys if partition_of_key(key) != state.partition]
        for key in remote_keys:
            if self._unreported.get(key) not in state.messages:
                self._unreported[key] = message.key
        if all(self._unreported[key] != message.key for key in remote_keys):
            return False
        state.due.add(state.now + _RETRY_REPORT_MS, message.key)
        return True

    def _report(self, key: int) -> None:
        tokens = self._tokens
        if partition_of_key(key) == self._state.partition:
            raise_expiry_incident(tokens, key)
        elif key not in self._reported and tokens.can_use_format(OUTAGES_FORMAT):
            require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            tokens.send(partition_of_key(key), ReportExpiry(key))
            self._reported.add(key)
            tokens.on_rollback(self._reported.discard, key)


def raise_expiry_incident(tokens: Tokens, key: int) -> None:
    """Let a person know that a subscription of this partition has missed messages of its backlog."""
    subscription = tokens.state.find_wait(key)
    if isinstance(subscription, MessageSubscription):
        reason = (
            f"The instance has missed messages named {subscription.name!r}: they expired while it was stopped or "
            "suspended, or the node's memory was full. "
            "Let it continue, have the missing ones sent again, and resolve this incident."
        )
        tokens.raise_incident(subscription.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, key)
