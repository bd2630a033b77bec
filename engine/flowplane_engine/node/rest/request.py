"""What the handler of a route works with."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, TypeAlias
from urllib.parse import quote, urlencode

from flowplane_engine.node.rest.bodies import Body, read_body
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.messages import NO_VIEW, REST_TARGET, ClientRequest, Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Process, Router, Since
from flowplane_engine.protocol.routes.dialects import Dialect

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.calls.cluster import Topology
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.support.replies import Reply

AskView: TypeAlias = Callable[[ClientRequest], Awaitable[Response]]


# It is not frozen, because a frozen one takes four times as long to create.
@dataclass(slots=True)
class RestRequest:
    """A request, and the node that answers it.

    Attributes:
        keys, names: the path's `{key}` and `{name}` segments.
        parameters: those of the query, which the route has declared.
        scopes: the token's, which have admitted it to the route. None allows everything.
        list_audiences: returns those that the node accepts, the current one first.
        count_tasks: returns about how many user tasks are open in the cluster.
    """

    route: str
    keys: tuple[int, ...]
    names: tuple[str, ...]
    parameters: dict[str, str]
    head: HttpHead
    content: bytes
    commands: Commands
    topology: Topology
    view: AskView | None
    is_test: bool = False
    scopes: frozenset[str] | None = None
    list_audiences: Callable[[], tuple[str, ...]] = lambda: ("",)
    count_tasks: Callable[[], int] = lambda: 0

    @property
    def key(self) -> int:
        """The first key in the path."""
        return self.keys[0]

    @property
    def content_type(self) -> str:
        """The body's media type."""
        return self.head.content_type

    def read[Kind: Body](self, kind: type[Kind]) -> Kind:
        """Return the JSON body. Raises `Refused`."""
        return read_body(self.content, kind)

    def call[Message, Result](self, command: Command[Message, Result], message: Message) -> Reply[Result]:
        """Begin a command, and return its reply."""
        return self.commands.run(command, message)

    def call_for_no_content[Message](self, command: Command[Message, Any], message: Message) -> Reply[None]:
        """Begin a command whose success is all that the client learns."""
        return self.commands.run(command, message).convert(drop_result)

    async def ask_view(self, *, changes: bool = False) -> HttpResponse:
        """Return what this route's handler in the view says, once the view has all acknowledged commands.

        A request that `changes` something is never repeated, and is replicated before its response.
        Raises `Refused`.
        """
        if self.view is None:
            raise Refused(NO_VIEW, HTTPStatus.NOT_IMPLEMENTED)
        name = quote(str((*self.keys, *self.names, "")[0]), safe="")
        target = f"{REST_TARGET}{name}?{urlencode(self.parameters)}"
        response = await self.view(
            ClientRequest("POST" if changes else "GET", target, self.content, None, rest_route=self.route)
        )
        return await read_view_response(response)


def drop_result(_result: object) -> None:
    """Return nothing, which a route sends as no content."""


async def read_view_response(response: Response) -> HttpResponse:
    """Return what a handler in the view has said. Raises `Refused`."""
    if response.detail:
        raise Refused(response.detail, HTTPStatus(response.status), title=response.title)
    if response.is_packed:
        body = await asyncio.to_thread(zlib.decompress, response.body)
    else:
        body = response.body
    return HttpResponse(HTTPStatus(response.status), body)


# A handler gives what `describe_outcome` takes, or raises `Refused`.
# One that only runs a command returns that command's reply, so that it needs no task.
RestHandler: TypeAlias = Callable[[RestRequest], Awaitable[Any]]


def make_router(since: Since, **options: Any) -> Router[RestRequest]:
    """Return a router for routes below /v2 that the node serves."""
    return Router(since, dialect=Dialect.REST, process=Process.NODE, **options)
