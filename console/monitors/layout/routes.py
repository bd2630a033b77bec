"""Runs the steps of the layout, and then finds the rows' heights and the edges' points."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import ceil, sqrt

from console.monitors.layout.columns import place_cells
from console.monitors.layout.graph import Cell, Edge, GraphLayout, GraphNode, Point, Route, Rows
from console.monitors.layout.order import order_rows
from console.monitors.layout.ranks import rank_nodes

ARROW_LENGTH = 8
LABEL_HEIGHT = 14

_LINE_ROOM = 3
_LABEL_SPACE = 8
_LOOP_WIDTH = 24
_LOOP_HEIGHT = 20
_CORNER_SPACE = 9
# Edges meet a box this far from each other, if there is room.
_PORT_SPACE = 14
_MIN_GAP, _MAX_GAP = 3, 56


@dataclass(frozen=True, slots=True)
class _Grid:
    """The y of each row's top and bottom, and the x at which a box meets each neighbouring cell's edge."""

    bands: list[tuple[int, int]]
    ports: dict[tuple[Cell, Cell], float]


def lay_out(nodes: Sequence[GraphNode], edges: Sequence[Edge]) -> GraphLayout:
    """Return the layout. The first node is at the top and the last at the bottom, so there must be at least two."""
    ranks = rank_nodes([node.id for node in nodes], edges)
    boxes = {node.id: Cell(2 * ranks[node.id], node.width / 2, node.width / 2, node) for node in nodes}
    loops = [edge for edge in edges if edge.source == edge.target]
    for edge in loops:
        boxes[edge.source].right += _LOOP_WIDTH + _LABEL_SPACE + edge.label_width
    by_weight = sorted(edges, key=lambda edge: -edge.weight)
    chains = {edge: _link(edge, boxes) for edge in by_weight if edge.source != edge.target}
    cells = [*boxes.values(), *(cell for chain in chains.values() for cell in chain[1:-1])]
    rows: Rows = [[] for _ in range(2 * max(ranks.values()) + 1)]
    for cell in cells:
        rows[cell.row].append(cell)
    rows = order_rows(rows)
    place_cells(rows)
    ports = _place_ports(list(boxes.values()))
    grid = _Grid(_stack_rows(rows, ports), ports)
    corners = {name: (round(box.x - box.left), _span(box, grid)[0]) for name, box in boxes.items()}
    routes = {edge: _route(chain, grid) for edge, chain in chains.items()}
    routes |= {edge: _route_loop(boxes[edge.source], grid) for edge in loops}
    return GraphLayout(corners, routes, ceil(max(cell.x + cell.right for cell in cells)), grid.bands[-1][1])


def _link(edge: Edge, boxes: dict[str, Cell]) -> list[Cell]:
    """Return an edge's cells from its source to its target. The one next to the source has the label."""
    source, target = boxes[edge.source], boxes[edge.target]
    step = 1 if source.row < target.row else -1
    between = [Cell(row, _LINE_ROOM, _LINE_ROOM) for row in range(source.row + step, target.row, step)]
    between[0].right = _LABEL_SPACE + edge.label_width
    chain = [source, *between, target]
    # The root keeps a rare edge from counting for nothing. Of two equal edges, the one that points down is straight.
    weight = sqrt(max(edge.weight, 1)) * (1 if step > 0 else 0.5)
    for upper, lower in pairwise(chain[::step]):
        upper.below.append((lower, weight))
        lower.above.append((upper, weight))
    return chain


def _place_ports(boxes: list[Cell]) -> dict[tuple[Cell, Cell], float]:
    """Let each edge meet its box as directly as the other edges on that side allow."""
    ports = {}
    for box in boxes:
        # At a small node, such as a circle, all edges meet in the middle.
        reach = box.left - _CORNER_SPACE if box.left > 2 * _CORNER_SPACE else 0
        for links in filter(None, (box.above, box.below)):
            cells = sorted((cell for cell, _ in links), key=lambda cell: cell.x)
            space = min(_PORT_SPACE, 2 * reach / len(cells))
            least = box.x - reach
            for number, cell in enumerate(cells, start=1):
                ports[box, cell] = max(least, min(cell.x, box.x + reach - space * (len(cells) - number)))
                least = ports[box, cell] + space
    return ports


def _stack_rows(rows: Rows, ports: dict[tuple[Cell, Cell], float]) -> list[tuple[int, int]]:
    """The gap below a row grows with the way that its edges go sideways."""
    bands, top = [], 0
    for row in rows:
        height = max((it.node.height + 2 * ARROW_LENGTH for it in row if it.node), default=LABEL_HEIGHT)
        bands.append((top, top + height))
        links = ((upper, lower) for upper in row for lower, _ in upper.below)
        shift = max((abs(ports.get((a, b), a.x) - ports.get((b, a), b.x)) for a, b in links), default=0)
        top += height + round(min(max(2.6 * sqrt(shift), _MIN_GAP), _MAX_GAP))
    return bands


def _span(box: Cell, grid: _Grid) -> tuple[int, int]:
    """Return the y of a box's top and bottom."""
    height = box.node.height if box.node else 0
    top = (sum(grid.bands[box.row]) - height) // 2
    return top, top + height


def _route(chain: list[Cell], grid: _Grid) -> Route:
    source, *between, target = chain
    # An edge that points down enters a row at its top, and leaves it at its bottom.
    enters, leaves = (0, 1) if source.row < target.row else (1, 0)
    first, last = round(grid.ports[source, between[0]]), round(grid.ports[target, between[-1]])
    points: list[Point] = [(first, _span(source, grid)[leaves]), (first, grid.bands[source.row][leaves])]
    points += [(round(cell.x), grid.bands[cell.row][side]) for cell in between for side in (enters, leaves)]
    points += [(last, grid.bands[target.row][enters]), (last, _span(target, grid)[enters])]
    return Route(points, (round(between[0].x) + _LABEL_SPACE, sum(grid.bands[between[0].row]) // 2))


def _route_loop(box: Cell, grid: _Grid) -> Route:
    side, middle = round(box.x + box.left), sum(grid.bands[box.row]) // 2
    top, bottom, far = middle - _LOOP_HEIGHT // 2, middle + _LOOP_HEIGHT // 2, side + _LOOP_WIDTH
    return Route([(side, bottom), (far, bottom), (far, top), (side, top)], (far + _LABEL_SPACE, middle))
