"""The second step: the order within each row, with few crossings."""

from __future__ import annotations

from itertools import combinations, pairwise

from console.monitors.layout.graph import Cell, Rows

_ROUNDS = 8


def order_rows(rows: Rows) -> Rows:
    """Return the best order that sorting by the neighbours' places finds. A crossing of heavy edges counts more."""
    rows = [list(row) for row in rows]
    best, fewest = rows, float("inf")
    for number in range(_ROUNDS):
        _sort_by_neighbours(rows, is_downward=number % 2 == 0)
        places = _swap_neighbours(rows)
        crossings = sum(_cross(one.below, other.below, places) for row in rows for one, other in combinations(row, 2))
        if crossings < fewest:
            best, fewest = [list(row) for row in rows], crossings
        if not crossings:
            break
    return best


def _sort_by_neighbours(rows: Rows, *, is_downward: bool) -> None:
    for fixed, row in pairwise(rows if is_downward else rows[::-1]):
        places = {cell: place for place, cell in enumerate(fixed)}
        means = {
            cell: sum(places[it] * weight for it, weight in links) / sum(weight for _, weight in links)
            for cell in row
            if (links := cell.above if is_downward else cell.below)
        }
        # A cell without a neighbour on that side keeps its place.
        moved = iter(sorted(means, key=means.__getitem__))
        row[:] = [next(moved) if cell in means else cell for cell in row]


def _swap_neighbours(rows: Rows) -> dict[Cell, int]:
    """Swap the cells that cross less the other way round, and return each cell's place in its row."""
    places = {cell: place for row in rows for place, cell in enumerate(row)}

    def cost(left: Cell, right: Cell) -> float:
        return _cross(left.above, right.above, places) + _cross(left.below, right.below, places)

    for row in rows:
        for place in range(len(row) - 1):
            left, right = row[place : place + 2]
            if cost(right, left) < cost(left, right):
                row[place : place + 2] = right, left
                places[right], places[left] = place, place + 1
    return places


def _cross(left: list[tuple[Cell, float]], right: list[tuple[Cell, float]], places: dict[Cell, int]) -> float:
    """Return the weight of the crossings between the links of a cell and those of a cell to its right."""
    return sum(first * second for one, first in left for other, second in right if places[one] > places[other])
