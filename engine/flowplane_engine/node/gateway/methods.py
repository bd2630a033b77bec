"""The gRPC methods and their handlers."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from flowplane_engine.node.gateway.calls.activation import poll_jobs
from flowplane_engine.node.gateway.calls.cluster import describe_cluster
from flowplane_engine.node.gateway.calls.deletions import delete_resource
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.commands import Commands
from flowplane_engine.node.gateway.grpc_messages.activations import JobPoll, JobSubscription
from flowplane_engine.node.gateway.grpc_messages.deployments import ResourceDeletion
from flowplane_engine.node.gateway.grpc_messages.encoding import NoValues
from flowplane_engine.node.gateway.grpc_messages.topology import TopologyQuery
from flowplane_engine.node.gateway.health import HealthCalls
from flowplane_engine.node.gateway.limited_callers import find_limited_caller
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, HEALTH_SERVICE, health, path_of
from flowplane_engine.node.gateway.warnings import take_warning_metadata
from flowplane_engine.node.server import Method
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import WORKER_SCOPES, Scope, require_any
from flowplane_engine.support.replies import Reply
from flowplane_shared.job_types import LIMITED_SCOPE

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable

    from google.protobuf.descriptor import MethodDescriptor
    from google.protobuf.message import Message

    from flowplane_engine.node.gateway.calls.cluster import Topology
    from flowplane_engine.node.server.method import OwnHandler


# Gets an authorization header, and returns its scopes, or None if it allows everything. Raises `Refused`.
Authorize: TypeAlias = Callable[[str], frozenset[str] | None]
# Gets a limited caller's commands, its user agent and its request.
_LimitedHandler: TypeAlias = Callable[[Commands, str, Any], Any]
# After PERMISSION_DENIED for one job type, pyzeebe stops its whole worker. It logs RESOURCE_EXHAUSTED, and continues.
_PYZEEBE_AGENT: Final = "grpc-python-asyncio/"


def methods(commands: Commands, topology: Topology, authorize: Authorize | None = None) -> dict[str, Method]:
    """Return the methods of the gateway and of the health service, by their paths.

    Args:
        commands: runs the methods that are declared as commands.
        topology: describes the cluster.
        authorize: checks the authorization header of all calls but those about health; None allows all.
    """
    # Each has its request's class, its handler and its scope. None of them belongs to a single partition.
    others: dict[str, tuple[type[Any], Callable[[Any], Any], Scope | None]] = {
        "Topology": (TopologyQuery, lambda _: Reply(None, describe_cluster(topology)), Scope.CREDENTIAL),
        "ActivateJobs": (JobPoll, commands.activate_jobs, poll_jobs.scope),
        "StreamActivatedJobs": (JobSubscription, commands.stream_jobs, poll_jobs.scope),
    }
    declared = load_commands()
    by_path = {}
    for method in GATEWAY_SERVICE.methods:
        if method.name in others:
            request_type, handler, scope = others[method.name]
        elif method.name in declared:
            handler = partial(commands.run, declared[method.name])
            scope = declared[method.name].scope
            request_type = declared[method.name].request_type
        else:
            handler = _refuse(method.name)
            scope = None
            request_type = NoValues
        built = _build_method(method, request_type, handler, scope, authorize)
        if authorize and (handle_limited := _find_limited_handler(method.name)):
            built = replace(built, authorize=partial(_admit_worker, authorize, commands, handle_limited))
        by_path[path_of(method)] = built
    check = path_of(HEALTH_SERVICE.methods_by_name["Check"])
    watch = path_of(HEALTH_SERVICE.methods_by_name["Watch"])
    probes = HealthCalls(topology)
    # Probes have no token.
    by_path[check] = Method(health.HealthCheckRequest, probes.check_health)
    by_path[watch] = Method(health.HealthCheckRequest, probes.watch_health, is_streaming=True)
    return by_path


def _build_method(
    method: MethodDescriptor,
    request_type: type[Any],
    handler: Callable[[Any], Any],
    scope: Scope | None,
    authorize: Authorize | None,
) -> Method:
    authorize_header = None
    authorize_request = None
    if authorize:
        authorize_header = partial(_admit, authorize, () if scope is None else (scope,))
        if method.name == delete_resource.name:
            authorize_request = partial(_admit_deletion, authorize)
    take_metadata = None
    if method.name.startswith("Deploy"):
        take_metadata = take_warning_metadata
    return Method(
        request_type=request_type,
        handler=handler,
        is_streaming=method.server_streaming,
        authorize=authorize_header,
        authorize_request=authorize_request,
        take_metadata=take_metadata,
    )


def _admit(authorize: Authorize, accepted: tuple[Scope, ...], header: str) -> None:
    require_any(authorize(header), accepted)


def _find_limited_handler(name: str) -> _LimitedHandler | None:
    """Return how a method serves a credential that is limited to some job types, if it does."""
    if name == "ActivateJobs":
        return partial(_serve_limited_worker, Commands.activate_jobs)
    if name == "StreamActivatedJobs":
        return partial(_serve_limited_worker, Commands.stream_jobs)
    command = load_commands().get(name)
    if command is None or command.scope is not Scope.WORK_JOBS or command.admits_limited is None:
        return None
    return lambda commands, _user_agent, request: commands.run(command, request)


def _admit_worker(authorize: Authorize, commands: Commands, handle: _LimitedHandler, header: str) -> OwnHandler | None:
    scopes = authorize(header)
    require_any(scopes, WORKER_SCOPES)
    if scopes is None or LIMITED_SCOPE not in scopes:
        return None
    return partial(handle, commands.limit_to(find_limited_caller(scopes)))


async def _serve_limited_worker(
    take: Callable[[Commands, Any], AsyncGenerator[Any]], commands: Commands, user_agent: str, request: Any
) -> AsyncGenerator[Any]:
    try:
        async with aclosing(take(commands, request)) as responses:
            async for response in responses:
                yield response
    except Refused as refusal:
        if refusal.rpc_status is RpcStatus.PERMISSION_DENIED and _PYZEEBE_AGENT in user_agent:
            raise Refused(refusal.detail, RpcStatus.RESOURCE_EXHAUSTED) from None
        raise


def _admit_deletion(authorize: Authorize, header: str, request: ResourceDeletion) -> None:
    if request.deletes_history:
        _admit(authorize, (Scope.ERASE,), header)


def _refuse(name: str) -> Callable[[Any], Awaitable[Message]]:
    reason = f"This engine has no {name}."

    async def refuse(_: Message) -> Message:
        raise Refused(reason, RpcStatus.UNIMPLEMENTED)

    return refuse
