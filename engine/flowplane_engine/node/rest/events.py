"""Messages, signals and conditions."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.calls.events import (
    broadcast_signal,
    correlate_message,
    deliver_message,
    evaluate_conditions,
    publish_message,
)
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication, PublishedMessage, SentSignal, Signal
from flowplane_engine.node.gateway.own_protocol import (
    ConditionEvaluation,
    MessageCorrelation,
    MessageDelivery,
    Receivers,
    StartedInstances,
)
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.bodies import NO_KEY, BodyWithVariables, Int64
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST, Spread
from flowplane_engine.support.reply_chains import follow

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.support.replies import Reply

route = make_router(FIRST_REST, scopes=(Scope.PUBLISH,), spread=Spread.OWN_CELL)


class _MessageBody(BodyWithVariables):
    name: str
    correlation_key: str | int = ""
    business_id: str = ""


class _PublicationBody(_MessageBody):
    time_to_live: Int64 = 0
    message_id: str = ""


class _SignalBody(BodyWithVariables):
    signal_name: str


class _ConditionsBody(BodyWithVariables):
    process_definition_key: Int64 = 0


@route("POST", "/messages/publication")
def _publish(request: RestRequest) -> Reply[dict[str, Any]]:
    body = request.read(_PublicationBody)
    message = MessagePublication(body.name, str(body.correlation_key), body.time_to_live, body.message_id, body.text)
    message.business_id = body.business_id
    return request.call(publish_message, message).convert(_describe_publication)


def _describe_publication(response: PublishedMessage) -> dict[str, Any]:
    return {"messageKey": str(response.key), "tenantId": DEFAULT_TENANT}


@route("POST", "/messages/correlation")
def _correlate(request: RestRequest) -> Reply[dict[str, Any]]:
    """Give a message to an instance of each process that waits for it now, and name the first of them.

    The message's partition only knows who has subscribed. An instance on another one may have moved on, so it is
    asked directly.
    """
    body = request.read(_MessageBody)
    message = MessageCorrelation(body.name, str(body.correlation_key), body.stored_variables, body.business_id)
    reply = follow(request.call(correlate_message, message), partial(_complete_receivers, request, message))
    return reply.convert(partial(_describe_correlation, message))


def _complete_receivers(
    request: RestRequest, message: MessageCorrelation, receivers: Receivers
) -> Receivers | Awaitable[Receivers]:
    if receivers.remote_subscriptions:
        return _ask_other_partitions(request, message, receivers)
    return receivers


async def _ask_other_partitions(request: RestRequest, message: MessageCorrelation, receivers: Receivers) -> Receivers:
    for subscriptions in receivers.remote_subscriptions:
        for key in subscriptions:
            remote = await _deliver(request, MessageDelivery(key, message.variables, receivers.message_key), receivers)
            if remote.instance_keys:
                receivers.instance_keys += remote.instance_keys
                break
    return receivers


def _describe_correlation(message: MessageCorrelation, receivers: Receivers) -> dict[str, Any]:
    if not receivers.instance_keys:
        reason = f"No instance takes the message {message.name!r} with the correlation key {message.correlation_key!r}"
        if message.business_id:
            reason += f" and the business id {message.business_id!r}"
        raise Refused(f"{reason} now. A published message can wait for one.", RpcStatus.NOT_FOUND)
    return {
        "messageKey": str(receivers.message_key),
        "processInstanceKey": str(receivers.instance_keys[0]),
        "tenantId": DEFAULT_TENANT,
    }


async def _deliver(request: RestRequest, delivery: MessageDelivery, reached: Receivers) -> Receivers:
    """A suspended receiver refuses the message, which another process may have taken by then."""
    try:
        remote: Receivers = await request.call(deliver_message, delivery)
    except (Refused, *NODE_ERRORS) as error:
        if not reached.instance_keys:
            raise
        refusal = describe_error(error, "message")
        keys = ", ".join(map(str, reached.instance_keys))
        detail = f"The message has reached only these instances: {keys}. {refusal.detail}"
        raise Refused(detail, refusal.status, refusal.title, is_partly_done=True) from None
    return remote


@route("POST", "/signals/broadcast")
def _broadcast(request: RestRequest) -> Reply[dict[str, Any]]:
    body = request.read(_SignalBody)
    return request.call(broadcast_signal, Signal(body.signal_name, body.text)).convert(_describe_signal)


def _describe_signal(signal: SentSignal) -> dict[str, Any]:
    return {"signalKey": str(signal.key), "tenantId": DEFAULT_TENANT}


@route("POST", "/conditionals/evaluation")
def _evaluate_conditions(request: RestRequest) -> Reply[dict[str, Any]]:
    body = request.read(_ConditionsBody)
    evaluation = ConditionEvaluation(max(body.process_definition_key, 0), body.stored_variables)
    return request.call(evaluate_conditions, evaluation).convert(_describe_started)


def _describe_started(started: StartedInstances) -> dict[str, Any]:
    instances = [
        {"processDefinitionKey": str(process), "processInstanceKey": str(key)} for process, key in started.keys
    ]
    return {"conditionalEvaluationKey": NO_KEY, "processInstances": instances, "tenantId": DEFAULT_TENANT}
