"""Calls for messages, signals, timers and conditions."""

from __future__ import annotations

import asyncio
import time
from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.core.waits.reasons import WaitCause
from flowplane_engine.node.gateway.arguments import (
    check_business_id,
    check_tenant,
    invalid_argument,
    limit_duration,
    read_variables,
)
from flowplane_engine.node.gateway.declaration import Timing, always, command
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication, PublishedMessage, SentSignal, Signal
from flowplane_engine.node.gateway.own_protocol import (
    ConditionEvaluation,
    Done,
    ExplainedWait,
    Lookup,
    MessageCorrelation,
    MessageDelivery,
    Receivers,
    StartedInstances,
    TimerChange,
    TimerFiring,
)
from flowplane_engine.node.gateway.routing import (
    AnyPartition,
    ByKey,
    OfCorrelation,
    OfMessage,
)
from flowplane_engine.node.server.trace_context import TRACEPARENT
from flowplane_engine.protocol.refusals import RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.support.replies import Reply
from flowplane_engine.support.reply_chains import follow

if TYPE_CHECKING:
    from collections.abc import Hashable

    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.partition import Partition

# Clients commonly give up after ten seconds, and would send the signal again.
_SIGNAL_SECONDS = 5.0
_POLL_SECONDS = 0.02


def _classify_message(_partition: Partition, request: MessagePublication | MessageCorrelation) -> Hashable:
    """The messages of one name keep their order, because they are of one kind."""
    return hash(request.name)


def _is_start_message(node: Node, request: MessagePublication | MessageCorrelation) -> bool:
    return any(state.message_starts.get(request.name) for state in node.list_states())


def _classify_signal(_partition: Partition, request: Signal) -> Hashable:
    return hash(request.name)


def _is_start_signal(node: Node, request: Signal) -> bool:
    for state in node.list_states():
        subscriptions = state.signal_subscriptions.get(request.name, {}).values()
        if any(subscription.owner.key in state.processes for subscription in subscriptions):
            return True
    return request.name in node.first_replica.partition.cells.reported.signal_starts


@command(
    "PublishMessage",
    MessagePublication,
    PublishedMessage,
    home=OfMessage(),
    scope=Scope.PUBLISH,
    kind=_classify_message,
    timing=Timing.DURATION,
    starts=_is_start_message,
)
def publish_message(partition: Partition, request: MessagePublication) -> PublishedMessage:
    """Publish a message. A tenant is NOT_FOUND here and for signals, as the protocol has it."""
    check_tenant(request.tenant_id, RpcStatus.NOT_FOUND)
    if not request.name:
        raise invalid_argument("The message's name is missing.")
    key = partition.begin(
        partition.engine.publish_message,
        request.name,
        request.correlation_key,
        read_variables(request.variables),
        limit_duration(request.ttl_ms),
        request.message_id,
        TRACEPARENT.get(),
        request.business_id and check_business_id(request.business_id),
        is_finishing=True,
    )
    return PublishedMessage(key)


@command(
    "CorrelateMessage",
    MessageCorrelation,
    Receivers,
    home=OfCorrelation(),
    kind=_classify_message,
    timing=Timing.DURATION,
    starts=_is_start_message,
)
def correlate_message(partition: Partition, request: MessageCorrelation) -> Receivers:
    """Give a message to the subscriptions on this partition, and name the subscriptions on other partitions."""
    correlation = partition.begin(
        partition.engine.correlate_message,
        request.name,
        request.correlation_key,
        request.variables,
        TRACEPARENT.get(),
        request.business_id and check_business_id(request.business_id),
        is_finishing=True,
    )
    return Receivers(correlation.instance_keys, correlation.message_key, correlation.remote_subscriptions)


@command("DeliverMessage", MessageDelivery, Receivers, home=ByKey())
def deliver_message(partition: Partition, request: MessageDelivery) -> Receivers:
    """Give a message to a subscription, if that still waits."""
    engine = partition.engine
    return Receivers(
        partition.begin(engine.deliver_message, request.key, request.variables, request.message_key, is_finishing=True)
    )


@command(
    "BroadcastSignal",
    Signal,
    SentSignal,
    home=AnyPartition(),
    scope=Scope.PUBLISH,
    kind=_classify_signal,
    timing=Timing.DURATION,
    starts=_is_start_signal,
)
def broadcast_signal(partition: Partition, request: Signal) -> Reply[SentSignal]:
    """Broadcast a signal."""
    check_tenant(request.tenant_id, RpcStatus.NOT_FOUND)
    if not request.name:
        raise invalid_argument("The signal's name is missing.")
    variables = read_variables(request.variables)
    reply = partition.submit(partition.engine.broadcast_signal, request.name, variables, is_finishing=True)
    return follow(reply, partial(_finish_broadcast, partition))


def _finish_broadcast(partition: Partition, key: int) -> object:
    """The client's next command may depend on a signal that is delivered in portions."""
    if _has_open_signals(partition):
        return Reply(_wait_for_signals(partition), SentSignal(key))
    return SentSignal(key)


def _has_open_signals(partition: Partition) -> bool:
    states = partition.engine.state, *partition.host.list_states(without=partition.engine.state.partition)
    return any(state.signals for state in states) or partition.cells.reported.has_signals


async def _wait_for_signals(partition: Partition) -> None:
    deadline = time.monotonic() + _SIGNAL_SECONDS
    while time.monotonic() < deadline and _has_open_signals(partition):
        await asyncio.sleep(_POLL_SECONDS)


@command("FireTimer", TimerFiring, Done, home=ByKey())
def fire_timer(partition: Partition, request: TimerFiring) -> Done:
    """Fire a timer early."""
    partition.begin(partition.engine.fire_timer, request.key, request.is_job)
    return Done()


@command("MoveTimers", TimerChange, Done, home=ByKey())
def move_timers(partition: Partition, request: TimerChange) -> Done:
    """Give timers another due time."""
    partition.begin(partition.engine.move_timers, request.move, is_finishing=True)
    return Done()


@command("ExplainWait", Lookup, ExplainedWait, home=ByKey())
def explain_wait(partition: Partition, request: Lookup) -> ExplainedWait:
    """Return why the tree of a process instance does not take its earliest input."""
    reason = partition.engine.explain_wait(request.key)
    if reason is None:
        return ExplainedWait("", "", 0, 0)
    # For any other cause, this is only when the leader looks again.
    until = reason.until if reason.cause is WaitCause.LATE_WORK else 0
    return ExplainedWait(reason.cause, f"This instance {reason.describe()}.", reason.partition, until)


@command("ReleaseTimer", Lookup, Done, home=ByKey())
def release_timer(partition: Partition, request: Lookup) -> Done:
    """Let a timer fire that waits for another partition."""
    partition.begin(partition.engine.release_timer, request.key, is_finishing=True)
    return Done()


@command("ReleaseBacklog", Lookup, Done, home=ByKey())
def release_backlog(partition: Partition, request: Lookup) -> Done:
    """Let nothing wait for a subscription's backlog on a partition that does not answer."""
    partition.begin(partition.engine.release_backlog, request.key, is_finishing=True)
    return Done()


@command("EvaluateConditions", ConditionEvaluation, StartedInstances, home=AnyPartition(), starts=always)
def evaluate_conditions(partition: Partition, request: ConditionEvaluation) -> StartedInstances:
    """Start the processes whose conditional start events hold for these variables."""
    engine = partition.engine
    instances = partition.begin(engine.evaluate_conditions, request.variables, request.process_key)
    return StartedInstances([(instance.element.process.key, instance.key) for instance in instances])
