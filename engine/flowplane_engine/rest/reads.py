"""The searches and gets that the view answers (`queries.searches`)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.rest.bodies import EMPTY, Body
from flowplane_engine.rest.request import RestRequest

if TYPE_CHECKING:
    from flowplane_engine.rest.request import RestRoutes
    from flowplane_engine.rpc.http import HttpResponse


class _FilterBody(Body):
    filter: msgspec.Raw = EMPTY


class _SearchBody(_FilterBody):
    sort: msgspec.Raw = EMPTY
    page: msgspec.Raw = EMPTY


async def search_view(request: RestRequest) -> HttpResponse:
    """Pass a search on to the view, unless its body has an unknown member."""
    request.read(_SearchBody)
    return await request.ask_view()


ROUTES: Final[RestRoutes] = {
    "POST /process-instances/search": search_view,
    "GET /process-instances/{key}": RestRequest.ask_view,
    "POST /element-instances/search": search_view,
    "GET /element-instances/{key}": RestRequest.ask_view,
    "POST /variables/search": search_view,
}
