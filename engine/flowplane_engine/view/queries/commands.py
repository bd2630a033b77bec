"""The commands that a route of the view sends to its node."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import msgspec

from flowplane_engine.protocol.messages import Command
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.messages import Response
    from flowplane_engine.protocol.types import Json


class NodeCommands:
    """Each method raises `Refused` with the engine's own sentence. Other requests use the file during the wait."""

    def __init__(
        self, send: Callable[[Command], Awaitable[Response]], catch_up: Callable[[], Awaitable[None]] | None = None
    ) -> None:
        self._send = send
        self._catch_up = catch_up

    async def call(self, path: str, body: Json | None = None, method: str = "POST", idempotency_key: str = "") -> Any:
        """Return the JSON result of a request below /v2/, or None if it has none."""
        content = b"" if body is None else msgspec.json.encode(body)
        result = await self.fetch(Command(method, f"/v2/{path}", content, idempotency_key=idempotency_key))
        return msgspec.json.decode(result) if result else None

    async def fetch(self, command: Command) -> bytes:
        """Return the body of any request's response."""
        response = await self._send(command)
        if response.status < HTTPStatus.BAD_REQUEST:
            return response.body
        problem = msgspec.json.decode(response.body)
        # A 503 would leave open whether anything has changed.
        status = HTTPStatus.CONFLICT if problem["title"] == "RESOURCE_EXHAUSTED" else HTTPStatus(response.status)
        raise Refused(problem["detail"], status, problem["title"])

    async def catch_up(self) -> None:
        """Return when the history has every command that was acknowledged before."""
        if self._catch_up is not None:
            await self._catch_up()
