"""Lays out a model that has no usable coordinates: on a grid, from left to right, with each branch in its own row."""

from __future__ import annotations

from itertools import accumulate, count
from typing import TYPE_CHECKING, Final, TypeAlias

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.diagram.shapes import Box, Diagram, list_nodes, make_edge, make_shape

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.diagram.shapes import Point

# A column and a row.
_Cell: TypeAlias = tuple[int, int]

_EVENT: Final = 36
_GATEWAY: Final = 50
_ACTIVITY: Final = (110, 80)
_BOUNDARY_PITCH: Final = 44
_GAP: Final = 70
_PADDING: Final = 50


def lay_out(scope: XmlElement) -> Diagram:
    """Return the diagram of a process or a subprocess. Subprocesses are expanded."""
    nodes = {document.attribute(xml, "id"): xml for xml in list_nodes(scope)}
    hosts = {name: host for name, xml in nodes.items() if (host := document.reference(xml, "attachedToRef")) in nodes}
    hosts = {name: host for name, host in hosts.items() if host not in hosts}
    flows = [
        (xml, source, target)
        for xml in document.children(scope, "sequenceFlow", "association")
        if (source := document.reference(xml, "sourceRef")) in nodes
        and (target := document.reference(xml, "targetRef")) in nodes
    ]
    links = [(hosts.get(source, source), hosts.get(target, target), source in hosts) for _, source, target in flows]
    cells = _assign_cells([name for name in nodes if name not in hosts], links)
    inner = {name: lay_out(nodes[name]) for name in cells if list_nodes(nodes[name])}
    attached = {name: [event for event, host in hosts.items() if host == name] for name in cells}
    grid = _Grid(cells, {name: _measure(nodes[name], inner.get(name), len(attached[name])) for name in cells})

    diagram, boxes = Diagram(), dict(grid.boxes)
    for name, box in grid.boxes.items():
        diagram.shapes.append(make_shape(nodes[name], box, is_expanded=name in inner))
        if name in inner:
            _embed(inner[name], box, diagram)
        for number, event in enumerate(attached[name], 1):
            boxes[event] = Box(box.right - number * _BOUNDARY_PITCH, box.bottom - _EVENT // 2, _EVENT, _EVENT)
            diagram.shapes.append(make_shape(nodes[event], boxes[event]))
    for (xml, source, target), (start, end, is_attached) in zip(flows, links, strict=True):
        points = grid.route(boxes[source], cells[start], boxes[target], cells[end], is_attached=is_attached)
        diagram.edges.append(make_edge(xml, nodes[source], points))
    for shape in diagram.shapes:
        # Without a drawing, a model often has no names either.
        shape.name = shape.name or ("" if shape.kind.endswith(("Event", "Gateway")) else shape.id)
    return diagram


def _assign_cells(names: list[str], links: list[tuple[str, str, bool]]) -> dict[str, _Cell]:
    """Place each node to the right of all that lead to it, except by a loop."""
    successors: dict[str, list[str]] = {name: [] for name in names}
    predecessors: dict[str, list[tuple[str, bool]]] = {name: [] for name in names}
    for source, target, is_attached in sorted(links, key=lambda link: link[2]):
        successors[source].append(target)
        predecessors[target].append((source, is_attached))
    cells: dict[str, _Cell] = {}
    taken: set[_Cell] = set()
    for name in _sort(sorted(names, key=lambda name: bool(predecessors[name])), successors):
        before = [(cells[source], is_attached) for source, is_attached in predecessors[name] if source in cells]
        column = max((cell[0] + 1 for cell, _ in before), default=0)
        first_row = min((cell[1] + is_attached for cell, is_attached in before), default=0)
        if not before:
            first_row = max((row + 1 for _, row in taken), default=0)
        cells[name] = next(cell for row in count(first_row) if (cell := (column, row)) not in taken)
        taken.add(cells[name])
    return cells


def _sort(roots: list[str], successors: dict[str, list[str]]) -> list[str]:
    """Return the nodes in the order of the flows. A long chain would be too deep for recursion."""
    ordered: list[str] = []
    seen: set[str] = set()
    for root in roots:
        finished = []
        stack = [] if root in seen else [(root, reversed(successors[root]))]
        seen.add(root)
        while stack:
            following = next((name for name in stack[-1][1] if name not in seen), None)
            if following is None:
                finished.append(stack.pop()[0])
            else:
                seen.add(following)
                stack.append((following, reversed(successors[following])))
        ordered += reversed(finished)
    return ordered


def _measure(xml: XmlElement, inner: Diagram | None, boundary_count: int) -> Point:
    kind = document.kind(xml)
    if kind.endswith(("Event", "Gateway")):
        return (_EVENT, _EVENT) if kind.endswith("Event") else (_GATEWAY, _GATEWAY)
    width, height = _ACTIVITY
    if inner:
        width = max(shape.box.right for shape in inner.shapes) + 2 * _PADDING
        height = max(shape.box.bottom for shape in inner.shapes) + 2 * _PADDING
    return max(width, boundary_count * _BOUNDARY_PITCH + 8), height


def _embed(inner: Diagram, box: Box, outer: Diagram) -> None:
    left, top = box.x + _PADDING, box.y + _PADDING
    for shape in inner.shapes:
        shape.box.x += left
        shape.box.y += top
    for edge in inner.edges:
        edge.points = [(x + left, y + top) for x, y in edge.points]
    outer.shapes += inner.shapes
    outer.edges += inner.edges


class _Grid:
    """Columns and rows that are as large as their largest node, with gaps that edges can run in."""

    def __init__(self, cells: dict[str, _Cell], sizes: dict[str, Point]) -> None:
        self._taken = set(cells.values())
        self._lefts, self._tops = (self._find_starts(cells, sizes, axis) for axis in (0, 1))
        self.boxes = {}
        for name, (column, row) in cells.items():
            width, height = sizes[name]
            x = (self._lefts[column] + self._lefts[column + 1] - _GAP - width) // 2
            y = (self._tops[row] + self._tops[row + 1] - _GAP - height) // 2
            self.boxes[name] = Box(x, y, width, height)

    def route(self, source: Box, start: _Cell, target: Box, end: _Cell, *, is_attached: bool) -> list[Point]:
        """Return a path with at most one bend if that crosses no node, and otherwise one through the gaps."""
        (x1, y1), (x2, y2) = source.center, target.center
        if end[0] > start[0]:
            if end[1] == start[1] and not is_attached and self._is_free(start, end, end):
                return [(source.right, y1), (target.x, y2)]
            if end[1] > start[1] and self._is_free(start, (start[0], end[1]), end):
                return [(x1, source.bottom), (x1, y2), (target.x, y2)]
            if end[1] < start[1] and not is_attached and self._is_free(start, (end[0], start[1]), end):
                return [(source.right, y1), (x2, y1), (x2, target.bottom)]
        below, before = self._tops[start[1] + 1] - _GAP // 2, self._lefts[end[0]] - _GAP // 2
        return [(x1, source.bottom), (x1, below), (before, below), (before, y2), (target.x, y2)]

    def _is_free(self, start: _Cell, bend: _Cell, end: _Cell) -> bool:
        return not any(
            (column, row) in self._taken and (column, row) not in (start, end)
            for one, other in ((start, bend), (bend, end))
            for column in range(min(one[0], other[0]), max(one[0], other[0]) + 1)
            for row in range(min(one[1], other[1]), max(one[1], other[1]) + 1)
        )

    @staticmethod
    def _find_starts(cells: dict[str, _Cell], sizes: dict[str, Point], axis: int) -> list[int]:
        lengths = [0] * max((cell[axis] + 1 for cell in cells.values()), default=0)
        for name, cell in cells.items():
            lengths[cell[axis]] = max(lengths[cell[axis]], sizes[name][axis])
        return [0, *accumulate(length + _GAP for length in lengths)]
