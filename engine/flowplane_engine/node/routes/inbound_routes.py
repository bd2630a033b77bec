"""Passes the requests below /inbound/ on to the view. They have no token, so they get a small share of the node."""

from __future__ import annotations

import asyncio
import re
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.server.http import FileResponder, HttpResponse, describe_refusal
from flowplane_engine.node.server.http_head import INBOUND_PREFIX
from flowplane_engine.node.server.limits import ByteBudget
from flowplane_engine.protocol.messages import InboundRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_engine.support.tasks import BackgroundTasks
from flowplane_shared.client_limits import ClientLimit

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.server.http import HttpService, Responder
    from flowplane_engine.node.server.http_head import HttpHead
    from flowplane_engine.protocol.connectors import InboundResponse

MAX_BODY_BYTES: Final = 1024 * 1024
MAX_PLACES: Final = 128
# A large request takes several places, which keeps the view's channel open for others.
_PLACE_BYTES: Final = 20 * 1024
# Short and long bodies each have a budget of this size.
# Slow uploads therefore keep out neither short requests nor clients with a token.
BUFFERED_BYTES: Final = 8 * MAX_BODY_BYTES
_SHORT_BODY: Final = re.compile("[0-9]{1,4}")
# A model may respond with a page, and its host may share a domain with the console.
_SANDBOX: Final = {"content-security-policy": "sandbox allow-forms allow-scripts"}
_HEADERS: Final = {"cache-control": "no-store", "x-content-type-options": "nosniff"}
_BUSY: Final = "Too many requests to webhooks are in progress. Nothing was done. Try again soon."


class InboundRoutes:
    """Serves the webhooks beside another service."""

    def __init__(self, ask: Callable[[InboundRequest], Awaitable[InboundResponse]], otherwise: HttpService) -> None:
        self._ask = ask
        self._otherwise = otherwise
        self._asking = BackgroundTasks()
        self._places = 0
        self._short_bodies = ByteBudget(BUFFERED_BYTES)
        self._long_bodies = ByteBudget(BUFFERED_BYTES)

    def route(self, head: HttpHead) -> Responder:
        """Accept a request by its head, or raise `Refused`."""
        if not head.target.startswith(INBOUND_PREFIX):
            return self._otherwise(head)
        respond = partial(self._respond, head)
        length = dict(head.all_headers).get("content-length", "")
        if _SHORT_BODY.fullmatch(length):
            return FileResponder(respond, int(length), self._short_bodies)
        return FileResponder(respond, MAX_BODY_BYTES, self._long_bodies)

    async def _respond(self, head: HttpHead, body: bytes) -> HttpResponse:
        if self._places + (places := 1 + len(body) // _PLACE_BYTES) > MAX_PLACES:
            REFUSED_CLIENTS.note(ClientLimit.QUEUES)
            return describe_refusal(
                Refused(_BUSY, HTTPStatus.TOO_MANY_REQUESTS, headers=(("retry-after", "1"),)), head.target
            )
        self._places += places
        # The view continues its work when a caller leaves, so its places stay taken.
        request = InboundRequest(head.method, head.target, dict(head.all_headers), body)
        response = await asyncio.shield(self._asking.start(self._pass_on(request, places)))
        status = HTTPStatus(response.status)
        headers = _HEADERS | response.headers | _SANDBOX
        headers.pop("set-cookie", None)
        if response.detail:
            return describe_refusal(
                Refused(response.detail, status, status.phrase, headers=tuple(headers.items())), head.target
            )
        content_type = headers.pop("content-type", "application/json")
        return HttpResponse(status, response.body, content_type, tuple(headers.items()))

    async def _pass_on(self, request: InboundRequest, places: int) -> InboundResponse:
        try:
            return await self._ask(request)
        finally:
            self._places -= places
