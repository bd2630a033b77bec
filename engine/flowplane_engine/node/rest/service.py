"""Finds the route of a request, checks its token, and turns results and errors into responses."""

from __future__ import annotations

import asyncio
import re
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qsl

import msgspec

from flowplane_engine.node.gateway.limited_callers import find_limited_caller
from flowplane_engine.node.rest import (
    attachments,
)
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.request import RestRequest
from flowplane_engine.node.rest.route_table import load_table
from flowplane_engine.node.server.http import FileResponder, HttpResponse, describe_refusal
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY, TRACEPARENT
from flowplane_engine.protocol.earlier_releases import COMMON_PARAMETERS
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.routes.declaration import Declaration, Route
from flowplane_engine.protocol.routes.dialects import CAMUNDA7_PREFIX, REST_PREFIX, Dialect
from flowplane_engine.protocol.routes.table import KEY_PATTERN, Match
from flowplane_engine.support.replies import Reply, to_reply
from flowplane_shared.job_types import LIMITED_SCOPE

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.calls.cluster import Topology
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.methods import Authorize
    from flowplane_engine.node.rest.request import AskView
    from flowplane_engine.node.server.http import Responder
    from flowplane_engine.node.server.http_head import HttpHead


_WHAT_IS_SERVED: Final = 'The manual\'s page "Engine REST routes" lists the operations that it has, and those it lacks.'


class RestService:
    """Serves REST with the commands that serve gRPC."""

    def __init__(
        self,
        commands: Commands,
        topology: Topology,
        authorize: Authorize | None = None,
        view: AskView | None = None,
        *,
        is_test: bool = False,
        list_audiences: Callable[[], tuple[str, ...]] = lambda: ("",),
        count_tasks: Callable[[], int] = lambda: 0,
    ) -> None:
        """`authorize` checks the authorization header; None allows all."""
        self._commands = commands
        self._topology = topology
        self._authorize = authorize
        self._view = view
        self._transfers = asyncio.Semaphore(attachments.TRANSFERS_AT_ONCE)
        self._is_test = is_test
        self._list_audiences = list_audiences
        self._count_tasks = count_tasks
        self._table = load_table()
        # The token is checked before the route is looked up, so that a stranger learns nothing about other paths.
        public_paths = [re.sub(r"\{.*", ".*", route.path) for route in self._table.routes if route.is_public]
        self._public_paths = re.compile("|".join(public_paths))

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        path = Dialect.REST.read_path(head.target)
        if not path:
            places = f"REST below {REST_PREFIX}/, and Camunda 7's REST API below {CAMUNDA7_PREFIX}/"
            raise Refused(f"This address speaks gRPC, {places}.", HTTPStatus.NOT_FOUND)
        scopes = None
        if not self._public_paths.fullmatch(path):
            scopes = check_access(head, self._authorize)
        found = self._table.find("GET" if head.method == "HEAD" else head.method, path)
        if found is None:
            raise self._refuse_route(head.method, path)
        route = found.route
        keys = tuple(map(_read_key, found.keys))
        route.check_scopes(scopes)
        route.check_cells(self._topology.layout.cells)
        parameters = {}
        if query := head.target.partition("?")[2]:
            parameters = read_parameters(query, (*COMMON_PARAMETERS, *route.parameters))
        respond = partial(self._respond, found, keys, parameters, head, scopes)
        if not route.is_transfer:
            return respond
        # A download takes no body at all. Anybody can ask for a link, and must not use up the memory for files.
        return FileResponder(partial(self._transfer, respond), route.max_body_bytes)

    def _refuse_route(self, method: str, path: str) -> Refused:
        if allowed := ", ".join(self._table.list_methods(path)):
            return Refused(f"This path takes {allowed}.", HTTPStatus.METHOD_NOT_ALLOWED, headers=(("allow", allowed),))
        # A 404 would tell the client that the thing that it asks for does not exist.
        detail = f"This engine has no {method} {REST_PREFIX}{path[:200]}. {_WHAT_IS_SERVED}"
        return Refused(detail, RpcStatus.UNIMPLEMENTED)

    async def _transfer(self, respond: Responder, content: bytes) -> HttpResponse:
        async with self._transfers:
            return await respond(content)

    def _respond(
        self,
        found: Match[Route[RestRequest]],
        keys: tuple[int, ...],
        parameters: dict[str, str],
        head: HttpHead,
        scopes: frozenset[str] | None,
        content: bytes,
    ) -> Reply[HttpResponse]:
        TRACEPARENT.set(head.traceparent)
        IDEMPOTENCY_KEY.set(head.idempotency_key)
        route = found.route
        commands = self._commands
        if scopes is not None and LIMITED_SCOPE in scopes:
            commands = choose_commands(commands, route, scopes)
        try:
            request = RestRequest(
                route.name,
                keys,
                found.names,
                parameters,
                head,
                content,
                commands,
                self._topology,
                self._view,
                self._is_test,
                scopes,
                self._list_audiences,
                self._count_tasks,
            )
            reply = to_reply(route.handler(request))
        except Exception as error:  # noqa: BLE001 - the reply raises it
            reply = Reply(None, error=error)
        return reply.then(partial(describe_outcome, route.name, head.target))


def describe_outcome(route_name: str, target: str, read: Callable[[], object]) -> HttpResponse:
    """A handler's result is a response, or JSON as bytes or as a value, or nothing for no content."""
    try:
        result = read()
        if isinstance(result, HttpResponse):
            return result
        if result is None or result == b"":
            return HttpResponse(HTTPStatus.NO_CONTENT)
        if isinstance(result, bytes):
            return HttpResponse(HTTPStatus.OK, result)
        return HttpResponse(HTTPStatus.OK, msgspec.json.encode(result))
    except Exception as error:  # noqa: BLE001 - the client always gets a response
        return describe_refusal(describe_error(error, route_name), target)


def choose_commands(commands: Commands, route: Declaration, scopes: frozenset[str]) -> Commands:
    """Return a limited caller's commands. A route that has admitted it by another scope touches no job."""
    if route.scopes is None or LIMITED_SCOPE in route.scopes:
        return commands.limit_to(find_limited_caller(scopes))
    return commands


def check_access[T](head: HttpHead, authorize: Callable[[str], T] | None) -> T | None:
    """Return what `authorize` makes of a request's token, or raise `Refused`."""
    if authorize is not None:
        return authorize(head.authorization)
    if head.origin:
        # Otherwise any web page that a developer opens could deploy to the engine on their laptop.
        raise Refused("An engine without access tokens takes no requests from web pages.", HTTPStatus.FORBIDDEN)
    return None


def _read_key(text: str) -> int:
    if not KEY_PATTERN.fullmatch(text) or abs(int(text)) >= 2**63:
        raise Refused(f"{text[:100]!r} is not a key, which is a number of 64 bits.")
    return int(text)


def read_parameters(query: str, declared: tuple[str, ...]) -> dict[str, str]:
    """Return the parameters of a query. Raises `Refused` for one that is not declared."""
    parameters: dict[str, str] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name not in declared:
            raise Refused(f"There is no query parameter {name[:100]!r}.", RpcStatus.INVALID_ARGUMENT)
        if parameters.setdefault(name, value) != value:
            raise Refused(f"The query parameter {name!r} has several values.", RpcStatus.INVALID_ARGUMENT)
    return parameters
