"""Plots that count: a column of dots for each minute or hour, where a dot stands for a round number."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count
from math import ceil


@dataclass(frozen=True, slots=True)
class DotPlot:
    """SVG paths: the top dot of each column, a dashed line that draws the dots below it, and the unknown columns."""

    width: int
    height: int
    pitch: int
    unit: int
    tops: str
    bodies: str
    gaps: str


def find_unit(largest: int, max_dots: int) -> int:
    """Return the smallest of 1, 2, 5, 10, 20 and so on with which this number needs at most `max_dots`."""
    units = (digit * 10**power for power in count() for digit in (1, 2, 5))
    return int(next(unit for unit in units if unit * max_dots >= largest))


def plot_dots(values: Sequence[int], rows: int, pitch: int, unknown: Sequence[int] = ()) -> DotPlot:
    """Return the plot of these values, with a gap at each `unknown` index. Its size does not depend on them."""
    values = [0 if index in unknown else value for index, value in enumerate(values)]
    gaps = "".join(f"M{index * pitch} 0h{pitch}v{rows * pitch}h-{pitch}z" for index in unknown)
    unit, floor = find_unit(max(values, default=0), rows), (rows - 0.5) * pitch
    columns = [((index + 0.5) * pitch, ceil(value / unit)) for index, value in enumerate(values)]
    tops = "".join(f"M{x:g} {floor - (dots - 1) * pitch:g}h.01" for x, dots in columns if dots)
    bodies = "".join(f"M{x:g} {floor:g}v-{(dots - 2) * pitch}.01" for x, dots in columns if dots > 1)
    return DotPlot(len(values) * pitch, rows * pitch, pitch, unit, tops, bodies, gaps)
