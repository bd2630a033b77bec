"""Camunda 7's message with `all`, which reaches all of its receivers or none.

One command serves this partition's receivers and records a request for each other one. Like those of a signal, the
requests outlast any failure and take effect once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.business_ids import find_refusal
from flowplane_engine.core.flow.command_limits import find_excess, has_room
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.records.requests import DeliverToInstance
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import MessageSubscription
from flowplane_engine.core.waits.kept_arrivals import check_direct_message, check_not_stopped
from flowplane_engine.languages.feel import decode_json
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import DirectMessage
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.messages import MessageBroker


def send_to_all(
    tokens: Tokens,
    broker: MessageBroker,
    message: DirectMessage,
    receivers: Mapping[int, list[int]],
    process_ids: Sequence[str],
) -> list[ElementInstance]:
    """Return the started instances. `receivers` has subscriptions by their instances. Raises `CommandRejected`."""
    state = tokens.state
    if excess := find_excess(message.variables, sum(map(len, receivers.values())) + len(process_ids)):
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The message {message.name!r} {excess}")
    starts = [it for it in process_ids if it in state.message_starts.get(message.name, ())]
    starts = _drop_taken(state, starts, message.business_key, has_receivers=bool(receivers))
    for process_id in starts:
        tokens.budgets.memory_limits.check_new_work()
        tokens.budgets.check_start(process_id)
    require_format(tokens, OUTAGES_FORMAT, tokens.host.find_common_format(), "Messages to several receivers")
    for instance_key, keys in receivers.items():
        request = DeliverToInstance(instance_key, keys, message)
        if (partition := partition_of_key(instance_key)) == state.partition:
            deliver_to_instance(tokens, broker, request)
        else:
            tokens.send(partition, request)
    details = message.name, message.variables, message.business_key, message.traceparent
    return [broker.start_process(process_id, *details) for process_id in starts]


def _drop_taken(state: State, process_ids: list[str], business_key: str, *, has_receivers: bool) -> list[str]:
    """A process in which the business key is taken is no receiver. That is only an error if nobody else is one."""
    refusals = {it: refusal for it in process_ids if (refusal := find_refusal(state, it, business_key))}
    free = [it for it in process_ids if it not in refusals]
    for refusal in refusals.values():
        if refusal.code is not RejectionCode.ALREADY_EXISTS or not (free or has_receivers):
            raise refusal
    return free


def check_receiver(state: State, subscription: MessageSubscription, variables: bytes) -> None:
    """Raise `CommandRejected` if a subscription could not take a message now."""
    check_direct_message(subscription)
    if not subscription.owner.root.suspension:
        check_not_stopped(state, subscription, variables)
    if not has_room(subscription.owner, variables):
        reason = f"The message's variables do not fit into the instance {subscription.owner.process_instance.key}."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def deliver_to_instance(tokens: Tokens, broker: MessageBroker, request: DeliverToInstance) -> None:
    """A receiver that has run out of room or was stopped since `check_receiver` gets an incident."""
    variables = request.message.variables
    for subscription in list_receivers(tokens.state, request):
        is_suspended = subscription.owner.root.suspension is not None
        try:
            broker.deliver_in_turn(subscription, variables)
        except CommandRejected:
            problem = "suspended instance had no room to keep" if is_suspended else "stopped instance could not take"
            reason = f"The {problem} the message {subscription.name!r}. Send it again."
            tokens.raise_incident(subscription.owner, IncidentReason.LIMIT, reason, Step.CONTINUE, subscription.key)


def list_receivers(state: State, request: DeliverToInstance) -> list[MessageSubscription]:
    """If an instance has moved on since the lookup and waits for the message again, it must not be left out."""
    keys = request.subscription_keys
    receivers = [wait for wait in map(state.find_wait, keys) if isinstance(wait, MessageSubscription)]
    instance = state.find_instance(request.instance_key)
    message = request.message
    if len(receivers) == len(keys) or instance is None or not _has_values(instance, message.keys):
        return receivers
    last_known = max(keys)
    for element in instance.walk():
        for wait in element.waits:
            if not isinstance(wait, MessageSubscription) or wait.key <= last_known or wait.name != message.name:
                continue
            if element.process_instance is instance and _has_values(element, message.local_keys):
                receivers.append(wait)
    return receivers


def _has_values(scope: ElementInstance, wanted: bytes) -> bool:
    return wanted == NO_VARIABLES or decode_json(wanted).items() <= decode_json(scope.variables).items()
