"""Cuts one page from the ordered rows of all cells, for the searches below /v2 and the lists below /engine-rest.

A usual page takes one round. For a deep offset, the cells first give only positions, which show how many rows each can
skip. For a large page, each first gives a little more than its even share, and is asked again if that was too little.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.cells import RowWindow
from flowplane_engine.view.node_client.cells import read_content

if TYPE_CHECKING:
    from flowplane_engine.view.queries.request import ViewRequest

# Reading this many items in vain costs less than another round.
_SPARE_ROWS: Final = 100
_POSITIONS: Final = 1000


class OrderedRow(msgspec.Struct, array_like=True):
    """A row with the values by which it is sorted, and what its cursor would hold."""

    position: Sequence[Any]
    item: msgspec.Raw = msgspec.Raw(b"null")
    cursor: Sequence[Any] = ()


class PagePart(msgspec.Struct):
    """One cell's rows for a page.

    Attributes:
        offset, limit: those that the client has asked for.
        descends: for each value of a position, in the order in which the rows are read.
        is_backward: the rows are read towards the beginning, so missing values come first.
        total: how many of the cell's rows match. Counting stops once that is more than `max_total`.
    """

    cell: int
    window: RowWindow
    rows: list[OrderedRow]
    offset: int
    limit: int
    descends: list[bool]
    is_backward: bool = False
    total: int = 0
    max_total: int = 0


def choose_window(request: ViewRequest, offset: int, limit: int) -> RowWindow:
    """Return the rows that a cell gives as its part of a page."""
    assert request.call is not None
    return request.call.window or _make_window(0, offset, limit, len(request.view.cells.all))


def list_positions(rows: Iterable[Sequence[Any]], window: RowWindow) -> list[OrderedRow]:
    """Return the rows of a window that has a stride."""
    return [OrderedRow(row) for row in islice(rows, window.stride - 1, None, window.stride)]


async def merge_rows(request: ViewRequest, parts: list[PagePart]) -> list[OrderedRow]:
    """Return a page's rows, in the order in which they are read. Raises `Refused`."""
    offset = parts[0].offset
    limit = parts[0].limit
    while stride := parts[0].window.stride:
        # Each other cell may have nearly a whole run before a position, without having named any row of it.
        run_count = (offset - (len(parts) - 1) * (stride - 1)) // stride
        runs = Counter(cell for cell, _ in _sort(parts)[:run_count])
        if runs.total() < run_count:
            return []
        offset -= run_count * stride
        skips = {part.cell: part.window.skip + runs[part.cell] * stride for part in parts}
        windows = {cell: _make_window(skip, offset, limit, len(parts)) for cell, skip in skips.items()}
        parts = await _ask_again(request, windows)
    end = offset + limit
    while True:
        rows = _sort(parts)[:end]
        taken = Counter(cell for cell, _ in rows)
        # A cell whose whole window is on the page may have further rows that belong there.
        windows = {
            part.cell: RowWindow(part.window.skip, min(4 * part.window.count, end))
            for part in parts
            if taken[part.cell] == part.window.count < end
        }
        if not windows:
            return [row for _, row in rows[offset:]]
        parts = [part for part in parts if part.cell not in windows] + await _ask_again(request, windows)


def _make_window(skip: int, offset: int, limit: int, cell_count: int) -> RowWindow:
    if offset > _SPARE_ROWS:
        return RowWindow(skip, offset, stride=max(offset // _POSITIONS, 1))
    return RowWindow(skip, offset + min(limit, limit // cell_count + _SPARE_ROWS))


async def _ask_again(request: ViewRequest, windows: dict[int, RowWindow]) -> list[PagePart]:
    assert request.call is not None
    for_part = partial(msgspec.structs.replace, request.call, merged_at=request.merged_at)
    asked = (request.view.cells.ask(cell, for_part(window=window)) for cell, window in windows.items())
    return [msgspec.json.decode(read_content(response), type=PagePart) for response in await asyncio.gather(*asked)]


def _sort(parts: list[PagePart]) -> list[tuple[int, OrderedRow]]:
    """Return all rows with their cells. Each pass is stable, so the first value of a position decides last."""
    rows = [(part.cell, row) for part in parts for row in part.rows]
    for place, descends in reversed(list(enumerate(parts[0].descends))):
        rows.sort(key=partial(_rank, place, is_null_highest=descends == parts[0].is_backward), reverse=descends)
    return rows


def _rank(place: int, entry: tuple[int, OrderedRow], *, is_null_highest: bool) -> tuple[bool, bool, Any]:
    """As in SQLite, numbers go before texts, and texts are compared by their code points."""
    value = entry[1].position[place]
    return (value is None) == is_null_highest, isinstance(value, str), value
