"""Finds the route of a request, checks its token, and turns results and errors into responses."""

from __future__ import annotations

import re
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, TypeVar

import msgspec

from flowplane_engine.gateway.statuses import NODE_ERRORS, to_rpc_error
from flowplane_engine.rest import cluster, decisions, deployments, events, instances, jobs, modifications, user_tasks
from flowplane_engine.rest.request import RestRequest
from flowplane_engine.rpc import RpcError, RpcStatus
from flowplane_engine.rpc.dispatch import explain_error
from flowplane_engine.rpc.http import HttpError, HttpResponse
from flowplane_engine.rpc.trace_context import IDEMPOTENCY_KEY, TRACEPARENT

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.gateway.cluster import Topology
    from flowplane_engine.gateway.handlers import Handlers
    from flowplane_engine.rest.request import RestRoutes
    from flowplane_engine.rpc.http import HttpHead, Responder

_T = TypeVar("_T")

ROUTES: Final[RestRoutes] = {
    **cluster.ROUTES,
    **deployments.ROUTES,
    **instances.ROUTES,
    **modifications.ROUTES,
    **jobs.ROUTES,
    **events.ROUTES,
    **decisions.ROUTES,
    **user_tasks.ROUTES,
}
_PREFIX: Final = "/v2"
_KEY: Final = "{key}"
# Probes have no token.
_PROBE: Final = "/status"
# Values are never truncated, whatever this asks for.
_ACCEPTED_PARAMETERS: Final = ("", "truncateValues")
# Clients slow down and retry at 503, and look for the title RESOURCE_EXHAUSTED.
_HTTP_STATUSES: Final = {
    RpcStatus.INVALID_ARGUMENT: HTTPStatus.BAD_REQUEST,
    RpcStatus.UNAUTHENTICATED: HTTPStatus.UNAUTHORIZED,
    RpcStatus.NOT_FOUND: HTTPStatus.NOT_FOUND,
    RpcStatus.ALREADY_EXISTS: HTTPStatus.CONFLICT,
    RpcStatus.FAILED_PRECONDITION: HTTPStatus.CONFLICT,
    RpcStatus.ABORTED: HTTPStatus.CONFLICT,
    RpcStatus.UNIMPLEMENTED: HTTPStatus.NOT_IMPLEMENTED,
    RpcStatus.RESOURCE_EXHAUSTED: HTTPStatus.SERVICE_UNAVAILABLE,
    RpcStatus.UNAVAILABLE: HTTPStatus.SERVICE_UNAVAILABLE,
    RpcStatus.DEADLINE_EXCEEDED: HTTPStatus.GATEWAY_TIMEOUT,
}


def _group_methods() -> dict[str, list[str]]:
    methods: dict[str, list[str]] = {}
    for method, path in map(str.split, ROUTES):
        methods.setdefault(path, []).append(method)
    return methods


_METHODS: Final = _group_methods()


class RestService:
    """Serves REST with the handlers that serve gRPC."""

    def __init__(self, handlers: Handlers, topology: Topology, authorize: Callable[[str], None] | None = None) -> None:
        """`authorize` checks the authorization header; None allows all."""
        self._handlers = handlers
        self._topology = topology
        self._authorize = authorize

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `HttpError`."""
        path, _, query = head.target.partition("?")
        # A client's address may end in a slash.
        path = re.sub("/+", "/", path).rstrip("/")
        if not path.startswith(f"{_PREFIX}/"):
            raise HttpError(HTTPStatus.NOT_FOUND, f"This address speaks gRPC, and REST below {_PREFIX}/.")
        path = path.removeprefix(_PREFIX)
        if path != _PROBE:
            check_access(head, self._authorize)
        route, key = _find_route("GET" if head.method == "HEAD" else head.method, path)
        for parameter in query.split("&"):
            if (name := parameter.partition("=")[0]) not in _ACCEPTED_PARAMETERS:
                raise _to_http_error(RpcStatus.INVALID_ARGUMENT, f"There is no query parameter {name[:100]!r}.")
        return partial(self._respond, route, key, head)

    async def _respond(self, route: str, key: int, head: HttpHead, content: bytes) -> HttpResponse:
        TRACEPARENT.set(head.traceparent)
        IDEMPOTENCY_KEY.set(head.idempotency_key)
        try:
            result = await ROUTES[route](RestRequest(key, head.content_type, content, self._handlers, self._topology))
            if result is None:
                return HttpResponse(HTTPStatus.NO_CONTENT)
            return (
                result if isinstance(result, HttpResponse) else HttpResponse(HTTPStatus.OK, msgspec.json.encode(result))
            )
        except Exception as error:  # noqa: BLE001 - the client always gets a response
            return describe_error(error, route).describe(head.target)


def describe_error(error: Exception, route: str) -> HttpError:
    """Return the problem for whatever a handler has raised."""
    return _to_http_error(*explain_error(to_rpc_error(error) if isinstance(error, NODE_ERRORS) else error, route))


def check_access(head: HttpHead, authorize: Callable[[str], _T] | None) -> _T | None:
    """Return what `authorize` makes of a request's token, or raise `HttpError`."""
    if authorize is not None:
        try:
            return authorize(head.authorization)
        except RpcError as error:
            raise _to_http_error(error.status, error.message) from None
    if head.origin:
        # Otherwise any web page that a developer opens could deploy to the engine on their laptop.
        raise HttpError(HTTPStatus.FORBIDDEN, "An engine without access tokens takes no requests from web pages.")
    return None


def _find_route(method: str, path: str) -> tuple[str, int]:
    """Return the route of a path, and the key in it."""
    pattern, key = _match_path(path)
    if not pattern:
        # A 404 would tell the client that the process instance or variable that it asks for does not exist.
        detail = f"This engine has no {method} {_PREFIX}{path[:200]}. It has commands, user tasks and forms."
        detail += " Its view, below /view/v1, lists instances, incidents, jobs and variables."
        raise _to_http_error(RpcStatus.UNIMPLEMENTED, detail)
    if method not in _METHODS[pattern]:
        allowed = ", ".join(_METHODS[pattern])
        raise HttpError(HTTPStatus.METHOD_NOT_ALLOWED, f"This path takes {allowed}.", headers=(("allow", allowed),))
    if not re.fullmatch(r"-?[0-9]{1,19}", key) or abs(int(key)) >= 2**63:
        raise _to_http_error(RpcStatus.INVALID_ARGUMENT, f"{key[:100]!r} is not a key, which is a number of 64 bits.")
    return f"{method} {pattern}", int(key)


def _match_path(path: str) -> tuple[str, str]:
    if path in _METHODS and _KEY not in path:
        return path, "0"
    parts = path.split("/", 4)
    for index, part in enumerate(parts):
        pattern = "/".join((*parts[:index], _KEY, *parts[index + 1 :]))
        # Searches and batch operations have a word where other routes have a key.
        if pattern in _METHODS and part not in ("search", "batch-update"):
            return pattern, part
    return "", ""


def _to_http_error(status: RpcStatus, message: str) -> HttpError:
    return HttpError(
        _HTTP_STATUSES.get(status, HTTPStatus.INTERNAL_SERVER_ERROR),
        message,
        title="INVALID_STATE" if status is RpcStatus.FAILED_PRECONDITION else status.name,
        headers=(("www-authenticate", "Bearer"),) if status is RpcStatus.UNAUTHENTICATED else (),
    )
