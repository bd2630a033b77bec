"""The parts of a diagram, and what the model says about each apart from its position."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeAlias

import msgspec

from flowplane_engine.languages.bpmn import document

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

Point: TypeAlias = tuple[int, int]

SCOPES: Final = ("subProcess", "adHocSubProcess", "transaction")
_MAX_NAME_LENGTH: Final = 200


class Box(msgspec.Struct):
    """A rectangle, from its top left corner."""

    x: int
    y: int
    width: int
    height: int

    @property
    def right(self) -> int:
        """The x of its right side."""
        return self.x + self.width

    @property
    def bottom(self) -> int:
        """The y of its lower side."""
        return self.y + self.height

    @property
    def center(self) -> Point:
        """Its middle."""
        return self.x + self.width // 2, self.y + self.height // 2


class Shape(msgspec.Struct):
    """An element, a pool or an annotation. `hidden_ids` are the elements inside a collapsed subprocess."""

    id: str
    kind: str
    name: str
    box: Box
    label: Box | None = None
    symbol: str = ""
    markers: list[str] = []
    is_interrupting: bool = True
    is_expanded: bool = False
    is_horizontal: bool = True
    hidden_ids: list[str] = []


class Edge(msgspec.Struct):
    """A sequence flow, a message flow or an association."""

    id: str
    kind: str
    name: str
    points: list[Point]
    label: Box | None = None
    is_default: bool = False


class Diagram(msgspec.Struct):
    """Shapes come before those that lie on top of them."""

    shapes: list[Shape] = []
    edges: list[Edge] = []


def list_nodes(scope: XmlElement) -> list[XmlElement]:
    """Return the activities, events and gateways directly within a process or a subprocess."""
    kinds = ("task", "callActivity", *SCOPES)
    return [
        xml
        for xml in scope.iterchildren(f"{document.BPMN}*")
        if (kind := document.kind(xml)) in kinds or kind.endswith(("Task", "Event", "Gateway"))
    ]


def make_shape(xml: XmlElement, box: Box, *, is_expanded: bool = False) -> Shape:
    """Return an element's shape."""
    kind = document.kind(xml)
    shape = Shape(document.attribute(xml, "id"), kind, _read_name(xml), box, markers=_list_markers(xml))
    events = [name for child in xml.iterchildren("*") if (name := document.kind(child)).endswith("EventDefinition")]
    shape.symbol = "multiple" if len(events) > 1 else "".join(events).removesuffix("EventDefinition")
    shape.is_interrupting = document.flag(xml, "cancelActivity", True) and document.flag(xml, "isInterrupting", True)
    shape.is_expanded = is_expanded
    if kind in SCOPES and not is_expanded:
        scopes = (xml, *document.descendants(xml, *SCOPES))
        shape.hidden_ids = [document.attribute(node, "id") for scope in scopes for node in list_nodes(scope)]
    return shape


def make_edge(xml: XmlElement, source: XmlElement | None, points: list[Point]) -> Edge:
    """Return a flow's edge."""
    flow_id = document.attribute(xml, "id")
    is_default = source is not None and document.reference(source, "default") == flow_id
    return Edge(flow_id, document.kind(xml), _read_name(xml), points, is_default=is_default)


def _read_name(xml: XmlElement) -> str:
    name = document.text(xml) if document.kind(xml) == "textAnnotation" else document.attribute(xml, "name")
    return " ".join(name.split())[:_MAX_NAME_LENGTH]


def _list_markers(xml: XmlElement) -> list[str]:
    items = document.child(xml, "multiInstanceLoopCharacteristics")
    markers = {
        "parallel": items is not None and not document.flag(items, "isSequential"),
        "sequential": items is not None and document.flag(items, "isSequential"),
        "loop": document.child(xml, "standardLoopCharacteristics") is not None,
        "compensation": document.flag(xml, "isForCompensation"),
        "event": document.flag(xml, "triggeredByEvent"),
    }
    return [name for name, is_set in markers.items() if is_set]
