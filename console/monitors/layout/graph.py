"""What the layout takes and returns, and the cells that its steps share. Lengths are in pixels."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TypeAlias

Point: TypeAlias = tuple[int, int]


@dataclass(frozen=True, slots=True)
class GraphNode:
    """A box."""

    id: str
    width: int
    height: int


@dataclass(frozen=True, slots=True)
class Edge:
    """An arrow between two nodes' ids. The greater its weight, the sooner it is straight and points down."""

    source: str
    target: str
    weight: int
    label_width: int = 0


@dataclass(frozen=True, slots=True)
class Route:
    """An edge's points from its source to the tip of its arrow, and the middle of its label's left side.

    Between two points that differ in x and y, the edge is a curve that stays within their rectangle.
    """

    points: list[Point]
    label: Point


@dataclass(frozen=True, slots=True)
class GraphLayout:
    """The top left corner of each node by its id, and the route of each edge."""

    corners: dict[str, Point]
    routes: dict[Edge, Route]
    width: int
    height: int


@dataclass(eq=False, slots=True)
class Cell:
    """The room that a box or a passing edge takes in a row: `left` and `right` of `x`."""

    row: int
    left: float
    right: float
    node: GraphNode | None = None
    x: float = 0
    above: list[tuple[Cell, float]] = field(default_factory=list)
    below: list[tuple[Cell, float]] = field(default_factory=list)


Rows: TypeAlias = list[list[Cell]]
