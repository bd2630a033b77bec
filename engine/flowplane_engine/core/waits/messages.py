"""Messages: published, kept until they expire, and correlated once with each process.

A message belongs to the partition of its correlation key. An instance on another partition subscribes there, and gets
the message by a request. If it has moved on meanwhile, it returns the message for another instance.

The instance's partition keeps the order (`core.waits.turns`). It returns a message only while it has no subscription
that could take it, so the message is buffered again before any later subscription asks for the oldest one.
"""

from __future__ import annotations

from itertools import filterfalse, islice
from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.core.flow.business_ids import check_one_home, choose_for_message, may_start
from flowplane_engine.core.flow.command_limits import find_excess, has_room
from flowplane_engine.core.flow.savepoints import block_receiver, contain, take_savepoint
from flowplane_engine.core.flow.tracing import clean_traceparent
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.causes import MAX_CAUSE_LENGTH, MessageReceipt
from flowplane_engine.core.records.events import (
    ElementEntered,
    MessageCorrelated,
    MessageExpired,
    MessagePublished,
    MessageRestored,
    MessageReturned,
    Moment,
    RemoteSubscribed,
    RemoteUnsubscribed,
    WaitEnded,
)
from flowplane_engine.core.records.requests import DeliverMessage, ReportDrop, ReturnMessage, Subscribe
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import BUSINESS_ID_FORMAT, OUTAGES_FORMAT, check_format, require_format
from flowplane_engine.core.tables.holds import find_turn
from flowplane_engine.core.tables.instances import MessageSubscription, check_not_suspended
from flowplane_engine.core.tables.message_buffer import Message, rebuild_message
from flowplane_engine.core.tables.topics import FEW_ENTRIES
from flowplane_engine.core.waits.backlogs import Backlogs, Portion
from flowplane_engine.core.waits.decided import has_missed_deadline
from flowplane_engine.core.waits.delayed import find_cause, list_available, may_lack_message
from flowplane_engine.core.waits.kept_arrivals import check_direct_message, check_not_stopped, has_full_receiver
from flowplane_engine.core.waits.left_messages import leave_if_decided
from flowplane_engine.core.waits.lending import find_topic
from flowplane_engine.core.waits.message_quota import check_message
from flowplane_engine.core.waits.queued_starts import find_next_start
from flowplane_engine.core.waits.suspending import list_waits, stop_for_dropped_event

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.languages.bpmn.graph import Element


# A message that is not kept is offered to this many instances of a process on other partitions, until one takes it.
MAX_REMOTE_CANDIDATES = 1000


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
        self._turns = catcher.turns
        self._retention = catcher.retention

    def publish(
        self,
        name: str,
        correlation_key: str,
        variables: bytes,
        ttl_ms: int,
        message_id: str,
        traceparent: str,
        *,
        business_id: str,
    ) -> int:
        """Publish and correlate a message, and return its key.

        Raises:
            CommandRejected: a message with this id is still kept, or there is no room for it or its variables.
        """
        state = self._state
        if business_id:
            self._check_business_id(name, correlation_key, business_id)
        if message_id:
            state.pages.load_named("messages", name, correlation_key, message_id)
        earlier = state.messages.by_id.get((name, correlation_key, message_id))
        if earlier is not None and earlier.expires_at > state.now:
            raise CommandRejected(
                RejectionCode.ALREADY_EXISTS,
                f"A message {name!r} with the id {message_id!r} and the same correlation key has been published "
                "already and has not expired.",
            )
        state.pages.load_subscribers((name, correlation_key), business_id)
        is_kept = ttl_ms > 0 or self._retention.is_stalled
        is_queued = bool(state.backlogs) and self.backlogs.has_only_standing((name, correlation_key), business_id)
        full_receivers = check_message(
            self._tokens, (name, correlation_key), business_id, variables, is_kept=is_kept, is_queued=is_queued
        )
        # One instance of each process gets it.
        processes = {
            *state.message_subscriptions.by_process((name, correlation_key), business_id),
            *state.remote_subscriptions.by_process((name, correlation_key), business_id),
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
            business_id=business_id,
        )
        if full_receivers:
            for process_id, key in full_receivers.items():
                processes.remove(process_id)
                self.backlogs.postpone(key, message)
        self._offer(message, processes)
        if ttl_ms <= 0:
            self.expire(message)
        return message.key

    def _check_business_id(self, name: str, correlation_key: str, business_id: str) -> None:
        max_format = self._tokens.host.find_common_format()
        check_format(self._state, BUSINESS_ID_FORMAT, max_format, "Messages with a business id")
        check_one_home(self._state, name, correlation_key, business_id)

    def expire(self, message: Message) -> None:
        """Drop a message whose time is over, unless a delayed subscription or a backlog may need it."""
        if self._retention.may_be_needed(message):
            self._retention.keep_message(message)
            return
        if self._state.backlogs and (missing := self.backlogs.list_missing(message)):
            if any(map(self.backlogs.is_moving, missing)):
                self._retention.keep_message(message)
                return
            if self.backlogs.expiries.spare(message, missing):
                return
        self._tokens.emit(MessageExpired(message.key))

    def correlate_now(
        self, name: str, correlation_key: str, variables: bytes, traceparent: str, business_id: str
    ) -> Correlation:
        """Give a message to the instances of this partition, without keeping it. Raises `CommandRejected`."""
        state = self._state
        topic = (name, correlation_key)
        if business_id:
            self._check_business_id(name, correlation_key, business_id)
        state.pages.load_subscribers(topic, business_id)
        local = state.message_subscriptions.by_process(topic, business_id)
        if state.suspended or state.stopped or self._turns.may_be_behind():
            # The caller needs the outcome now, so the message cannot be kept.
            for subscriptions in local.values():
                if first := next(filterfalse(self._has_missed_deadline, subscriptions.values()), None):
                    self._check_direct(first, variables)
        waiting = set(local)
        remote = {
            process_id: list(islice(keys, MAX_REMOTE_CANDIDATES))
            for process_id, keys in state.remote_subscriptions.by_process(topic, business_id).items()
            if process_id not in waiting
        }
        processes = waiting | (state.message_starts.get(name, {}).keys() - remote.keys())
        if not processes and not remote:
            return Correlation(0, [], [])
        check_message(self._tokens, topic, business_id, variables, is_kept=False)
        message = self._add(
            name, correlation_key, variables, len(processes), traceparent=traceparent, business_id=business_id
        )
        instance_keys = self._offer(message, processes, can_wait=False)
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
        if not isinstance(subscription, MessageSubscription) or self._has_missed_deadline(subscription):
            return []
        self._check_direct(subscription, variables)
        if not self._catcher.check_room(subscription, variables):
            return []
        return self.receive(subscription, variables, message_key)

    def _check_direct(self, subscription: MessageSubscription, variables: bytes) -> None:
        """Raise `CommandRejected` if a subscription cannot handle a message now."""
        check_not_suspended(subscription.owner)
        check_not_stopped(self._state, subscription, variables)
        self._turns.check_turn(subscription.owner)

    def _has_missed_deadline(self, subscription: MessageSubscription) -> bool:
        """Return whether a running tree's subscription only lasts because the timer that ends it is held up."""
        owner = subscription.owner
        if owner.root.suspension is not None or not self._turns.may_be_behind():
            return False
        return has_missed_deadline(self._turns.inboxes.open(owner.root), owner, subscription)

    def deliver_in_turn(self, subscription: MessageSubscription, variables: bytes) -> None:
        """Give a message to one subscription, or keep it until its turn. Raises `CommandRejected`."""
        if subscription.key not in self._state.waits:
            return
        is_suspended = subscription.owner.root.suspension is not None
        if is_suspended:
            check_direct_message(subscription)
        else:
            check_not_stopped(self._state, subscription, variables)
        if not self._catcher.check_room(subscription, variables):
            return
        # All receivers in a tree take the message at one time.
        is_admitted = subscription.owner.root.key in self._tokens.admitted_trees
        if not is_suspended and (is_admitted or self._turns.admit_command(subscription.owner)):
            self.receive(subscription, variables, 0)
            return
        # Deletions and erasures find the copy by the key that it gets here.
        message = self._add(subscription.name, subscription.correlation_key, variables, 1, traceparent="")
        self._mark_received(message, subscription.process_id)
        delivery = self._make_delivery(message, subscription)
        delivery.only_for = subscription.owner.process_instance.key
        self._turns.hold(subscription, delivery)
        self._tokens.emit(MessageExpired(message.key))

    def receive(self, subscription: MessageSubscription, variables: bytes, message_key: int) -> list[int]:
        """Trigger a subscription's event, and return a list with its process instance's key."""
        instance_key = subscription.owner.process_instance.key
        before = len(self._tokens.events)
        if subscription.owner.rare_fields:
            self._turns.follow_late_work(subscription.owner)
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
        business_id: str = "",
    ) -> Message:
        if excess := find_excess(variables, receivers):
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The message {name!r} {excess}")
        if business_id:
            require_format(self._tokens, BUSINESS_ID_FORMAT, BUSINESS_ID_FORMAT)
        key = self._state.next_key()
        ttl_ms = max(ttl_ms, 0)
        expires_at = self._state.now + ttl_ms
        may_begin_trace = self._tokens.tracer is not None and name in self._state.message_starts
        if may_begin_trace:
            traceparent = clean_traceparent(traceparent)
        else:
            traceparent = ""
        self._tokens.emit(
            MessagePublished(
                key, name, correlation_key, variables, expires_at, message_id, traceparent, ttl_ms, business_id
            )
        )
        return self._state.messages[key]

    def _offer(self, message: Message, processes: set[str], *, can_wait: bool = True) -> list[int]:
        """Give a message to a waiting instance of each of these processes, or else start one with it.

        Return the keys of the process instances of this partition that got it, beginning with those that it started.
        A message whose caller needs that answer cannot wait for its turn.
        """
        started_keys = []
        instance_keys: list[int] = []
        state = self._state
        topic = (message.name, message.correlation_key)
        if can_wait and (state.backlogs or state.stopped or topic in state.remote_subscriptions):
            processes = processes - self._enqueue(message, processes)
        for process_id, subscriptions in state.message_subscriptions.by_process(topic, message.business_id).items():
            if process_id not in processes:
                continue
            for subscription in subscriptions.values():
                if subscription.key not in state.waits or self._has_missed(subscription, message.expires_at):
                    continue
                if (receivers := self._correlate(message, subscription, can_wait=can_wait)) != []:
                    instance_keys += receivers or ()
                    break
        for process_id, remote in state.remote_subscriptions.by_process(topic, message.business_id).items():
            if process_id not in processes:
                continue
            if first := next((it for it in remote.values() if not self._has_missed(it, message.expires_at)), None):
                self._send(message, first)
        for process_id, start in list(state.message_starts.get(message.name, {}).items()):
            if process_id in processes and message.key > state.starts_after[process_id][message.name]:
                started_keys += self._start_instance(message, start)
        return started_keys + instance_keys

    def _enqueue(self, message: Message, processes: set[str]) -> set[str]:
        """Offer a message to the backlogs of its receivers, and return the processes for which it queues."""
        topic = (message.name, message.correlation_key)
        receivers: dict[str, MessageSubscription | Subscribe] = {}
        for subscriptions in (self._state.remote_subscriptions, self._state.message_subscriptions):
            for process_id, queue in subscriptions.by_process(topic, message.business_id).items():
                if first := next((it for it in queue.values() if not self._leaves(it, message)), None):
                    receivers[process_id] = first
        queued = set()
        for process_id, receiver in receivers.items():
            if process_id in processes and not receiver.is_once and self.backlogs.enqueue(message, receiver.key):
                queued.add(process_id)
        return queued

    def _leaves(self, subscription: MessageSubscription | Subscribe, message: Message) -> bool:
        """Return whether a subscription's tree stands still here, and leaves a message to other instances."""
        if not (self._state.suspended or self._state.stopped) or isinstance(subscription, Subscribe):
            return False
        return leave_if_decided(self._tokens, self._turns, subscription, self._make_delivery(message, subscription))

    def _has_missed(self, subscription: MessageSubscription | Subscribe, expires_at: int) -> bool:
        """Return whether a subscription began clearly after the expiry of a message that another one has left."""
        return 0 < expires_at < subscription.opened_at and self._tokens.moments.is_late(expires_at)

    def _is_served(self, subscription: MessageSubscription, message_key: int) -> bool:
        """Return whether a subscription takes only one message, and holds an older one."""
        hold = self._state.holds.get(subscription.key)
        if self._state.suspended and (suspension := subscription.owner.root.suspension) is not None:
            hold = suspension.holds.get(subscription.key)
        return hold is not None and subscription.is_once and find_turn(hold.arrivals[0])[-1] < message_key

    def _mark_received(self, message: Message, process_id: str) -> None:
        if message.key in self._state.messages:
            self._tokens.emit(MessageCorrelated(message.key, process_id))
        else:
            # The message was returned after its expiry, and exists only during this command.
            message.received_by += (process_id,)

    def _correlate(
        self, message: Message, subscription: MessageSubscription, *, can_wait: bool = True
    ) -> list[int] | None:
        """Like `deliver`. None means a failure, after whose rollback the caller's iterators are invalid."""
        process_id = subscription.process_id
        if process_id in message.received_by or self._is_served(subscription, message.key):
            return []
        if not can_wait and not self._takes_direct(subscription):
            return []
        if can_wait and self._leaves(subscription, message):
            return []
        if not self._catcher.check_room(subscription, message.variables):
            return []
        savepoint = take_savepoint(self._tokens)
        try:
            self._mark_received(message, process_id)
            if can_wait and not self._turns.admit(subscription, self._make_delivery(message, subscription)):
                return [subscription.owner.process_instance.key]
            return self.receive(subscription, message.variables, message.key)
        except Exception as error:
            if not contain(self._tokens, error, savepoint, "message"):
                raise
            block_receiver(self._tokens, subscription)
            return None

    def _takes_direct(self, subscription: MessageSubscription) -> bool:
        if subscription.owner.root.suspension is not None or self._has_missed_deadline(subscription):
            return False
        return self._turns.admit_command(subscription.owner)

    def _make_delivery(self, message: Message, subscription: MessageSubscription | Subscribe) -> DeliverMessage:
        return DeliverMessage(
            subscription.key,
            subscription.process_id,
            message.key,
            message.name,
            message.correlation_key,
            message.variables,
            message.traceparent,
            max(message.published_at, min(subscription.opened_at or self._state.now, self._state.now)),
            message.expires_at,
            business_id=message.business_id,
        )

    def _start_instance(self, message: Message, start: Element) -> list[int]:
        """Start an instance, unless a running one locks the message's correlation key or its business id."""
        process = start.process
        is_free = may_start(self._state, process.id, message.correlation_key, message.business_id)
        if process.id in message.received_by or not is_free:
            return []
        self._mark_received(message, process.id)
        before = len(self._tokens.events)
        business_id = choose_for_message(process, message.correlation_key, message.business_id)
        started = self._catcher.start_instance(
            start, message.variables, message.correlation_key, message.traceparent, business_id
        )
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
                if self._state.suspension_marks and may_lack_message(tokens, subscription):
                    stop_for_dropped_event(tokens, self._turns, subscription.key)
                self._correlate_buffered(subscription, portion)
            if tokens.steps:
                # These steps may end other subscriptions, which must not use up a message then.
                return
        while tokens.released_keys:
            self._start_next(*tokens.released_keys.popleft())

    def _start_next(self, process_id: str, correlation_key: str, business_id: str, released_at: int) -> None:
        """Start an instance with the oldest message that has waited for a correlation key, and for a business id."""
        state = self._state
        latest = state.latest.get(process_id)
        if latest is None:
            return
        while message := find_next_start(state, latest, correlation_key, business_id, released_at):
            time = max(released_at, message.published_at)
            for key in self._start_instance(message, state.message_starts[message.name][process_id]):
                if time < state.now:
                    self._tokens.moments[key] = Moment(time, message.key)
            if message.correlation_key == correlation_key:
                correlation_key = ""
            if choose_for_message(latest, message.correlation_key, message.business_id) == business_id:
                business_id = ""

    def _correlate_buffered(self, subscription: MessageSubscription, portion: Portion, after: int = 0) -> None:
        for message in self._buffered_for(subscription, portion, after):
            if self._is_served(subscription, message.key):
                break
            receivers = self._correlate(message, subscription)
            if receivers is None or (receivers and subscription.is_once):
                break
        self._turns.waiting.wake(subscription.owner.root.key)

    def continue_backlog(self, key: int) -> None:
        """Give a subscription the next portion of its backlog."""
        state = self._state
        backlog = state.backlogs[key]
        topic = backlog.name, backlog.correlation_key
        state.pages.load_remote(topic)
        state.pages.load(key)
        if has_full_receiver(state, backlog):
            return
        if remote := state.remote_subscriptions.get(topic, {}).get(key):
            self._send_buffered(remote, backlog.after)
        elif isinstance(state.find_wait(key), MessageSubscription):
            self.backlogs.unfinished[key] = None
        else:
            self._end_backlog(key)

    def end_empty_backlogs(self) -> None:
        """With full memory, no due item ends the backlogs whose messages are gone, but results may wait for them."""
        if self._tokens.budgets.memory_limits.max_growth is not None:
            for key in self.backlogs.list_empty():
                self._end_backlog(key)

    def _end_backlog(self, key: int) -> None:
        self.backlogs.end(key)
        if partition_of_key(key) != self._state.partition:
            self._turns.progress.tell_served(key)
        else:
            self._turns.dismiss(key)

    def continue_portion(self, portion: Portion) -> bool:
        """Give a subscription of this partition the next message of its portion. Return whether one could go on."""
        key = None if portion.is_full else self.backlogs.take_unfinished()
        if key is None:
            return False
        if isinstance(subscription := self._state.waits.get(key), MessageSubscription):
            self._correlate_buffered(subscription, portion, self._state.backlogs[key].after)
        else:
            self.backlogs.end(key)
        return True

    def _buffered_for(
        self, subscription: MessageSubscription | Subscribe, portion: Portion, after: int
    ) -> Iterable[Message]:
        """Return the messages that a subscription gets now. If it takes only one, the caller must stop after that."""
        if subscription.is_once:
            return list_available(self._tokens, subscription)
        return self.backlogs.take_portion(subscription, portion, after)

    # On the partition of the instance ---------------------------------------------------------------------------------

    def _subscribe_at(self, home: int, wait: MessageSubscription) -> None:
        if wait.key in self._state.waits:
            request = Subscribe(wait.key, wait.name, wait.correlation_key, wait.process_id, wait.is_once)
            request.opened_at = wait.opened_at or self._state.now
            request.business_id = wait.business_id
            request.cause = find_cause(self._tokens, wait)
            if self._tokens.cells.has_other_cells:
                request.instances = wait.owner.process_instance.key, wait.owner.root.key
            self._tokens.send(home, request)
            if self._tokens.moments.is_late(request.opened_at):
                self._turns.progress.note_backdated(home, wait.owner.root.key)

    def take_delivery(self, delivery: DeliverMessage) -> None:
        """Give a message from another partition to its subscription, or pass it on."""
        self._turns.progress.take_served_key(partition_of_key(delivery.message_key), delivery.served_key)
        subscription = self._state.find_wait(delivery.subscription_key)
        if not isinstance(subscription, MessageSubscription) or self._leaves_delivery(subscription, delivery):
            self.pass_on(delivery)
        elif not self._catcher.check_room(subscription, delivery.variables):
            self.give_back(delivery)
        elif self._turns.admit(subscription, delivery):
            root = subscription.owner.root
            # A tree that has stood still may have subscribed again while the message was on its way.
            has_stood_still = root.resumed_at or self._state.untimed_changes.includes(root.key)
            if subscription.is_once and not has_stood_still:
                self._tokens.served_key = subscription.key
            try:
                self.receive(subscription, delivery.variables, delivery.message_key)
            finally:
                self._tokens.served_key = 0

    def _leaves_delivery(self, subscription: MessageSubscription, delivery: DeliverMessage) -> bool:
        may_stand_still = self._state.suspended or self._state.stopped
        return bool(may_stand_still) and leave_if_decided(self._tokens, self._turns, subscription, delivery)

    def pass_on(self, delivery: DeliverMessage) -> None:
        """Give a message whose subscription has ended to the next one of its process here, or else return it."""
        state = self._state
        if delivery.only_for:
            self._pass_within_instance(delivery)
            return
        if state.format >= OUTAGES_FORMAT:
            topic = (delivery.name, delivery.correlation_key)
            state.pages.load_subscribers(topic, delivery.business_id)
            successors = state.message_subscriptions.by_process(topic, delivery.business_id).get(delivery.process_id)
            for successor in islice(successors.values() if successors else (), FEW_ENTRIES):
                if self._has_missed(successor, delivery.expires_at) or self._is_served(successor, delivery.message_key):
                    continue
                if has_room(successor.owner, delivery.variables) and not self._leaves_delivery(successor, delivery):
                    self._turns.hold(successor, delivery)
                    return
        self.give_back(delivery)

    def _pass_within_instance(self, delivery: DeliverMessage) -> None:
        instance = self._state.instances.get(delivery.only_for)
        for wait in list_waits(instance) if instance else ():
            is_same_message = isinstance(wait, MessageSubscription) and wait.name == delivery.name
            # A subscription from before the message has got a copy of its own.
            if is_same_message and wait.key > delivery.message_key and wait.owner.process_instance is instance:
                assert isinstance(wait, MessageSubscription)
                self._turns.hold(wait, delivery)
                return

    def give_back(self, delivery: DeliverMessage) -> None:
        """Return a message to its partition, which offers it to other instances."""
        if delivery.only_for:
            return
        home = partition_of_key(delivery.message_key)
        # The copy of a tree has no other partitions (`core.waits.forecasts`).
        if home == self._state.partition or not self._state.outboxes:
            self.take_back(delivery)
        else:
            self._tokens.send(home, ReturnMessage(delivery))
            if self._state.holds and (delivery.name, delivery.correlation_key) in self._state.message_subscriptions:
                self._turns.progress.note_return(home, find_topic(delivery))

    def put_back(self, delivery: DeliverMessage) -> None:
        """Like `give_back`, but run no step on this partition."""
        if partition_of_key(delivery.message_key) == self._state.partition and not delivery.only_for:
            self._buffer_again(delivery)
        else:
            self.give_back(delivery)

    # On the partition of the message ----------------------------------------------------------------------------------

    def subscribe(self, subscription: Subscribe) -> None:
        """Add the subscription of an instance on another partition, and send it the buffered messages."""
        self._tokens.emit(RemoteSubscribed(subscription))
        if self._state.suspension_marks and may_lack_message(self._tokens, subscription):
            self._tokens.send(partition_of_key(subscription.key), ReportDrop(subscription.key))
        self._turns.progress.note_subscription(subscription.key)
        self._turns.lending.note_subscription(subscription)
        self._send_buffered(subscription)

    def _send_buffered(self, subscription: Subscribe, after: int = 0) -> None:
        for message in self._buffered_for(subscription, Portion(), after):
            if self._send(message, subscription, is_buffered=True) and subscription.is_once:
                break
        if not subscription.is_once and subscription.key not in self._state.backlogs:
            self._turns.progress.tell_served(subscription.key)

    def unsubscribe(self, key: int, name: str, correlation_key: str) -> None:
        """Remove the subscription of an instance on another partition, if it is still here."""
        self._state.pages.load_remote((name, correlation_key))
        if key in self._state.remote_subscriptions.get((name, correlation_key), ()):
            self._tokens.emit(RemoteUnsubscribed(key, name, correlation_key))

    def _send(self, message: Message, subscription: Subscribe, *, is_buffered: bool = False) -> bool:
        """Send a message. Return False if the process has got it before."""
        if subscription.process_id in message.received_by:
            return False
        self._mark_received(message, subscription.process_id)
        self._tokens.written_bytes += len(message.variables)
        receiver = partition_of_key(subscription.key)
        delivery = self._make_delivery(message, subscription)
        self._turns.lending.lend(receiver, delivery)
        delivery.served_key = self._turns.progress.find_served_key(receiver)
        if subscription.is_once:
            self.unsubscribe(subscription.key, message.name, message.correlation_key)
        elif is_buffered:
            # Further buffered messages may follow this one.
            delivery.served_key = min(delivery.served_key, subscription.key - 1)
        self._tokens.send(receiver, delivery)
        return True

    def take_back(self, delivery: DeliverMessage) -> None:
        """Offer a returned message to the other instances of its process."""
        # A subscription that had no room subscribes again when its incident is resolved.
        self.unsubscribe(delivery.subscription_key, delivery.name, delivery.correlation_key)
        if self._turns.lending.is_recalled(delivery.message_key):
            return
        self._state.pages.load_subscribers((delivery.name, delivery.correlation_key), delivery.business_id)
        self._offer(self._buffer_again(delivery), {delivery.process_id})

    def _buffer_again(self, delivery: DeliverMessage) -> Message:
        state = self._state
        # A message that is gone before its expiry was deleted by a person.
        can_restore = 0 < delivery.expires_at <= state.now and state.format >= OUTAGES_FORMAT
        if state.find_message(delivery.message_key) is None:
            if not can_restore:
                return rebuild_message(delivery)
            # It is not known any more which other processes have got it, and none may get it twice.
            processes = state.processes.list_waiting_for(delivery.name).union(
                state.message_starts.get(delivery.name, ())
            )
            self._tokens.emit(MessageRestored(delivery, tuple(sorted(processes))))
        self._tokens.emit(MessageReturned(delivery.message_key, delivery.process_id))
        return state.messages[delivery.message_key]
