"""Column charts with axes. Positions are percentages, so a chart fills any box while its text keeps its size."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

_BAR_SHARE = 0.7
# One incident must stay visible beside a thousand.
_MIN_HEIGHT = 1.5


@dataclass(frozen=True, slots=True)
class ChartColumn:
    """One period. `parts` are stacked from below, by their style; None says that they are unknown."""

    title: str
    parts: Mapping[str, int] | None
    tick: str = ""


@dataclass(frozen=True, slots=True)
class ChartBar:
    """A rectangle with its tooltip."""

    style: str
    title: str
    x: float
    y: float
    width: float
    height: float


@dataclass(frozen=True, slots=True)
class ColumnChart:
    """What `parts/chart.html` draws. `levels` label the top, the middle and the floor."""

    bars: list[ChartBar]
    levels: list[str]
    ticks: dict[float, str]
    limit_y: float | None
    highest: str

    @property
    def has_gaps(self) -> bool:
        """Whether a period is unknown."""
        return any(bar.style == "unknown" for bar in self.bars)


def draw_chart(
    columns: Sequence[ChartColumn],
    show: Callable[[int], str] = "{:,}".format,
    limit: int | None = None,
    *,
    unit: int = 1,
    at_least: int = 1,
) -> ColumnChart:
    """Return the chart of these columns, perhaps with a line at a limit. `show` formats a value.

    The axis ends at a round number of `unit`, and reaches `at_least`, so that two charts can share a scale.
    """
    totals = [sum((column.parts or {}).values()) for column in columns]
    top = unit * _find_top(-(-max(1, at_least, limit or 0, *totals) // unit))
    pitch = 100 / len(columns)
    bars = []
    for index, (column, total) in enumerate(zip(columns, totals, strict=True)):
        if column.parts is None:
            bars.append(_draw_bar("unknown", f"{column.title}: unknown", index * pitch, 0, pitch, 100))
        elif total > 0:
            x, y = (index + (1 - _BAR_SHARE) / 2) * pitch, 100.0
            for style, value in column.parts.items():
                if (height := value * max(100 / top, _MIN_HEIGHT / total)) > 0:
                    y -= height
                    bars.append(_draw_bar(style, f"{column.title}: {show(total)}", x, y, pitch * _BAR_SHARE, height))
    ticks = {round((index + 0.5) * pitch, 2): column.tick for index, column in enumerate(columns) if column.tick}
    limit_y = None if limit is None else round(100 - 100 * limit / top, 2)
    return ColumnChart(bars, [show(top), show(top // 2), show(0)], ticks, limit_y, show(max(totals)))


def _draw_bar(style: str, title: str, *box: float) -> ChartBar:
    return ChartBar(style, title, *(round(number, 2) for number in box))


def _find_top(largest: int) -> int:
    """Return the lowest end of an axis whose middle is a round number."""
    half = -(-largest // 2)
    unit: int = 10 ** (len(str(half)) - 1)
    return 2 * unit * -(-half // unit)
