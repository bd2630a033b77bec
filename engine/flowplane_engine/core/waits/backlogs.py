"""Delivers buffered messages in portions to a subscription that takes every message, as a non-interrupting one does.

Delivering all at once could fill the node's memory, and keep it unresponsive for so long that it loses its partitions.
The messages that do not fit into a portion are the subscription's backlog, which `core.commands.due_items` continues.

Each message writes the same variables, so its steps must run before the next one comes. A subscription of this
partition therefore takes its portion one by one. Another partition does that with its requests anyway.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import chain
from typing import TYPE_CHECKING

from flowplane_engine.core.paging.pages import MAX_LOADED_BYTES
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import BacklogEnded, BacklogPostponed
from flowplane_engine.core.records.requests import Subscribe, TellBacklog
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.tables.message_buffer import reaches
from flowplane_engine.core.waits.backlog_expiries import BacklogExpiries
from flowplane_engine.core.waits.delayed import find_beginning, list_available
from flowplane_engine.core.waits.kept_arrivals import has_full_receiver

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.message_buffer import Message
    from flowplane_engine.core.tables.topics import Topic

MESSAGES_AT_ONCE = 1000


@dataclass(slots=True)
class Portion:
    """What the subscriptions of one run of steps have got so far."""

    count: int = 0
    size: int = 0
    is_full: bool = False

    def take(self, message: Message) -> bool:
        """Count a message if it fits. The first one always does."""
        self.count += 1
        self.size += message.size
        self.is_full = self.count > MESSAGES_AT_ONCE or (self.count > 1 and self.size > MAX_LOADED_BYTES)
        return not self.is_full


class Backlogs:
    """Decides which buffered messages a non-interrupting subscription gets, and when."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        # By partition: the number of the request that carries the end of its last portion.
        self._sent: dict[int, int] = {}
        self.expiries = BacklogExpiries(tokens)
        # The subscriptions of this partition whose portions the present run of steps should continue.
        self.unfinished: dict[int, None] = {}

    def take_portion(
        self, subscription: MessageSubscription | Subscribe, portion: Portion, after: int = 0
    ) -> list[Message]:
        """Return the next messages after a key, and postpone the rest."""
        tokens = self._tokens
        key = subscription.key
        if key in self._state.backlogs:
            self.expiries.note_progress(key, (subscription.name, subscription.correlation_key))
        messages: list[Message] = []
        while portion.is_full or not self._fill(messages, subscription, portion, after):
            if messages:
                after = messages[-1].key
            if tokens.can_use_format(CONTROLS_FORMAT):
                require_format(tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
                since = find_beginning(self._state, subscription)
                self._record(BacklogPostponed(key, subscription.name, subscription.correlation_key, after, since))
                receiver = partition_of_key(key)
                if receiver == self._state.partition:
                    self.unfinished[key] = None
                elif outbox := self._state.outboxes.get(receiver):
                    self._sent[receiver] = outbox.sent + len(messages)
                    tokens.on_rollback(self._sent.pop, receiver, 0)
                return messages
            # A node of an earlier release could not read `BacklogPostponed`, so the next portion follows at once.
            portion = Portion()
        self.end(key)
        return messages

    def _fill(
        self, messages: list[Message], subscription: MessageSubscription | Subscribe, portion: Portion, after: int
    ) -> bool:
        """Add the buffered messages that fit into the portion, and return whether all did."""
        takes_one = isinstance(subscription, MessageSubscription) and self._tokens.can_use_format(CONTROLS_FORMAT)
        room = 1 if takes_one else MESSAGES_AT_ONCE - portion.count
        for message in list_available(self._tokens, subscription, after, room + 1):
            if (takes_one and messages) or not portion.take(message):
                return False
            messages.append(message)
        return True

    def take_unfinished(self) -> int | None:
        """Return the key of an `unfinished` subscription that can take its next message, and forget it."""
        state = self._state
        for key in self.unfinished:
            if key in state.backlogs and key not in state.holds and self.is_moving(key):
                del self.unfinished[key]
                return key
        return None

    def postpone(self, key: int, message: Message) -> None:
        """Have a subscription get this message and the later ones when it has room again."""
        if key not in self._state.backlogs:
            after = message.key - 1
            self._record(BacklogPostponed(key, message.name, message.correlation_key, after, self._state.now))

    def _record(self, backlog: BacklogPostponed) -> None:
        """Another partition must learn of a new backlog, or a job's result there would cut it off."""
        state = self._state
        receiver = partition_of_key(backlog.key)
        if receiver != state.partition and backlog.key not in state.backlogs and state.format >= OUTAGES_FORMAT:
            self._tokens.send(receiver, TellBacklog(backlog.key))
        self._tokens.emit(backlog)

    def end(self, key: int) -> None:
        """Drop a subscription's backlog, if it has one. Its messages stay buffered."""
        if (backlog := self._state.backlogs.get(key)) is not None:
            self._tokens.emit(BacklogEnded(key))
            self.expiries.note_progress(key, (backlog.name, backlog.correlation_key))

    def list_ready(self) -> Iterator[int]:
        """Return the keys of the subscriptions that can take a portion now, the longest waiting first."""
        keys = [key for key in self._state.backlogs if key not in self._state.holds]
        return (key for key in keys if self._has_arrived(key) and not self._is_held(key))

    def _has_arrived(self, key: int) -> bool:
        """Return whether a subscription's partition has the last portion. More would only pile up in the outbox."""
        receiver = partition_of_key(key)
        outbox = self._state.outboxes.get(receiver)
        return outbox is None or outbox.delivered >= self._sent.get(receiver, 0)

    def _is_held(self, key: int) -> bool:
        """Return whether a subscription's tree must not grow, because it is stopped, or suspended and full."""
        backlog = self._state.backlogs.get(key)
        if backlog is not None and has_full_receiver(self._state, backlog):
            return True
        if key in self._tokens.cells.reported.stopped_subscriptions:
            return True
        return any(is_stopped(state, key) for state in self._tokens.list_cell_states())

    def enqueue(self, message: Message, key: int) -> bool:
        """Leave a message to a subscription's backlog if it has one or is stopped, and return whether it was left."""
        tokens = self._tokens
        if key not in self._state.backlogs:
            is_unexpired = message.key in self._state.messages and message.expires_at >= self._state.now
            if not (is_unexpired and self._is_held(key) and tokens.can_use_format(CONTROLS_FORMAT)):
                return False
            require_format(tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
            self.postpone(key, message)
        return _includes(self._state.backlogs[key], message)

    def has_only_standing(self, topic: Topic, business_id: str) -> bool:
        """Return whether a message has subscriptions, and all of them have a backlog that stands still."""
        state = self._state
        local = state.message_subscriptions.select(topic, business_id)
        remote = state.remote_subscriptions.select(topic, business_id)
        if not local and not remote:
            return False
        keys = chain(local, remote)
        return all(key in state.backlogs and not self.is_moving(key) for key in keys)

    def is_moving(self, key: int) -> bool:
        """Return whether a subscription's backlog is being delivered, and so ends without a person."""
        return self._tokens.budgets.memory_limits.max_growth is None and not self._is_held(key)

    def list_missing(self, message: Message) -> list[int]:
        """Return the keys of the subscriptions whose backlogs have yet to deliver a message."""
        state = self._state
        topic = (message.name, message.correlation_key)
        keys = []
        for key, backlog in list(state.backlogs.items()):
            if (backlog.name, backlog.correlation_key) != topic or not _includes(backlog, message):
                continue
            subscription = self._find_subscription(backlog)
            if subscription is None or not reaches(message, subscription.business_id):
                continue
            if subscription.process_id not in message.received_by:
                keys.append(key)
        return keys

    def list_empty(self) -> list[int]:
        """Return the keys of the subscriptions whose backlogs have no message left."""
        keys = []
        for key, backlog in list(self._state.backlogs.items()):
            subscription = self._find_subscription(backlog)
            if subscription is None or not any(list_available(self._tokens, subscription, backlog.after, 1)):
                keys.append(key)
        return keys

    def _find_subscription(self, backlog: BacklogPostponed) -> MessageSubscription | Subscribe | None:
        state = self._state
        topic = (backlog.name, backlog.correlation_key)
        state.pages.load_remote(topic)
        subscription = state.remote_subscriptions.get(topic, {}).get(backlog.key) or state.find_wait(backlog.key)
        return subscription if isinstance(subscription, MessageSubscription | Subscribe) else None


def _includes(backlog: BacklogPostponed, message: Message) -> bool:
    return message.key > backlog.after and message.expires_at >= backlog.since


def is_stopped(state: State, key: int) -> bool:
    """Return whether a partition has a subscription, and its tree is stopped. Stopped trees are never on disk."""
    return key in state.waits and state.waits[key].owner.root.key in state.stopped
