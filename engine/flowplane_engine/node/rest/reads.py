"""The searches and gets that the view answers (`view.queries.searches`)."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.gateway.own_protocol import Found, VariableLookup
from flowplane_engine.node.rest.bodies import EMPTY, Body
from flowplane_engine.node.rest.request import RestRequest
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRoutes
    from flowplane_engine.node.server.http import HttpResponse


class _FilterBody(Body):
    filter: msgspec.Raw = EMPTY


class _SearchBody(_FilterBody):
    sort: msgspec.Raw = EMPTY
    page: msgspec.Raw = EMPTY


async def search_view(request: RestRequest) -> HttpResponse:
    """Pass a search on to the view, unless its body has an unknown member."""
    request.read(_SearchBody)
    return await request.ask_view()


async def _count(request: RestRequest) -> HttpResponse:
    request.read(_FilterBody)
    return await request.ask_view()


async def _get_variable(request: RestRequest) -> dict[str, Any]:
    """Return the whole value. Where the view has only its start, the engine has it as long as its scope is active."""
    variable: dict[str, Any] = msgspec.json.decode((await request.ask_view()).body)
    if variable.pop("isTruncated"):
        found: Found = await request.call("GetVariable", VariableLookup(int(variable["scopeKey"]), variable["name"]))
        if not found.content:
            detail = "The history keeps only the start of this large value. A search for the variable shows that."
            raise Refused(detail, HTTPStatus.GONE, title="DATA_LOSS")
        variable["value"] = msgspec.json.format(found.content, indent=-1).decode()
    return variable


ROUTES: Final[RestRoutes] = {
    "POST /process-instances/search": search_view,
    "GET /process-instances/{key}": RestRequest.ask_view,
    "POST /element-instances/search": search_view,
    "POST /element-instances/wait-states/search": search_view,
    "GET /element-instances/{key}": RestRequest.ask_view,
    "GET /process-instances/{key}/sequence-flows": RestRequest.ask_view,
    "GET /process-instances/{key}/call-hierarchy": RestRequest.ask_view,
    "GET /process-instances/{key}/statistics/element-instances": RestRequest.ask_view,
    "POST /process-instances/{key}/incidents/search": search_view,
    "POST /element-instances/{key}/incidents/search": search_view,
    "POST /incidents/search": search_view,
    "GET /incidents/{key}": RestRequest.ask_view,
    "POST /process-definitions/search": search_view,
    "GET /process-definitions/{key}": RestRequest.ask_view,
    "POST /process-definitions/{key}/statistics/element-instances": _count,
    "POST /jobs/search": search_view,
    "POST /message-subscriptions/search": search_view,
    "POST /correlated-message-subscriptions/search": search_view,
    "GET /variables/{key}": _get_variable,
    "POST /variables/search": search_view,
}
