"""Passes the requests below /v2 that the view serves on to it, once the members of their bodies are checked."""

from __future__ import annotations

from functools import cache, partial
from typing import TYPE_CHECKING, Any, cast

import msgspec

from flowplane_engine.node.rest.bodies import EMPTY, Body
from flowplane_engine.protocol.routes.declaration import SEARCH, Forwarding, Route
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.exported import read_view_routes

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.node.server.http import HttpResponse


def list_forwarded_routes() -> list[Route[RestRequest]]:
    """Return the view's routes below /v2, each with a handler that asks the view."""
    return [
        Route(**msgspec.structs.asdict(declared), handler=partial(_forward, declared.forwarding))
        for declared in read_view_routes()
        if declared.dialect is Dialect.REST
    ]


async def search_view(request: RestRequest) -> HttpResponse:
    """Pass a search on to the view, unless its body has an unknown member."""
    return await _forward(SEARCH, request)


async def _forward(forwarding: Forwarding | None, request: RestRequest) -> HttpResponse:
    if forwarding is None:
        return await request.ask_view()
    # Clients send `null` for a body that is optional.
    is_omitted = forwarding.is_change and request.content.strip() == b"null"
    if not is_omitted:
        request.read(_define_body(forwarding))
    return await request.ask_view(changes=forwarding.is_change)


@cache
def _define_body(forwarding: Forwarding) -> type[Body]:
    fields: list[Any] = [(name, msgspec.Raw) for name in forwarding.required]
    fields += [(name, msgspec.Raw, EMPTY) for name in forwarding.optional]
    return cast("type[Body]", msgspec.defstruct("ForwardedBody", fields, bases=(Body,)))
