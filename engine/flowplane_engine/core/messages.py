"""Messages: published, kept until they expire, and correlated once with each process."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.events import MessageCorrelated, MessageExpired, MessagePublished
from flowplane_engine.core.limits import find_excess
from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from flowplane_engine.bpmn.graph import Element
    from flowplane_engine.core.catching import EventCatcher
    from flowplane_engine.core.instances import Message, MessageSubscription
    from flowplane_engine.core.tokens import Tokens


class MessageBroker:
    """Correlates messages with subscriptions."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    def publish(self, name: str, correlation_key: str, variables: bytes, ttl_ms: int, message_id: str) -> int:
        """Publish and correlate a message, and return its key.

        Raises:
            CommandRejected: a message with this id is still kept, or too many processes would get its variables.
        """
        earlier = self._state.message_ids.get((name, correlation_key, message_id))
        if earlier is not None and earlier.expires_at > self._state.now:
            raise CommandRejected(
                RejectionCode.ALREADY_EXISTS,
                f"A message {name!r} with the id {message_id!r} and the same correlation key has been published "
                "already and has not expired.",
            )
        subscriptions = list(self._state.message_subscriptions.get((name, correlation_key), {}).values())
        starts = list(self._state.message_starts.get(name, {}).values())
        # One instance of each process gets it.
        processes = {wait.owner.element.process.id for wait in subscriptions} | {start.process.id for start in starts}
        if excess := find_excess(variables, len(processes)):
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The message {name!r} {excess}")
        key = self._state.next_key()
        expires_at = self._state.now + max(ttl_ms, 0)
        self._tokens.emit(MessagePublished(key, name, correlation_key, variables, expires_at, message_id))
        message = self._state.messages[key]
        for subscription in subscriptions:
            if subscription.key in self._state.waits:
                self._correlate(message, subscription)
        for start in starts:
            self._start_instance(message, start)
        if ttl_ms <= 0:
            self._tokens.emit(MessageExpired(key))
        return key

    def _correlate(self, message: Message, subscription: MessageSubscription) -> None:
        process_id = subscription.owner.element.process.id
        if process_id in message.received_by or not self._catcher.check_room(subscription, message.variables):
            return
        self._tokens.emit(MessageCorrelated(message.key, process_id))
        self._catcher.receive(subscription, message.variables)

    def _start_instance(self, message: Message, start: Element) -> None:
        """Start an instance, unless one started by the same correlation key is still running."""
        process = start.process
        is_locked = (process.id, message.correlation_key) in self._state.locked_keys
        if process.id in message.received_by or is_locked:
            return
        self._tokens.emit(MessageCorrelated(message.key, process.id))
        definition = self._state.instances[process.key]
        self._catcher.trigger(definition, start, message.variables, correlation_key=message.correlation_key)

    # Buffered messages ------------------------------------------------------------------------------------------------

    def correlate_buffered_messages(self) -> None:
        """Correlate buffered messages that match new subscriptions or can now start an instance."""
        tokens = self._tokens
        while tokens.new_subscriptions:
            subscription = tokens.new_subscriptions.popleft()
            for message in self._buffered(subscription.name, subscription.correlation_key):
                if subscription.key not in self._state.waits:
                    break
                self._correlate(message, subscription)
            if tokens.steps:
                # These may end other subscriptions, which must not use up a message then.
                return
        while tokens.released_keys:
            process_id, correlation_key = tokens.released_keys.popleft()
            names = self._state.latest[process_id].start_messages
            messages = [message for name in names for message in self._buffered(name, correlation_key)]
            for message in sorted(messages, key=lambda buffered: buffered.key):
                self._start_instance(message, self._state.message_starts[message.name][process_id])

    def _buffered(self, name: str, correlation_key: str) -> list[Message]:
        kept = self._state.buffered_messages.get((name, correlation_key))
        if not kept:
            return []
        return [message for message in kept.values() if message.expires_at > self._state.now]
