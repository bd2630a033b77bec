"""Adds a probe's result to the response about a setting. That is replicated by now, so a slow server risks nothing."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.protocol.earlier_releases import read_method
from flowplane_engine.view.outbound.probes import run_probe
from flowplane_engine.view.routes import VIEW_TABLE

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import ClientRequest, Response
    from flowplane_engine.view.app import View


async def add_probe(view: View, call: ClientRequest, response: Response, seconds: float) -> Response:
    """Return the response within these seconds. A paused setting connects to nothing."""
    if call.rest_route or response.status != HTTPStatus.OK:
        return response
    found = VIEW_TABLE.find(read_method(call.method), call.path)
    assert found is not None
    probe = found.route.probe
    if probe is None or (setting := msgspec.json.decode(response.body))["is_paused"]:
        return response
    result = await run_probe(probe(view, setting["id"]), seconds)
    return msgspec.structs.replace(response, body=msgspec.json.encode(setting | {"probe": result}))
