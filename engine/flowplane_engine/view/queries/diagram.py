"""The diagram of a deployed version."""

from __future__ import annotations

from flowplane_engine.previews.drawing import Diagram, draw
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.view.queries.request import ViewRequest, not_found

route = Router[ViewRequest](spread=Spread.REFUSED)


@route("GET", "definitions/{definition_key}/diagram")
def get_diagram(request: ViewRequest) -> Diagram:
    """Read a version's diagram."""
    found = request.database.execute("SELECT xml, process_id FROM definitions WHERE key = ?", (request.key,)).fetchone()
    if found is None:
        raise not_found(f"The history has no definition {request.key}.")
    return draw(*found)
