"""Finds the route of a request, checks its token, and turns results and errors into responses."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import cache, partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.flow.former_ids import may_be_former_id
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT
from flowplane_engine.node.camunda7 import (
    definitions,
    deletions,
    deployments,
    events,
    external_tasks,
    instances,
    instructions,
    migration,
    start_forms,
    tasks,
    variables,
)
from flowplane_engine.node.camunda7.files import discard_files
from flowplane_engine.node.camunda7.former_ids import find_definition_key, find_keys
from flowplane_engine.node.camunda7.request import Camunda7Request, Cluster
from flowplane_engine.node.camunda7.tenants import list_tenant_routes
from flowplane_engine.node.camunda7.unsupported import UnsupportedCalls
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.attachments import TRANSFERS_AT_ONCE
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.service import check_access, choose_commands, describe_outcome, read_parameters
from flowplane_engine.node.server.http import FileResponder, HttpResponse, describe_refusal
from flowplane_engine.node.server.trace_context import TRACEPARENT
from flowplane_engine.protocol.camunda7.names import TIME_ZONE, UNKNOWN_KEY
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.routes.declaration import FIRST_CAMUNDA7, Declaration, Process, Route
from flowplane_engine.protocol.routes.dialects import CAMUNDA7_PREFIX, Dialect
from flowplane_engine.protocol.routes.exported import read_view_routes
from flowplane_engine.protocol.routes.table import Match, RouteTable
from flowplane_engine.support.replies import Reply
from flowplane_shared.job_types import LIMITED_SCOPE

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from flowplane_engine.node.gateway.methods import Authorize
    from flowplane_engine.node.server.http import Responder
    from flowplane_engine.node.server.http_head import HttpHead

_ROUTERS: Final = (
    definitions.route,
    deployments.route,
    deletions.route,
    start_forms.route,
    instances.route,
    instructions.route,
    migration.route,
    variables.route,
    external_tasks.route,
    tasks.route,
    events.route,
)
# In the place of an id, these words name operations that the engine lacks.
_OPERATIONS: Final = frozenset({"key", "registered", "report", "statistics", "topic-names"})
# Some clients send an empty JSON object with a download.
_MAX_UNUSED_BODY_BYTES: Final = 1024
_WHAT_IS_SERVED: Final = 'The manual\'s page "Camunda 7 routes" lists the operations that it has, and those it lacks.'


@cache
def load_table() -> RouteTable[Route[Camunda7Request]]:
    """Return all routes below /engine-rest, whether the node serves them or the view."""
    routes = [route for router in _ROUTERS for route in router.routes]
    for declared in read_view_routes():
        if declared.dialect is Dialect.CAMUNDA7:
            handler = partial(_forward, declared)
            routes.append(Route(**msgspec.structs.asdict(declared), handler=handler))
    routes = [each for route in routes for each in list_tenant_routes(route)]
    # "process-definition/key/xml" asks for the process named xml.
    routes.sort(key=lambda route: "/key/" not in route.path)
    return RouteTable(Dialect.CAMUNDA7, routes)


def find_route(method: str, path: str) -> Match[Route[Camunda7Request]]:
    """Return the route for a path from `Dialect.read_path`. Raises `Refused`."""
    found = load_table().find(method, path)
    if found is None or ("{id}" in found.route.path and found.names[0] in _OPERATIONS):
        # A 404 would tell the client that the thing that it asks for does not exist.
        detail = f"This engine has no {method} {CAMUNDA7_PREFIX}{path[:200]}. {_WHAT_IS_SERVED}"
        if found is None and (methods := load_table().list_methods(path)):
            detail += f" This path takes {', '.join(methods)}."
        if path.endswith(("/suspended", "/suspended-async")):
            detail += " PUT /process-instance/suspended takes instances by their definition, their ids or a query."
        raise Refused(detail, RpcStatus.UNIMPLEMENTED)
    return found


class Camunda7Service:
    """Serves the routes. A handler gives what `describe_outcome` takes."""

    def __init__(self, cluster: Cluster, authorize: Authorize | None) -> None:
        """`authorize` checks the authorization header; None allows all."""
        self._cluster = cluster
        self._authorize = authorize
        self._unsupported = UnsupportedCalls(cluster)
        self._transfers = asyncio.Semaphore(TRANSFERS_AT_ONCE)

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        scopes = check_access(head, self._authorize)
        method = "GET" if head.method == "HEAD" else head.method
        path = Dialect.CAMUNDA7.read_path(head.target)
        try:
            found = find_route(method, path)
        except Refused:
            self._unsupported.note(method, path)
            raise
        found.route.check_scopes(scopes)
        found.route.check_cells(self._cluster.node.layout.cells)
        if self._cluster.node.find_common_format() < FLOW_CONTROL_FORMAT:
            reason = f"This API needs release {FIRST_CAMUNDA7.release} on all nodes. Try again after the upgrade."
            raise Refused(reason, RpcStatus.UNAVAILABLE)
        parameters = {}
        query = _read_query(head)
        if query and found.route.process is Process.NODE:
            parameters = read_parameters(query, found.route.parameters)
        respond = partial(self._respond, found, head, parameters, scopes)
        if found.route.is_transfer:
            return FileResponder(partial(self._transfer, respond), found.route.max_body_bytes or _MAX_UNUSED_BODY_BYTES)
        return respond

    async def _transfer(self, respond: Responder, content: bytes) -> HttpResponse:
        async with self._transfers:
            return await respond(content)

    def _respond(
        self,
        found: Match[Route[Camunda7Request]],
        head: HttpHead,
        parameters: dict[str, str],
        scopes: frozenset[str] | None,
        content: bytes,
    ) -> Reply[HttpResponse]:
        TRACEPARENT.set(head.traceparent)
        TIME_ZONE.set(self._cluster.node.first_replica.state.controls.time_zone)
        route = found.route
        cluster = self._cluster
        if scopes is not None and LIMITED_SCOPE in scopes:
            cluster = replace(cluster, commands=choose_commands(cluster.commands, route, scopes))
        request = Camunda7Request(cluster, head, found.names, parameters, scopes, content)
        try:
            if "{id}" in route.path and may_be_former_id(found.names[0]):
                pending: Awaitable[object] = _handle_former_id(route, request)
            else:
                pending = route.handler(request)
        except Exception as error:  # noqa: BLE001 - the reply raises it
            pending = Reply(None, error=error)
        # A handler that stores files returns a coroutine.
        reply = pending if isinstance(pending, Reply) else Reply(_discard_refused_files(pending, route, request))
        return reply.then(partial(describe_outcome, route.name, head.target))


async def _discard_refused_files(
    pending: Awaitable[object], route: Route[Camunda7Request], request: Camunda7Request
) -> object:
    try:
        return await pending
    except Exception as error:  # noqa: BLE001 - the client always gets a response
        refusal = describe_error(error, route.name)
        if request.uploads and refusal.status < HTTPStatus.INTERNAL_SERVER_ERROR and not refusal.is_partly_done:
            await discard_files(request.cluster.commands, request.uploads)
        return describe_refusal(refusal, request.head.target)


async def _handle_former_id(route: Route[Camunda7Request], request: Camunda7Request) -> object:
    """Run a handler with the key in the place of its path's id, if an import has kept that id."""
    former_id = request.names[0]
    if route.path.startswith("/process-definition/"):
        key = await find_definition_key(request.cluster, former_id)
    else:
        (key,) = await find_keys(request.cluster, [former_id])
    if key == UNKNOWN_KEY:
        return await route.handler(request)
    request.names = (str(key), *request.names[1:])
    try:
        return await route.handler(request)
    except (Refused, *NODE_ERRORS) as error:
        refusal = describe_error(error, route.name)
        refusal.detail = refusal.detail.replace(str(key), former_id)
        raise refusal from None


def _read_query(head: HttpHead) -> str:
    """Libraries for browsers add the parameter `_` to get past caches."""
    query = head.target.partition("?")[2]
    if "_=" not in query:
        return query
    return "&".join(part for part in query.split("&") if not part.startswith("_="))


async def _forward(declared: Declaration, request: Camunda7Request) -> HttpResponse:
    cluster = request.cluster
    changes = declared.forwarding is not None and declared.forwarding.is_change
    scopes = None
    # The view notes who has made a change.
    if changes and cluster.read_scopes is not None:
        scopes = cluster.read_scopes(request.head.authorization)
    route = f"{declared.method} {declared.path}"
    query = _read_query(request.head)
    name = "/".join(request.names)
    return await cluster.ask_view(route, name, query, request.content, changes=changes, scopes=scopes)
