"""Finds the route of a request, checks its token, and turns results and errors into responses."""

from __future__ import annotations

import asyncio
import re
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, TypeVar
from urllib.parse import parse_qsl

import msgspec

from flowplane_engine.node.gateway.scopes import Authorize, require_any
from flowplane_engine.node.rest import (
    attachments,
    batches,
    cluster,
    decisions,
    deployments,
    events,
    expressions,
    instances,
    jobs,
    modifications,
    reads,
    user_task_reads,
    user_tasks,
)
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.request import RestRequest, WithParameters
from flowplane_engine.node.rest.router import FoundRoute, RestRouter
from flowplane_engine.node.rest.scopes import FILTERING_ROUTES, ROUTE_SCOPES
from flowplane_engine.node.server.http import FileResponder, HttpResponse, describe_refusal
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY, TRACEPARENT
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.calls.cluster import Topology
    from flowplane_engine.node.gateway.handlers import Handlers
    from flowplane_engine.node.rest.request import AskView, RestHandler, RestRoutes
    from flowplane_engine.node.server.http import HttpHead, Responder

_T = TypeVar("_T")

ROUTES: Final[RestRoutes] = {
    **attachments.ROUTES,
    **cluster.ROUTES,
    **deployments.ROUTES,
    **instances.ROUTES,
    **reads.ROUTES,
    **modifications.ROUTES,
    **jobs.ROUTES,
    **events.ROUTES,
    **decisions.ROUTES,
    **expressions.ROUTES,
    **batches.ROUTES,
    **user_task_reads.ROUTES,
    **user_tasks.ROUTES,
}
_PREFIX: Final = "/v2"
# Probes have no token.
_PROBE: Final = "/status"
_WHAT_IS_SERVED: Final = 'The manual\'s page "Engine REST routes" lists the operations that it has, and those it lacks.'
# Release 1.6.0 has accepted these on every route.
_COMMON_PARAMETERS: Final = ("", "truncateValues")


class RestService:
    """Serves REST with the handlers that serve gRPC."""

    def __init__(
        self,
        handlers: Handlers,
        topology: Topology,
        authorize: Authorize | None = None,
        view: AskView | None = None,
        *,
        is_test: bool = False,
        audiences: tuple[str, ...] = ("",),
    ) -> None:
        """`authorize` checks the authorization header; None allows all."""
        self._handlers = handlers
        self._topology = topology
        self._authorize = authorize
        self._view = view
        self._transfers = asyncio.Semaphore(attachments.TRANSFERS_AT_ONCE)
        self._is_test = is_test
        self._audiences = audiences
        self._router = RestRouter(ROUTES)

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        path, _, query = head.target.partition("?")
        # A client's address may end in a slash.
        path = re.sub("/+", "/", path).rstrip("/")
        if not path.startswith(f"{_PREFIX}/"):
            raise Refused(f"This address speaks gRPC, and REST below {_PREFIX}/.", HTTPStatus.NOT_FOUND)
        path = path.removeprefix(_PREFIX)
        is_open = path == _PROBE or path.startswith(attachments.LINK_PATH)
        scopes = None if is_open else check_access(head, self._authorize)
        if (found := self._router.find("GET" if head.method == "HEAD" else head.method, path)) is None:
            # A 404 would tell the client that the thing that it asks for does not exist.
            detail = f"This engine has no {head.method} {_PREFIX}{path[:200]}. {_WHAT_IS_SERVED}"
            raise Refused(detail, RpcStatus.UNIMPLEMENTED)
        require_any(scopes, ROUTE_SCOPES.get(found.route, ()))
        if found.route in FILTERING_ROUTES:
            require_any(scopes, (Scope.READ_INSTANCES,))
        parameters = _read_parameters(query, ROUTES[found.route]) if query else {}
        respond = partial(self._respond, found, parameters, head, scopes)
        if found.route not in attachments.TRANSFERS:
            return respond
        # Anybody can send a GET for a link, so it must not take the room for files with a body.
        return FileResponder(partial(self._transfer, respond), attachments.MAX_UPLOAD_BYTES * (head.method == "POST"))

    async def _transfer(self, respond: Responder, content: bytes) -> HttpResponse:
        async with self._transfers:
            return await respond(content)

    async def _respond(
        self,
        found: FoundRoute,
        parameters: dict[str, str],
        head: HttpHead,
        scopes: frozenset[str] | None,
        content: bytes,
    ) -> HttpResponse:
        TRACEPARENT.set(head.traceparent)
        IDEMPOTENCY_KEY.set(head.idempotency_key)
        route = found.route
        try:
            request = RestRequest(
                *found,
                parameters,
                head,
                content,
                self._handlers,
                self._topology,
                self._view,
                self._is_test,
                scopes,
                self._audiences,
            )
            result = await ROUTES[route](request)
            if result is None:
                return HttpResponse(HTTPStatus.NO_CONTENT)
            return (
                result if isinstance(result, HttpResponse) else HttpResponse(HTTPStatus.OK, msgspec.json.encode(result))
            )
        except Exception as error:  # noqa: BLE001 - the client always gets a response
            return describe_refusal(describe_error(error, route), head.target)


def check_access(head: HttpHead, authorize: Callable[[str], _T] | None) -> _T | None:
    """Return what `authorize` makes of a request's token, or raise `Refused`."""
    if authorize is not None:
        return authorize(head.authorization)
    if head.origin:
        # Otherwise any web page that a developer opens could deploy to the engine on their laptop.
        raise Refused("An engine without access tokens takes no requests from web pages.", HTTPStatus.FORBIDDEN)
    return None


def _read_parameters(query: str, handler: RestHandler) -> dict[str, str]:
    parameters: dict[str, str] = {}
    own = handler.names if isinstance(handler, WithParameters) else ()
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name not in (*_COMMON_PARAMETERS, *own):
            raise Refused(f"There is no query parameter {name[:100]!r}.", RpcStatus.INVALID_ARGUMENT)
        if parameters.setdefault(name, value) != value:
            raise Refused(f"The query parameter {name!r} has several values.", RpcStatus.INVALID_ARGUMENT)
    return parameters
