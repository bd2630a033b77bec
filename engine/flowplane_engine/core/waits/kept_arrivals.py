"""Keeps the messages and signals of a suspended or stopped tree, up to a limit.

A subscription that takes only one event always has room for it. The limit is for those that take every event.

Design: docs/design/order-of-events.md#suspended-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.records.events import ArrivalKept, IncidentReason, RemoteSubscribed, Step
from flowplane_engine.core.records.requests import MarkFull, Subscribe
from flowplane_engine.core.rejections import FULL_SUSPENSION, CommandRejected, RejectionCode
from flowplane_engine.core.tables.holds import MAX_SUSPENSION_BYTES, measure_arrival
from flowplane_engine.core.tables.instances import MessageSubscription, SignalSubscription
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.events import Arrival, BacklogPostponed
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Receiver
    from flowplane_engine.core.tables.topics import Topic


def keep_arrival(tokens: Tokens, receiver: Receiver, arrival: Arrival) -> None:
    """Keep an arrival with its tree. A message has been acknowledged, so it is kept even beyond the limit."""
    suspension = tokens.state.suspended[receiver.owner.root.key]
    if isinstance(receiver, SignalSubscription):
        hold = suspension.holds.get(receiver.key)
        if receiver.is_once and hold is not None and hold.time <= arrival.time:
            return
        if _is_full(receiver):
            # Refusing the signal would take it from all other instances too.
            reason = (
                f"The instance has missed signals named {receiver.name!r}: it was suspended, and had no room to keep "
                "more events. Check what those signals should have done, and then resolve this incident."
            )
            tokens.raise_incident(receiver.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, receiver.key)
            return
    tokens.written_bytes += len(arrival.content.variables)
    tokens.emit(ArrivalKept(receiver.key, receiver.owner.key, arrival))
    if isinstance(receiver, MessageSubscription) and _is_full(receiver):
        report_room(tokens, receiver)
        reason = (
            "The suspended instance has no room to keep more events. Further messages for its non-interrupting events "
            "are refused, and Kafka sources skip them. Those that another process needs are buffered, and may expire. "
            "Resume it, have the missing ones sent again, and resolve this incident."
        )
        tokens.raise_incident(receiver.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, receiver.key)


def refuse_signal(tokens: Tokens, receiver: Receiver) -> bool:
    """Raise an incident if a stopped tree has no room for a further signal, and return whether it has none."""
    hold = tokens.state.holds.get(receiver.key)
    if hold is None or receiver.is_once or receiver.owner.root.key not in tokens.state.stopped:
        return False
    if sum(map(measure_arrival, hold.arrivals)) < MAX_SUSPENSION_BYTES:
        return False
    reason = (
        f"The instance has missed signals named {receiver.name!r}: it was stopped, and had no room to keep more. "
        "Check what those signals should have done, and then resolve this incident."
    )
    tokens.raise_incident(receiver.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, receiver.key)
    return True


def check_not_stopped(state: State, subscription: MessageSubscription, variables: bytes) -> None:
    """Raise `CommandRejected` if a message that cannot wait would replace the variables of a stopped step."""
    if subscription.owner.root.key in state.stopped and not subscription.is_once and variables != NO_VARIABLES:
        raise CommandRejected(
            RejectionCode.INVALID_STATE,
            f"The instance of {subscription.process_id!r} that waits for this message is stopped at a limit. "
            "Resolve its incident first, or publish the message, which then waits.",
        )


def report_room(tokens: Tokens, wait: MessageSubscription) -> None:
    """Tell the partition of a subscription's messages whether it must refuse them."""
    if home := tokens.state.find_remote_home(wait.correlation_key):
        tokens.send(home, MarkFull(wait.key, wait.name, wait.correlation_key, _is_full(wait)))


def take_room_report(tokens: Tokens, report: MarkFull) -> None:
    """Note on the partition of the messages what `report_room` has sent."""
    topic = report.name, report.correlation_key
    tokens.state.pages.load_remote(topic)
    subscription = tokens.state.remote_subscriptions.get(topic, {}).get(report.key)
    if subscription is not None and subscription.is_full != report.is_full:
        tokens.emit(RemoteSubscribed(replace(subscription, is_full=report.is_full)))


def find_full_receivers(state: State, topic: Topic, business_id: str) -> dict[str, int]:
    """Return by process the subscriptions of full trees that a new message would go to.

    Raises:
        CommandRejected: no other process waits for the message or starts with it.
    """
    receivers: dict[str, MessageSubscription | Subscribe] = {}
    for subscriptions in (state.remote_subscriptions, state.message_subscriptions):
        for process_id, queue in subscriptions.by_process(topic, business_id).items():
            # The message passes over a subscription that holds its only message already.
            for key in queue:
                receivers[process_id] = queue[key]
                if not _is_served(queue[key]):
                    break
    full = {process_id: receiver.key for process_id, receiver in receivers.items() if _is_full(receiver)}
    if full:
        others = {*receivers, *state.message_starts.get(topic[0], ())} - full.keys()
        if not others:
            raise _refuse(next(iter(full)))
    return full


def check_direct_message(receiver: MessageSubscription) -> None:
    """Raise `CommandRejected` if a suspended tree has no room for a message that is only for this subscription."""
    suspension = receiver.owner.root.suspension
    if suspension is not None and suspension.is_full and (not receiver.is_once or _is_served(receiver)):
        raise _refuse(receiver.process_id)


def _refuse(process_id: str) -> CommandRejected:
    """Clients would take `NO_ROOM` for an overload, and hold back their other messages too."""
    reason = f"A suspended instance of {process_id!r} waits for this message, and has no room to keep more."
    return CommandRejected(RejectionCode.INVALID_STATE, f"{reason} {FULL_SUSPENSION}")


def has_full_receiver(state: State, backlog: BacklogPostponed) -> bool:
    """Return whether a backlog's subscription is in memory, and must get no further portion."""
    topic = backlog.name, backlog.correlation_key
    local = state.message_subscriptions.get(topic, {}).get(backlog.key)
    receiver = local or state.remote_subscriptions.get(topic, {}).get(backlog.key)
    return receiver is not None and _is_full(receiver)


def _is_served(receiver: MessageSubscription | Subscribe) -> bool:
    if isinstance(receiver, Subscribe) or not receiver.is_once:
        return False
    suspension = receiver.owner.root.suspension
    return suspension is not None and receiver.key in suspension.holds


def _is_full(receiver: Receiver | Subscribe) -> bool:
    if isinstance(receiver, Subscribe):
        return receiver.is_full
    suspension = receiver.owner.root.suspension
    return suspension is not None and suspension.is_full and not receiver.is_once
