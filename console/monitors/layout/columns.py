"""The third step: each cell's x. Linked cells are joined into columns, so that heavy and long edges are straight."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from graphlib import TopologicalSorter
from itertools import pairwise
from math import inf

from console.monitors.layout.graph import Cell, Rows

_SPACE = 12
_ROUNDS = 12


@dataclass(eq=False, slots=True)
class _Column:
    """Cells with one x, and the least distance to each column beside them."""

    cells: list[Cell] = field(default_factory=list)
    lefts: dict[_Column, float] = field(default_factory=dict)
    rights: dict[_Column, float] = field(default_factory=dict)
    x: float = 0


def place_cells(rows: Rows) -> None:
    """Set the x of each cell. The leftmost one begins at 0."""
    column_of = _join_columns(rows)
    for left, right in (pair for row in rows for pair in pairwise(row)):
        one, other = column_of[left], column_of[right]
        one.rights[other] = other.lefts[one] = max(one.rights.get(other, 0), left.right + _SPACE + right.left)
    columns = list(TopologicalSorter({it: it.lefts for it in column_of.values()}).static_order())
    for column in columns:
        column.x = max((it.x + distance for it, distance in column.lefts.items()), default=0)
    for number in range(_ROUNDS):
        for column in columns if number % 2 else columns[::-1]:
            _move_to_neighbours(column, column_of)
    origin = min(column.x - cell.left for cell, column in column_of.items())
    for cell, column in column_of.items():
        cell.x = column.x - origin


def _join_columns(rows: Rows) -> dict[Cell, _Column]:
    """Join the heaviest links first. Joined links never cross, so columns have an order from left to right."""
    places = {cell: place for row in rows for place, cell in enumerate(row)}
    links = [(weight, upper, lower) for upper in places for lower, weight in upper.below]
    joined: dict[int, list[tuple[int, int]]] = defaultdict(list)
    upper_of: dict[Cell, Cell] = {}
    for _, upper, lower in sorted(links, key=lambda link: -link[0]):
        if all((places[upper] - top) * (places[lower] - bottom) > 0 for top, bottom in joined[upper.row]):
            joined[upper.row].append((places[upper], places[lower]))
            upper_of[lower] = upper
    column_of: dict[Cell, _Column] = {}
    for cell in places:
        column_of[cell] = column_of[upper_of[cell]] if cell in upper_of else _Column()
        column_of[cell].cells.append(cell)
    return column_of


def _move_to_neighbours(column: _Column, column_of: dict[Cell, _Column]) -> None:
    links = (link for cell in column.cells for link in (*cell.above, *cell.below))
    pulls = [(column_of[cell].x, weight) for cell, weight in links if column_of[cell] is not column]
    if pulls:
        wanted = sum(x * weight for x, weight in pulls) / sum(weight for _, weight in pulls)
        least = max((it.x + distance for it, distance in column.lefts.items()), default=-inf)
        most = min((it.x - distance for it, distance in column.rights.items()), default=inf)
        column.x = max(least, min(wanted, most))
