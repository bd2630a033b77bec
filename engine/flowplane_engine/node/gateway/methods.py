"""The gRPC methods and their handlers."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from flowplane_engine.node.gateway.calls.cluster import ClusterCalls
from flowplane_engine.node.gateway.handlers import partition_handlers
from flowplane_engine.node.gateway.leaders import CALL_TOPIC, Leaders
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, HEALTH_SERVICE, gateway, health, path_of
from flowplane_engine.node.gateway.routed_jobs import RoutedJobCalls
from flowplane_engine.node.gateway.routing import Router
from flowplane_engine.node.gateway.scopes import CALL_SCOPES, Authorize
from flowplane_engine.node.gateway.statuses import with_statuses, with_statuses_in_stream
from flowplane_engine.node.gateway.warnings import take_warning_metadata
from flowplane_engine.node.server import Method
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope, require_any

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from google.protobuf.descriptor import MethodDescriptor
    from google.protobuf.message import Message

    from flowplane_engine.node.gateway.calls.cluster import Topology
    from flowplane_engine.node.gateway.handlers import Handlers
    from flowplane_engine.node.partitions.node import Node


def node_handlers(node: Node) -> Handlers:
    """Return handlers that answer every call on this node, wherever its partition is led."""
    if node.layout.partitions == 1 and not node.layout.is_cluster:
        return partition_handlers(node.first_replica.partition)
    leaders = Leaders(node)
    node.serve_forwarded = leaders.serve_forwarded
    node.cells.serve(CALL_TOPIC, leaders.serve_forwarded)
    jobs = RoutedJobCalls(node, leaders)
    return {**Router(node, leaders).handlers, "ActivateJobs": jobs.activate, "StreamActivatedJobs": jobs.stream}


def methods(handlers: Handlers, topology: Topology, authorize: Authorize | None = None) -> dict[str, Method]:
    """Return the methods of the gateway and of the health service, by their paths.

    Args:
        handlers: the handlers of the calls that run commands.
        topology: describes the cluster.
        authorize: checks the authorization header of all calls but those about health; None allows all.
    """
    cluster = ClusterCalls(topology)
    handlers = {**handlers, "Topology": cluster.describe_topology}
    by_path = {}
    for method in GATEWAY_SERVICE.methods:
        handler: Callable[[Any], Any] = handlers.get(method.name) or _refuse(method.name)
        by_path[path_of(method)] = _build_method(method, handler, authorize)
    check = path_of(HEALTH_SERVICE.methods_by_name["Check"])
    watch = path_of(HEALTH_SERVICE.methods_by_name["Watch"])
    # Probes have no token.
    by_path[check] = Method(health.HealthCheckRequest, cluster.check_health)
    by_path[watch] = Method(health.HealthCheckRequest, cluster.watch_health, is_streaming=True)
    return by_path


def _build_method(method: MethodDescriptor, handler: Callable[[Any], Any], authorize: Authorize | None) -> Method:
    add_statuses: Callable[[Any], Any] = with_statuses
    if method.server_streaming:
        add_statuses = with_statuses_in_stream
    authorize_header = None
    authorize_request = None
    if authorize:
        authorize_header = partial(_admit, authorize, CALL_SCOPES.get(method.name, ()))
        if method.name == "DeleteResource":
            authorize_request = partial(_admit_deletion, authorize)
    take_metadata = None
    if method.name.startswith("Deploy"):
        take_metadata = take_warning_metadata
    return Method(
        request_type=getattr(gateway, method.input_type.name),
        handler=add_statuses(handler),
        is_streaming=method.server_streaming,
        authorize=authorize_header,
        authorize_request=authorize_request,
        take_metadata=take_metadata,
    )


def _admit(authorize: Authorize, accepted: tuple[Scope, ...], header: str) -> None:
    require_any(authorize(header), accepted)


def _admit_deletion(authorize: Authorize, header: str, request: gateway.DeleteResourceRequest) -> None:
    if request.deleteHistory:
        _admit(authorize, (Scope.ERASE,), header)


def _refuse(name: str) -> Callable[[Any], Awaitable[Message]]:
    reason = f"This engine has no {name}."

    async def refuse(_: Message) -> Message:
        raise Refused(reason, RpcStatus.UNIMPLEMENTED)

    return refuse
