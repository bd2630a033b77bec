"""The plot of a month's cost: two columns of dots for each day, where a dot stands for a round amount."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate

from billing.selectors.reports import UsageReport
from console.workflows.plots import find_unit

_ROWS = 26
_PITCH = 9
_DAY_WIDTH = 30
_FLOOR = 246
# The dearest cluster, the second, and all others.
STYLES = ("first", "second", "rest")


@dataclass(frozen=True, slots=True)
class CostPlot:
    """An SVG path for each style, the days' labels by their position, and the height of a day's budget."""

    width: int
    unit: int
    paths: dict[str, str]
    labels: dict[float, int]
    budget_y: int | None


def plot_cost(report: UsageReport, daily_budget: int | None) -> CostPlot:
    """Return the plot. What the forecast adds is spread evenly over the days to come."""
    first, second, rest = report.resources[:1], report.resources[1:2], report.resources[2:]
    columns = [
        {
            style: sum(cost.amounts_by_day[day] for cost in costs)
            for style, costs in zip(STYLES, (first, second, rest), strict=True)
        }
        for day in report.days
    ]
    if report.forecast and (seconds_left := int((report.period.until - report.until).total_seconds())):
        daily = max(0, report.forecast.net - report.month.net) * 86_400 // seconds_left
        columns += [{"later": daily}] * (len(report.period.days) - len(columns))
    unit = find_unit(max(daily_budget or 0, *(sum(column.values()) for column in columns)), 2 * _ROWS)
    paths: dict[str, str] = defaultdict(str)
    for index, column in enumerate(columns):
        for style, dots in zip(column, _stack(list(column.values()), unit), strict=True):
            paths[style] += _draw(index * _DAY_WIDTH + _PITCH, dots)
    labels = {(day - 1) * _DAY_WIDTH + 1.5 * _PITCH: day for day in (1, 7, 14, 21, 28)}
    budget_y = None if daily_budget is None else _FLOOR + _PITCH // 2 - daily_budget * _PITCH // (2 * unit)
    return CostPlot(len(columns) * _DAY_WIDTH, unit, dict(paths), labels, budget_y)


def _stack(amounts: Sequence[int], unit: int) -> list[range]:
    """Return the numbers of each amount's dots. A day that cost anything has at least one."""
    tops = [-(-total // unit) for total in accumulate(amounts)]
    return list(map(range, [0, *tops], tops))


def _draw(left: int, dots: range) -> str:
    """Return a line for each of the two columns, which a dash pattern turns into dots."""
    sides = (side for side in (dots[::2], dots[1::2]) if side)
    return "".join(
        f"M{left + side[0] % 2 * _PITCH} {_FLOOR - side[0] // 2 * _PITCH}v-{(len(side) - 1) * _PITCH}.01"
        for side in sides
    )
