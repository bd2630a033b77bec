"""Reads the layout that a modeller has stored in the file."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.diagram.shapes import SCOPES, Box, Diagram, list_nodes, make_edge, make_shape

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.diagram.shapes import Point, Shape

_DI: Final = "{http://www.omg.org/spec/BPMN/20100524/DI}"
_MAX_COORDINATE: Final = 100_000
_MAX_POINTS: Final = 50


def read_layout(root: XmlElement, process: XmlElement) -> Diagram | None:
    """Return the first drawing that has all elements and flows of a process, or a subprocess's own, or None."""
    by_id = {document.attribute(xml, "id"): xml for xml in root.iter(f"{document.BPMN}*") if xml.get("id")}
    nodes = {document.attribute(xml, "id") for xml in list_nodes(process)}
    for plane in root.iter(f"{_DI}BPMNPlane"):
        if document.kind(process) in SCOPES and document.reference(plane, "bpmnElement") != process.get("id"):
            continue
        if nodes <= {document.reference(drawn, "bpmnElement") for drawn in plane.iterchildren(f"{_DI}BPMNShape")}:
            return _read_plane(plane, process, by_id)
    return None


def _read_plane(plane: XmlElement, process: XmlElement, by_id: dict[str, XmlElement]) -> Diagram | None:
    drawings = {document.reference(drawn, "bpmnElement"): drawn for drawn in plane.iterchildren(f"{_DI}*")}
    drawings = {element_id: drawn for element_id, drawn in drawings.items() if element_id in by_id}
    expanded = {
        element_id
        for element_id, drawn in drawings.items()
        if document.kind(xml := by_id[element_id]) in SCOPES
        and document.flag(drawn, "isExpanded", any(document.attribute(it, "id") in drawings for it in list_nodes(xml)))
    }
    expanded |= {document.attribute(it, "id") for it in (process, *process.iterancestors())}

    def is_visible(xml: XmlElement) -> bool:
        scopes = xml.iterancestors(*(document.BPMN + kind for kind in SCOPES))
        return all(document.attribute(scope, "id") in expanded for scope in scopes)

    diagram = Diagram()
    for element_id, drawn in drawings.items():
        if not is_visible(xml := by_id[element_id]):
            continue
        label = _read_box(drawn.find(f"{_DI}BPMNLabel"))
        if box := _read_box(drawn):
            shape = make_shape(xml, box, is_expanded=element_id in expanded)
            shape.label, shape.is_horizontal = label, document.flag(drawn, "isHorizontal", box.width >= box.height)
            diagram.shapes.append(shape)
        elif points := _read_points(drawn):
            edge = make_edge(xml, by_id.get(document.reference(xml, "sourceRef")), points)
            edge.label = label
            diagram.edges.append(edge)
    diagram.shapes.sort(key=_rank)
    found = {shape.id for shape in diagram.shapes} | {edge.id for edge in diagram.edges}
    scopes = (process, *document.descendants(process, *SCOPES))
    needed = (xml for scope in scopes for xml in (*list_nodes(scope), *document.children(scope, "sequenceFlow")))
    return diagram if all(document.attribute(xml, "id") in found for xml in needed if is_visible(xml)) else None


def _rank(shape: Shape) -> tuple[int, int]:
    """Large areas come first, then the steps from left to right, and boundary events last."""
    if shape.is_expanded or shape.kind in ("participant", "lane", "group"):
        return 0, -shape.box.width * shape.box.height
    return 2 if shape.kind == "boundaryEvent" else 1, shape.box.x


def _read_box(parent: XmlElement | None) -> Box | None:
    bounds = None if parent is None else parent.find("{*}Bounds")
    numbers = [] if bounds is None else _read_numbers(bounds, "x", "y", "width", "height")
    return Box(*numbers) if numbers and min(numbers[2:]) > 0 else None


def _read_points(drawn: XmlElement) -> list[Point]:
    points = [_read_numbers(point, "x", "y") for point in drawn.iterchildren("{*}waypoint")]
    return [(x, y) for x, y in points] if 2 <= len(points) <= _MAX_POINTS and all(points) else []


def _read_numbers(xml: XmlElement, *names: str) -> list[int]:
    """Return these attributes, or nothing if one of them is no usable number."""
    try:
        numbers = [round(float(document.attribute(xml, name))) for name in names]
    except ValueError, OverflowError:
        return []
    return numbers if max(map(abs, numbers)) <= _MAX_COORDINATE else []
