"""Acknowledges the change of a shared setting only when all cells have it."""

from __future__ import annotations

import time
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.earlier_releases import read_method
from flowplane_engine.protocol.messages import ClientRequest, Response
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.exports.schemas import ExportProgress
from flowplane_engine.view.routes import VIEW_TABLE

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.view.app import View

# The wait for a silent cell ends this long before the request's deadline.
_RETURN_SECONDS: Final = 0.5
_NOT_BEGUN: Final = "This change needs all cells, but cell {} does not answer. Nothing was changed. Try again later."
_NOT_EVERYWHERE: Final = (
    "The change is stored, but cell {} has not confirmed it, and may still follow the earlier setting. "
    "The cell gets the change as soon as it answers."
)


async def change_in_all_cells(
    view: View, call: ClientRequest, respond: Callable[[View, ClientRequest], Awaitable[Response]]
) -> Response:
    """Return what `respond` answers, or a 503 if its change has not reached a cell that needs it."""
    if call.rest_route or view.settings.cells == 1:
        return await respond(view, call)
    found = VIEW_TABLE.find(read_method(call.method), call.path)
    if found is None or not found.route.changes_all_cells:
        return await respond(view, call)
    if found.route.reveals_secret:
        try:
            found.route.check_scopes(call.scopes)
        except Refused as refusal:
            return Response.of_refusal(refusal)
        if missing := await view.sharing.deliver(_find_seconds_left(call) / 2):
            return _describe_missing(_NOT_BEGUN, missing)
    response = await respond(view, call)
    if response.status != HTTPStatus.OK:
        return response
    if missing := await view.sharing.deliver(_find_seconds_left(call)):
        return _describe_missing(_NOT_EVERYWHERE, missing)
    return await _add_export_progress(view, call, response)


def _find_seconds_left(call: ClientRequest) -> float:
    return call.deadline - time.monotonic() - _RETURN_SECONDS


def _describe_missing(sentence: str, cells: list[int]) -> Response:
    return Response(HTTPStatus.SERVICE_UNAVAILABLE, detail=sentence.format(cells[0]), title="UNAVAILABLE")


async def _add_export_progress(view: View, call: ClientRequest, response: Response) -> Response:
    """A changed export's response has only the first cell's progress so far."""
    result = msgspec.json.decode(response.body)
    if result.get("id") not in view.exports.exporters:
        return response
    reading = ClientRequest("GET", f"exports/{result['id']}", b"", None, deadline=call.deadline)
    merged = await respond_later(view, reading)
    if merged.status == HTTPStatus.OK:
        whole = msgspec.json.decode(merged.body)
        result |= {name: whole[name] for name in (*ExportProgress.__annotations__, "view")}
    return msgspec.structs.replace(response, body=msgspec.json.encode(result))
