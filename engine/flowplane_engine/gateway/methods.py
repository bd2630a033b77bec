"""The gRPC methods and their handlers."""

from __future__ import annotations

from contextlib import aclosing
from typing import TYPE_CHECKING, Any

from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.gateway.cluster import ClusterCalls
from flowplane_engine.gateway.deployments import DeploymentCalls
from flowplane_engine.gateway.events import EventCalls
from flowplane_engine.gateway.instances import InstanceCalls
from flowplane_engine.gateway.jobs import JobCalls
from flowplane_engine.gateway.protocol import GATEWAY_SERVICE, HEALTH_SERVICE, gateway, health, path_of
from flowplane_engine.node.errors import CommandFailed, Overloaded, Unavailable
from flowplane_engine.rpc import Method, RpcError, RpcStatus

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping

    from google.protobuf.message import Message

    from flowplane_engine.node.partition import Partition

# Part of the protocol: clients retry UNAVAILABLE and RESOURCE_EXHAUSTED, but not these.
REJECTION_STATUSES = {
    RejectionCode.NOT_FOUND: RpcStatus.NOT_FOUND,
    RejectionCode.INVALID_ARGUMENT: RpcStatus.INVALID_ARGUMENT,
    RejectionCode.INVALID_STATE: RpcStatus.FAILED_PRECONDITION,
    RejectionCode.ALREADY_EXISTS: RpcStatus.ALREADY_EXISTS,
}
MISSING_FEATURES = {
    "EvaluateDecision": "This engine runs no decisions (DMN).",
    "DeleteResource": "This engine keeps every version of a process: none can be deleted.",
}
NODE_ERRORS = (CommandRejected, Unavailable, Overloaded, CommandFailed)


def methods(
    partition: Partition,
    find_address: Callable[[], tuple[str, int]],
    authorize: Callable[[str], None] | None = None,
) -> dict[str, Method]:
    """Return the methods of the gateway and of the health service, by their paths.

    Args:
        partition: the partition that runs the commands.
        find_address: returns the host and port for clients. Called each time, because the port may be assigned late.
        authorize: checks the authorization header of all calls but those about health; None allows all.
    """
    cluster = ClusterCalls(partition, find_address)
    deployments = DeploymentCalls(partition)
    instances = InstanceCalls(partition)
    jobs = JobCalls(partition)
    events = EventCalls(partition)
    handlers: Mapping[str, Callable[[Any], Any]] = {
        "Topology": cluster.describe_topology,
        "DeployResource": deployments.deploy_resources,
        "DeployProcess": deployments.deploy_processes,
        "CreateProcessInstance": instances.create,
        "CreateProcessInstanceWithResult": instances.create_with_result,
        "CancelProcessInstance": instances.cancel,
        "ModifyProcessInstance": instances.modify,
        "MigrateProcessInstance": instances.migrate,
        "SetVariables": instances.set_variables,
        "ResolveIncident": instances.resolve_incident,
        "PublishMessage": events.publish_message,
        "BroadcastSignal": events.broadcast_signal,
        "ActivateJobs": jobs.activate,
        "StreamActivatedJobs": jobs.stream,
        "CompleteJob": jobs.complete,
        "FailJob": jobs.fail,
        "ThrowError": jobs.throw_error,
        "UpdateJobRetries": jobs.update_retries,
        "UpdateJobTimeout": jobs.update_timeout,
    }
    by_path = {}
    for method in GATEWAY_SERVICE.methods:
        handler: Callable[[Any], Any] = handlers.get(method.name) or _refuse(method.name)
        by_path[path_of(method)] = Method(
            request_type=getattr(gateway, method.input_type.name),
            handler=_with_statuses_in_stream(handler) if method.server_streaming else _with_statuses(handler),
            is_streaming=method.server_streaming,
            authorize=authorize,
        )
    check, watch = (path_of(HEALTH_SERVICE.methods_by_name[name]) for name in ("Check", "Watch"))
    # Probes have no token.
    by_path[check] = Method(health.HealthCheckRequest, cluster.check_health)
    by_path[watch] = Method(health.HealthCheckRequest, cluster.watch_health, is_streaming=True)
    return by_path


def _refuse(name: str) -> Callable[[Any], Awaitable[Message]]:
    reason = MISSING_FEATURES.get(name, f"This engine has no {name}.")

    async def refuse(_: Message) -> Message:
        raise RpcError(RpcStatus.UNIMPLEMENTED, reason)

    return refuse


def _with_statuses(handler: Callable[[Any], Awaitable[Message]]) -> Callable[[Any], Awaitable[Message]]:
    async def handle(request: Message) -> Message:
        try:
            return await handler(request)
        except NODE_ERRORS as error:
            raise _to_rpc_error(error) from None

    return handle


def _with_statuses_in_stream(
    handler: Callable[[Any], AsyncGenerator[Message]],
) -> Callable[[Any], AsyncGenerator[Message]]:
    async def handle(request: Message) -> AsyncGenerator[Message]:
        try:
            async with aclosing(handler(request)) as responses:
                async for response in responses:
                    yield response
        except NODE_ERRORS as error:
            raise _to_rpc_error(error) from None

    return handle


def _to_rpc_error(error: Exception) -> RpcError:
    match error:
        case CommandRejected():
            return RpcError(REJECTION_STATUSES[error.code], error.message)
        case Unavailable():
            return RpcError(RpcStatus.UNAVAILABLE, error.reason)
        case Overloaded():
            return RpcError(RpcStatus.RESOURCE_EXHAUSTED, error.reason)
        case _:
            return RpcError(RpcStatus.INTERNAL, str(error))
