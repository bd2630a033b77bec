"""Messages: published, kept until they expire, and correlated once with each process.

A message belongs to the partition of its correlation key. An instance on another partition subscribes there, and gets
the message by a request. If it has moved on meanwhile, it returns the message for another instance.

A message that could overtake an older one makes a round trip first: it is sent to no subscription, so the other
partition returns it. Requests keep their order, so it comes back after the older message, if that returns, and after
the instance's other subscriptions. The outboxes hold it meanwhile, so any later leader of any release continues.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.core.flow.command_limits import find_excess
from flowplane_engine.core.flow.tracing import clean_traceparent
from flowplane_engine.core.partitioning import PARTITION_SHIFT, partition_of_key
from flowplane_engine.core.records.causes import MAX_CAUSE_LENGTH, MessageReceipt
from flowplane_engine.core.records.events import (
    ElementEntered,
    MessageCorrelated,
    MessageExpired,
    MessagePublished,
    MessageReturned,
    RemoteSubscribed,
    RemoteUnsubscribed,
    WaitEnded,
)
from flowplane_engine.core.records.requests import DeliverMessage, ReturnMessage, Subscribe, Unsubscribe
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.tables.message_buffer import Message
from flowplane_engine.core.waits.backlogs import Backlogs, Portion
from flowplane_engine.core.waits.delayed import find_delayed_start, may_be_needed
from flowplane_engine.core.waits.message_quota import check_message
from flowplane_engine.core.waits.open_deliveries import OpenDeliveries, OpenDelivery, identify_sequence

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.tables.topics import Topic
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.languages.bpmn.graph import Element


# A message that is not kept is offered to this many instances of a process on other partitions, until one takes it.
MAX_REMOTE_CANDIDATES = 1000
# A new subscription is compared with this many of the next ones. This bounds the cost of opening thousands at once.
_MAX_COMPETITORS = 50


class Correlation(NamedTuple):
    """The instances that got a message, and for each further process its subscriptions on other partitions."""

    message_key: int
    instance_keys: list[int]
    remote_subscriptions: list[list[int]]


class MessageBroker:
    """Correlates messages with subscriptions."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher
        self.backlogs = Backlogs(tokens)
        self._open_deliveries: defaultdict[int, OpenDeliveries] = defaultdict(OpenDeliveries)

    def publish(
        self, name: str, correlation_key: str, variables: bytes, ttl_ms: int, message_id: str, traceparent: str
    ) -> int:
        """Publish and correlate a message, and return its key.

        Raises:
            CommandRejected: a message with this id is still kept, or there is no room for it or its variables.
        """
        state = self._state
        if message_id:
            state.pages.load_named("messages", name, correlation_key, message_id)
        earlier = state.messages.by_id.get((name, correlation_key, message_id))
        if earlier is not None and earlier.expires_at > state.now:
            raise CommandRejected(
                RejectionCode.ALREADY_EXISTS,
                f"A message {name!r} with the id {message_id!r} and the same correlation key has been published "
                "already and has not expired.",
            )
        state.pages.load_subscribers((name, correlation_key))
        is_kept = ttl_ms > 0 or self._tokens.cells.lacks_subscriptions
        check_message(self._tokens, (name, correlation_key), variables, is_kept=is_kept)
        # One instance of each process gets it.
        processes = {
            *state.message_subscriptions.by_process((name, correlation_key)),
            *state.remote_subscriptions.by_process((name, correlation_key)),
            *state.message_starts.get(name, ()),
        }
        message = self._add(
            name,
            correlation_key,
            variables,
            len(processes),
            ttl_ms=ttl_ms,
            message_id=message_id,
            traceparent=traceparent,
        )
        self._offer(message, processes)
        if ttl_ms <= 0:
            self.expire(message)
        return message.key

    def expire(self, message: Message) -> bool:
        """Drop a message whose time is over, unless a delayed subscription may need it. Return whether it is gone."""
        if may_be_needed(self._tokens, message):
            return False
        self._tokens.emit(MessageExpired(message.key))
        return True

    def correlate_now(self, name: str, correlation_key: str, variables: bytes, traceparent: str) -> Correlation:
        """Give a message to the instances of this partition, without keeping it. Raises `CommandRejected`."""
        state = self._state
        topic = (name, correlation_key)
        state.pages.load_subscribers(topic)
        waiting = set(state.message_subscriptions.by_process(topic))
        remote = {
            process_id: list(islice(keys, MAX_REMOTE_CANDIDATES))
            for process_id, keys in state.remote_subscriptions.by_process(topic).items()
            if process_id not in waiting
        }
        processes = waiting | (state.message_starts.get(name, {}).keys() - remote.keys())
        if not processes and not remote:
            return Correlation(0, [], [])
        check_message(self._tokens, topic, variables, is_kept=False)
        message = self._add(name, correlation_key, variables, len(processes), traceparent=traceparent)
        instance_keys = self._offer(message, processes)
        self._tokens.emit(MessageExpired(message.key))
        return Correlation(message.key, instance_keys, list(remote.values()))

    def start_process(
        self, process_id: str, name: str, variables: bytes, business_id: str, traceparent: str
    ) -> ElementInstance:
        """Start the latest version of a process with a message that is not kept. Raises `CommandRejected`."""
        start = self._state.message_starts.get(name, {}).get(process_id)
        if start is None:
            raise CommandRejected(RejectionCode.INVALID_STATE, f"The message {name!r} no longer starts {process_id!r}.")
        self._tokens.budgets.check_start(process_id)
        before = len(self._tokens.events)
        started = self._catcher.start_instance(start, variables, traceparent=traceparent, business_id=business_id)
        self._note_receipt(MessageReceipt(0, 0), before)
        return started

    def deliver(self, subscription_key: int, variables: bytes, message_key: int) -> list[int]:
        """Give a message to a subscription. Return a list with its process instance's key, if it took the message."""
        subscription = self._state.find_wait(subscription_key)
        if not isinstance(subscription, MessageSubscription) or not self._catcher.check_room(subscription, variables):
            return []
        return self._receive(subscription, variables, message_key)

    def _receive(self, subscription: MessageSubscription, variables: bytes, message_key: int) -> list[int]:
        instance_key = subscription.owner.process_instance.key
        before = len(self._tokens.events)
        self._catcher.receive(subscription, variables)
        self._note_receipt(MessageReceipt(message_key, subscription.key), before)
        return [instance_key]

    def _note_receipt(self, receipt: MessageReceipt, before: int) -> None:
        """Attach a receipt to the last event that the message has caused.

        A separate event for the receipt would keep release 1.6.0 from reading the log.
        """
        for event in reversed(self._tokens.events[before:]):
            if type(event) is ElementEntered or (type(event) is WaitEnded and event.key == receipt.subscription_key):
                event.cause = receipt
                return

    def _add(
        self,
        name: str,
        correlation_key: str,
        variables: bytes,
        receivers: int,
        *,
        ttl_ms: int = 0,
        message_id: str = "",
        traceparent: str,
    ) -> Message:
        if excess := find_excess(variables, receivers):
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The message {name!r} {excess}")
        key = self._state.next_key()
        expires_at = self._state.now + max(ttl_ms, 0)
        may_begin_trace = self._tokens.tracer is not None and name in self._state.message_starts
        if may_begin_trace:
            traceparent = clean_traceparent(traceparent)
        else:
            traceparent = ""
        self._tokens.emit(MessagePublished(key, name, correlation_key, variables, expires_at, message_id, traceparent))
        return self._state.messages[key]

    def _offer(self, message: Message, processes: set[str], *, is_returned: bool = False) -> list[int]:
        """Give a message to a waiting instance of each of these processes, or else start one with it.

        Return the keys of the process instances of this partition that got it, beginning with those that it started.
        """
        started_keys = []
        instance_keys = []
        state = self._state
        topic = (message.name, message.correlation_key)
        if state.backlogs:
            processes = {process_id for process_id in processes if not self.backlogs.queues(message, process_id)}
        for process_id, subscriptions in state.message_subscriptions.by_process(topic).items():
            if process_id not in processes:
                continue
            for subscription in subscriptions.values():
                if subscription.key not in state.waits:
                    continue
                if receivers := self._correlate(message, subscription):
                    instance_keys += receivers
                    break
        for process_id, remote in state.remote_subscriptions.by_process(topic).items():
            if process_id in processes:
                self._send(message, next(iter(remote.values())), is_returned=is_returned)
        for process_id, start in list(state.message_starts.get(message.name, {}).items()):
            if process_id in processes:
                started_keys += self._start_instance(message, start)
        return started_keys + instance_keys

    def _mark_received(self, message: Message, process_id: str) -> None:
        if message.key in self._state.messages:
            self._tokens.emit(MessageCorrelated(message.key, process_id))
        else:
            # The message was returned after its expiry, and exists only during this command.
            message.received_by += (process_id,)

    def _correlate(self, message: Message, subscription: MessageSubscription) -> list[int]:
        process_id = subscription.process_id
        if process_id in message.received_by or not self._catcher.check_room(subscription, message.variables):
            return []
        self._mark_received(message, process_id)
        return self._receive(subscription, message.variables, message.key)

    def _start_instance(self, message: Message, start: Element) -> list[int]:
        """Start an instance, unless one started by the same correlation key is still running."""
        process = start.process
        is_locked = self._state.find_holder(process.id, message.correlation_key)
        if process.id in message.received_by or is_locked:
            return []
        self._mark_received(message, process.id)
        before = len(self._tokens.events)
        started = self._catcher.start_instance(start, message.variables, message.correlation_key, message.traceparent)
        self._note_receipt(MessageReceipt(message.key, 0, message.correlation_key[:MAX_CAUSE_LENGTH]), before)
        return [started.key]

    # Buffered messages ------------------------------------------------------------------------------------------------

    def correlate_buffered_messages(self, portion: Portion) -> None:
        """Correlate buffered messages that match new subscriptions or can now start an instance."""
        tokens = self._tokens
        while tokens.new_subscriptions:
            subscription = tokens.new_subscriptions.popleft()
            if home := self._state.find_remote_home(subscription.correlation_key):
                self._subscribe_at(home, subscription)
                continue
            if subscription.key in self._state.waits:
                first = self._choose_first(subscription)
                if first is not subscription:
                    tokens.new_subscriptions.remove(first)
                    tokens.new_subscriptions.appendleft(subscription)
                self._correlate_buffered(first, portion)
            if tokens.steps:
                # These steps may end other subscriptions, which must not use up a message then.
                return
        while tokens.released_keys:
            process_id, correlation_key = tokens.released_keys.popleft()
            latest = self._state.latest.get(process_id)
            if latest is None:
                continue
            oldest = []
            for name in latest.start_messages:
                if message := self._find_next_start(process_id, (name, correlation_key)):
                    oldest.append(message)
            if message_to_start := min(oldest, key=lambda buffered: buffered.key, default=None):
                self._start_instance(message_to_start, self._state.message_starts[message_to_start.name][process_id])

    def _list_competitors(self, subscription: MessageSubscription) -> list[MessageSubscription]:
        """Return the instance's further new subscriptions to other messages with the same correlation key."""
        return [
            other
            for other in islice(self._tokens.new_subscriptions, _MAX_COMPETITORS)
            if other.correlation_key == subscription.correlation_key
            and other.name != subscription.name
            and other.key in self._state.waits
            and other.owner.process_instance is subscription.owner.process_instance
        ]

    def _choose_first(self, subscription: MessageSubscription) -> MessageSubscription:
        """Return a new subscription, or the competitor that has an older buffered message."""
        competitors = self._list_competitors(subscription)
        if not competitors or self._find_oldest_key(subscription, subscription.name) == inf:
            return subscription
        return min(subscription, *competitors, key=lambda it: self._find_oldest_key(it, it.name))

    def _find_oldest_key(self, subscription: MessageSubscription | Subscribe, name: str) -> float:
        """Return the key of the next message with a name for a subscription's instance, or infinity."""
        buffered = self._state.list_buffered(subscription.process_id, (name, subscription.correlation_key))
        return next((message.key for message in buffered), inf)

    def _correlate_buffered(self, subscription: MessageSubscription, portion: Portion, after: int = 0) -> None:
        for message in self._buffered_for(subscription, portion, after):
            if self._correlate(message, subscription) and subscription.is_once:
                break

    def continue_backlog(self, key: int) -> None:
        """Give a subscription the next portion of its backlog."""
        state = self._state
        backlog = state.backlogs[key]
        topic = backlog.name, backlog.correlation_key
        state.pages.load_remote(topic)
        if remote := state.remote_subscriptions.get(topic, {}).get(key):
            self._send_buffered(remote, backlog.after)
        elif isinstance(local := state.find_wait(key), MessageSubscription):
            self._correlate_buffered(local, Portion(), backlog.after)
        else:
            self.backlogs.end(key)

    def _find_next_start(self, process_id: str, topic: Topic) -> Message | None:
        """Return the oldest message that was published while the process had a start event for it."""
        state = self._state
        first = next(state.list_buffered(process_id, topic), None)
        after = state.starts_after[process_id][topic[0]]
        if first is None or first.key > after:
            return first
        return next(state.list_buffered(process_id, topic, after=after), None)

    def _buffered_for(
        self, subscription: MessageSubscription | Subscribe, portion: Portion, after: int
    ) -> Iterable[Message]:
        """Return the messages that a subscription gets now. If it takes only one, the caller must stop after that."""
        if subscription.is_once:
            topic = (subscription.name, subscription.correlation_key)
            at = find_delayed_start(self._tokens, subscription)
            return self._state.list_buffered(subscription.process_id, topic, at=at)
        return self.backlogs.take_portion(subscription, portion, after)

    # On the partition of the instance ---------------------------------------------------------------------------------

    def _subscribe_at(self, home: int, wait: MessageSubscription) -> None:
        if wait.key in self._state.waits:
            request = Subscribe(wait.key, wait.name, wait.correlation_key, wait.process_id, wait.is_once)
            if self._tokens.new_subscriptions:
                request.competing_names = tuple(sorted({other.name for other in self._list_competitors(wait)}))
                self._tokens.written_bytes += sum(map(len, request.competing_names))
            if self._tokens.cells.has_other_cells:
                request.opened_at = self._state.now
                request.instances = wait.owner.process_instance.key, wait.owner.root.key
            self._tokens.send(home, request)

    def take_delivery(self, delivery: DeliverMessage) -> None:
        """Give a message from another partition to its subscription, or return it."""
        if not self.deliver(delivery.subscription_key, delivery.variables, delivery.message_key):
            self._tokens.send(partition_of_key(delivery.message_key), ReturnMessage(delivery))

    # On the partition of the message ----------------------------------------------------------------------------------

    def subscribe(self, subscription: Subscribe) -> None:
        """Add the subscription of an instance on another partition, and send it the buffered messages."""
        self._tokens.emit(RemoteSubscribed(subscription))
        self._send_buffered(subscription)

    def _send_buffered(self, subscription: Subscribe, after: int = 0) -> None:
        for message in self._buffered_for(subscription, Portion(), after):
            if self._send(message, subscription) and subscription.is_once:
                break

    def take_unsubscription(self, request: Unsubscribe) -> None:
        """End a subscription, and note which messages its partition can no longer return."""
        self._open_deliveries[partition_of_key(request.key)].close_through(request.received)
        self.unsubscribe(request.key, request.name, request.correlation_key)

    def unsubscribe(self, key: int, name: str, correlation_key: str) -> None:
        """Remove the subscription of an instance on another partition, if it is still here."""
        self._state.pages.load_remote((name, correlation_key))
        if key in self._state.remote_subscriptions.get((name, correlation_key), ()):
            self._tokens.emit(RemoteUnsubscribed(key, name, correlation_key))

    def _send(self, message: Message, subscription: Subscribe, *, is_returned: bool = False) -> bool:
        """Send a message in its turn. Return False if the process has got it before."""
        process_id = subscription.process_id
        if process_id in message.received_by:
            return False
        if not subscription.is_once:
            self._send_delivery(message, process_id, subscription.key)
            return True
        receiver = partition_of_key(subscription.key)
        outbox = self._state.outboxes[receiver]
        deliveries = self._open_deliveries[receiver]
        sequence = identify_sequence(process_id, message.correlation_key)
        name_hash = hash(message.name)
        is_early = False
        if self._keeps_order(message, process_id):
            older = deliveries.list_older(sequence, message.key)
            if any(it.is_round_trip and it.name_hash == name_hash and it.number > outbox.delivered for it in older):
                # That message is sure to come back for this subscription, so this one stays buffered.
                return True
            # After a return, the competing subscriptions have arrived and got their messages, or they have ended.
            names = () if is_returned else subscription.competing_names
            is_early = bool(older) or any(self._find_oldest_key(subscription, name) < message.key for name in names)
        if is_early:
            # A partition never issues the lowest key of its range.
            self._send_delivery(message, process_id, receiver << PARTITION_SHIFT)
        else:
            self._send_delivery(message, process_id, subscription.key, ends_subscription=True)
        deliveries.add(OpenDelivery(outbox.sent, sequence, message.key, name_hash, is_round_trip=is_early))
        return True

    def _keeps_order(self, message: Message, process_id: str) -> bool:
        """An expired message cannot wait for its turn. Subscriptions that share messages must not delay each other."""
        waiting = self._state.remote_subscriptions.by_process((message.name, message.correlation_key))
        return message.expires_at > self._state.now and len(waiting.get(process_id, ())) == 1

    def _send_delivery(self, message: Message, process_id: str, key: int, *, ends_subscription: bool = False) -> None:
        self._mark_received(message, process_id)
        self._tokens.written_bytes += len(message.variables)
        if ends_subscription:
            self.unsubscribe(key, message.name, message.correlation_key)
        self._tokens.send(
            partition_of_key(key),
            DeliverMessage(
                key,
                process_id,
                message.key,
                message.name,
                message.correlation_key,
                message.variables,
                message.traceparent,
            ),
        )

    def take_back(self, delivery: DeliverMessage) -> None:
        """Offer a returned message to the other instances of its process."""
        deliveries = self._open_deliveries[partition_of_key(delivery.subscription_key)]
        deliveries.close_returned(
            identify_sequence(delivery.process_id, delivery.correlation_key), delivery.message_key
        )
        # A subscription that had no room subscribes again when its incident is resolved.
        self.unsubscribe(delivery.subscription_key, delivery.name, delivery.correlation_key)
        self._state.pages.load_subscribers((delivery.name, delivery.correlation_key))
        message = self._state.find_message(delivery.message_key)
        if message is None:
            message = Message(delivery.message_key, delivery.name, delivery.correlation_key, delivery.variables, 0, "")
            message.traceparent = delivery.traceparent
        else:
            self._tokens.emit(MessageReturned(message.key, delivery.process_id))
        self._offer(message, {delivery.process_id}, is_returned=True)
