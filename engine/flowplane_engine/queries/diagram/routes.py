"""A process definition as shapes and edges."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from flowplane_engine.bpmn import document
from flowplane_engine.contract.requests import Refused
from flowplane_engine.contract.routes import Router
from flowplane_engine.queries import schemas
from flowplane_engine.queries.diagram.automatic import lay_out
from flowplane_engine.queries.diagram.drawn import read_layout
from flowplane_engine.queries.diagram.shapes import SCOPES, list_nodes
from flowplane_engine.queries.request import ViewRequest, not_found

if TYPE_CHECKING:
    pass

MAX_PARTS: Final = 2000

route = Router[ViewRequest]()


def draw(xml: bytes, process_id: str) -> schemas.Diagram:
    """Return a process's diagram. Raises `Refused` if it is too large."""
    root = document.parse_xml(xml)
    process = next(it for it in document.children(root, "process") if document.attribute(it, "id") == process_id)
    scopes = (process, *document.descendants(process, *SCOPES))
    flows = document.descendants(process, "sequenceFlow", "association")
    _check_size(sum(len(list_nodes(scope)) for scope in scopes) + len(list(flows)))
    drawn = read_layout(root, process)
    diagram = drawn or lay_out(process)
    _check_size(len(diagram.shapes) + len(diagram.edges))
    return {"shapes": diagram.shapes, "edges": diagram.edges, "is_automatic": drawn is None}


def _check_size(count: int) -> None:
    if count > MAX_PARTS:
        detail = f"The model has {count:,} elements and flows, and a diagram shows at most {MAX_PARTS:,}."
        raise Refused(detail, HTTPStatus.UNPROCESSABLE_ENTITY, "TOO_LARGE")


@route("GET", "definitions/{definition_key}/diagram")
def get_diagram(request: ViewRequest) -> schemas.Diagram:
    """Read a version's diagram."""
    found = request.database.execute("SELECT xml, process_id FROM definitions WHERE key = ?", (request.key,)).fetchone()
    if found is None:
        raise not_found(f"The history has no definition {request.key}.")
    return draw(*found)
