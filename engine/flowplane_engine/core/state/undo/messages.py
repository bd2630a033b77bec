"""Undoes the events of messages, signals and the requests between partitions."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.undo.entries import plan_attribute, plan_copies, restore_entry

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import PartitionRequest, Subscribe
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.state.undo.entries import Plan, Undo
    from flowplane_engine.core.tables.message_buffer import Message
    from flowplane_engine.core.tables.topics import Topic


def _remove_message(state: State, key: int) -> None:
    if key in state.messages:
        state.messages.remove(key)


def _plan_message(state: State, event: e.MessageCorrelated | e.MessageReturned | e.MessageExpired) -> Undo:
    message = state.messages[event.key]
    return _restore_message, message, message.received_by


def _restore_message(state: State, message: Message, received_by: tuple[str, ...]) -> None:
    """The expiry is not queued again: if that is what fails, it would keep all later items from their turn."""
    _remove_message(state, message.key)
    message.received_by = received_by
    state.messages.insert(message)


def _plan_remote(state: State, named: Subscribe | e.RemoteUnsubscribed) -> Undo:
    topic = named.name, named.correlation_key
    state.pages.load_remote(topic)
    return _restore_remote, topic, named.key, state.remote_subscriptions.get(topic, {}).get(named.key)


def _restore_remote(state: State, topic: Topic, key: int, saved: Subscribe | None) -> None:
    subscriptions = state.remote_subscriptions
    if saved is None:
        subscriptions.remove(topic, key)
        return
    if key not in subscriptions.get(topic, ()):
        # A delivery ends the oldest subscription, which must stay the next one.
        subscriptions[topic] = {key: saved, **subscriptions.get(topic, {})}
    subscriptions.insert(saved)


def _plan_request(state: State, event: e.RequestSent) -> Undo:
    if event.receiver == ALL_OTHERS:
        return _take_back_requests, {receiver: outbox.sent for receiver, outbox in state.outboxes.items()}
    return _take_back_requests, {event.receiver: state.outboxes[event.receiver].sent}


def _take_back_requests(state: State, sent_by_receiver: dict[int, int]) -> None:
    for receiver, sent in sent_by_receiver.items():
        outbox = state.outboxes[receiver]
        if outbox.sent > sent:
            outbox.pending.pop()
            outbox.sent = sent


def _plan_confirmation(state: State, event: e.RequestsDelivered) -> Undo:
    outbox = state.outboxes[event.receiver]
    dropped = list(islice(outbox.pending, max(event.number - outbox.delivered, 0)))
    return _restore_requests, event.receiver, dropped, len(outbox.pending), outbox.sent


def _restore_requests(state: State, receiver: int, dropped: list[PartitionRequest], count: int, sent: int) -> None:
    outbox = state.outboxes[receiver]
    outbox.pending.extendleft(reversed(dropped[: count - len(outbox.pending)]))
    outbox.sent = sent


def _plan_backlog(state: State, event: e.BacklogPostponed | e.BacklogEnded) -> Undo:
    return restore_entry, state.backlogs, event.key, state.backlogs.get(event.key)


def _remove_last_signal(state: State, count: int) -> None:
    if len(state.signals) > count:
        state.signals.pop()


def _restore_first_signal(state: State, first: e.SignalPostponed, count: int) -> None:
    if len(state.signals) == count:
        state.signals.popleft()
    state.signals.appendleft(first)


PLANS: Final[dict[type[e.Event], Plan]] = {
    e.MessagePublished: lambda _, event: (_remove_message, event.key),
    e.MessageRestored: lambda _, event: (_remove_message, event.delivery.message_key),
    e.MessageCorrelated: _plan_message,
    e.MessageReturned: _plan_message,
    e.MessageExpired: _plan_message,
    e.RemoteSubscribed: lambda state, event: _plan_remote(state, event.subscription),
    e.RemoteUnsubscribed: _plan_remote,
    e.BacklogPostponed: _plan_backlog,
    e.BacklogEnded: _plan_backlog,
    e.SignalBroadcast: lambda state, event: plan_attribute(state, "changes" if event.change else "last_key"),
    e.SignalPostponed: lambda state, _: (_remove_last_signal, len(state.signals)),
    e.SignalContinued: lambda state, _: (_restore_first_signal, state.signals[0], len(state.signals)),
    e.RequestSent: _plan_request,
    e.RequestsDelivered: _plan_confirmation,
    e.RequestDeferred: lambda state, _: plan_copies(state, "deferred_requests"),
    e.DeferralEnded: lambda state, _: plan_copies(state, "deferred_requests"),
    e.RequestReceived: lambda state, event: (restore_entry, state.received, event.sender, state.received[event.sender]),
}
