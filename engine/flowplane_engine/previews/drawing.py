"""A process definition as shapes and edges."""

from __future__ import annotations

from http import HTTPStatus
from typing import Annotated, Final, TypedDict

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.diagram.automatic import lay_out
from flowplane_engine.languages.diagram.drawn import read_layout
from flowplane_engine.languages.diagram.shapes import SCOPES, list_nodes
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.types import Opaque, about

MAX_PARTS: Final = 2000


class Diagram(TypedDict):
    """A version of a process as shapes and edges."""

    is_automatic: Annotated[bool, about("True if the model lacks coordinates, so that the engine has made the layout.")]
    shapes: Annotated[list[Opaque], about("The elements with their places, in drawing order from the bottom layer up.")]
    edges: Annotated[list[Opaque], about("The lines between the shapes, such as sequence flows.")]


def draw(xml: bytes, process_id: str, subprocess_id: str = "") -> Diagram:
    """Return the diagram of a process, or of what one of its subprocesses contains. Raises `Refused`."""
    root = document.parse_xml(xml)
    process = next(it for it in document.children(root, "process") if document.attribute(it, "id") == process_id)
    if subprocess_id:
        found = [it for it in document.descendants(process, *SCOPES) if document.attribute(it, "id") == subprocess_id]
        if not found or not list_nodes(found[0]):
            raise Refused("This version has no such subprocess with steps.", HTTPStatus.NOT_FOUND, "NOT_FOUND")
        process = found[0]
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
