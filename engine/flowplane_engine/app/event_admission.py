"""Limits the outside events that wait for the view, so that a flood gets a quick answer and reads still pass."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.contract.protocol import Response

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.contract.protocol import ClientRequest

MAX_WAITING_REQUESTS: Final = 256
# The view needs about a second for this much.
MAX_WAITING_BYTES: Final = 4 * 1024 * 1024
_TOO_MANY: Final = Response(
    HTTPStatus.TOO_MANY_REQUESTS,
    detail="Events arrive faster than the cluster stores them. Nothing was stored. Send these again in a second.",
    title="RESOURCE_EXHAUSTED",
)


class EventAdmission:
    """Counts the requests with events that the view has not answered yet."""

    def __init__(self, call_view: Callable[[ClientRequest], Awaitable[Response]]) -> None:
        self._call_view = call_view
        self._requests = 0
        self._bytes = 0

    async def request(self, call: ClientRequest) -> Response:
        """Return the view's answer, or at once a refusal."""
        size = len(call.body)
        if self._requests >= MAX_WAITING_REQUESTS or self._bytes + size > MAX_WAITING_BYTES:
            return _TOO_MANY
        self._requests += 1
        self._bytes += size
        try:
            return await self._call_view(call)
        finally:
            self._requests -= 1
            self._bytes -= size
