"""The diagram of a deployed version."""

from __future__ import annotations

from typing import Annotated, NotRequired, TypedDict

from flowplane_engine.previews.drawing import Diagram, draw
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.view.queries.request import ViewRequest, not_found

route = Router[ViewRequest]()


class DiagramQuery(Input, kw_only=True):
    """Which part of the model is wanted."""

    subprocess: Annotated[str, about("The id of a subprocess, to see what it contains.", since="1.9.0")] = ""


class _StoredModel(TypedDict):
    xml: bytes
    process_id: str
    subprocess: NotRequired[str]


def _read_model(request: ViewRequest, query: DiagramQuery) -> _StoredModel:
    found = request.database.execute("SELECT xml, process_id FROM definitions WHERE key = ?", (request.key,)).fetchone()
    if found is None:
        raise not_found(f"The history has no definition {request.key}.")
    return {"xml": found[0], "process_id": found[1], "subprocess": query.subprocess}


def _draw_first(_request: ViewRequest, models: list[_StoredModel]) -> Diagram:
    return draw(models[0]["xml"], models[0]["process_id"], models[0].get("subprocess", ""))


# Not every cell has a version that was just deployed, or one that is deleted.
@route("GET", "definitions/{definition_key}/diagram", part=_read_model, part_type=_StoredModel, merge=_draw_first)
def get_diagram(request: ViewRequest, query: DiagramQuery) -> Diagram:
    """Read a version's diagram."""
    return _draw_first(request, [_read_model(request, query)])
