"""Passes batch operations and deletions on to the view, where `view.actions` carries them out."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.rest.bodies import Body
from flowplane_engine.node.rest.reads import search_view
from flowplane_engine.node.rest.request import RestRequest

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRoutes
    from flowplane_engine.node.server.http import HttpResponse


class _BatchBody(Body):
    filter: msgspec.Raw


class _MigrationBody(_BatchBody):
    migration_plan: msgspec.Raw


class _ModificationBody(_BatchBody):
    move_instructions: msgspec.Raw


async def _change(kind: type[Body], request: RestRequest) -> HttpResponse:
    # Clients send this for a body that is optional.
    if request.content.strip() != b"null":
        request.read(kind)
    return await request.ask_view(changes=True)


ROUTES: Final[RestRoutes] = {
    "POST /process-instances/cancellation": partial(_change, _BatchBody),
    "POST /process-instances/migration": partial(_change, _MigrationBody),
    "POST /process-instances/modification": partial(_change, _ModificationBody),
    "POST /process-instances/incident-resolution": partial(_change, _BatchBody),
    "POST /process-instances/deletion": partial(_change, _BatchBody),
    "POST /decision-instances/deletion": partial(_change, _BatchBody),
    "POST /process-instances/{key}/incident-resolution": partial(_change, Body),
    "POST /process-instances/{key}/deletion": partial(_change, Body),
    "POST /decision-instances/{key}/deletion": partial(_change, Body),
    "POST /batch-operations/search": search_view,
    "GET /batch-operations/{name}": RestRequest.ask_view,
    "POST /batch-operation-items/search": search_view,
    "POST /batch-operations/{name}/cancellation": partial(_change, Body),
    "POST /batch-operations/{name}/suspension": partial(_change, Body),
    "POST /batch-operations/{name}/resumption": partial(_change, Body),
}
