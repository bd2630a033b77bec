"""Sends the view's commands to its node, and reads the replies."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.messages import Command, Response


class Reply(NamedTuple):
    """An HTTP status, with a body that has the command's result or describes its problem."""

    status: int
    body: bytes

    @property
    def is_success(self) -> bool:
        """Whether the engine has carried out the command."""
        return self.status < HTTPStatus.MULTIPLE_CHOICES

    @property
    def is_outcome_unknown(self) -> bool:
        """Whether the command has failed in a way that leaves open if it has taken effect."""
        return self.status >= HTTPStatus.INTERNAL_SERVER_ERROR

    @property
    def title(self) -> str:
        """The code of the problem, such as `NOT_FOUND`."""
        return str(msgspec.json.decode(self.body)["title"])

    @property
    def detail(self) -> str:
        """The engine's sentence about the problem."""
        return str(msgspec.json.decode(self.body)["detail"])


class NodeClient:
    """Other requests use the view's SQLite file while a method waits for the node."""

    def __init__(
        self, send: Callable[[Command], Awaitable[Response]], catch_up: Callable[[], Awaitable[None]] | None = None
    ) -> None:
        self._send = send
        self._catch_up = catch_up

    async def send(self, command: Command) -> Reply:
        """Return the reply, also if the command has failed."""
        response = await self._send(command)
        return Reply(response.status, response.body)

    async def fetch(self, command: Command) -> bytes:
        """Return the body of the reply. Raises `Refused` with the engine's own sentence."""
        reply = await self.send(command)
        if reply.is_success:
            return reply.body
        status = HTTPStatus(reply.status)
        if reply.title == "RESOURCE_EXHAUSTED":
            # A 503 would leave open whether anything has changed.
            status = HTTPStatus.CONFLICT
        raise Refused(reply.detail, status, reply.title)

    async def call(self, command: Command) -> Any:
        """Return the JSON of the reply, or None if it has no body. Raises `Refused`, as `fetch` does."""
        body = await self.fetch(command)
        return msgspec.json.decode(body) if body else None

    async def catch_up(self) -> None:
        """Return when the history has every command that was acknowledged before."""
        if self._catch_up is not None:
            await self._catch_up()
