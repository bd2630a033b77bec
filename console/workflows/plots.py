"""The charts of a cluster's activity."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import timedelta, tzinfo
from itertools import count
from typing import Any

from console.charts import ChartColumn, ColumnChart, draw_chart
from console.workflows.gaps import HistoryGaps

_TICKS = 4


def find_unit(largest: int, max_dots: int) -> int:
    """Return the smallest of 1, 2, 5, 10, 20 and so on with which this number needs at most `max_dots`."""
    units = (digit * 10**power for power in count() for digit in (1, 2, 5))
    return int(next(unit for unit in units if unit * max_dots >= largest))


def plot_activity(series: Mapping[str, Any], gaps: HistoryGaps, zone: tzinfo) -> dict[str, ColumnChart]:
    """Return a chart for each of the overview's series."""
    minutes, length = series.get("step_minutes", 1), len(series["open"])
    step = timedelta(minutes=minutes)
    times = [(series["first_at"] + index * step).astimezone(zone) for index in range(length)]
    # At round times of the reader's day, but not where the label would stick out.
    ticks = {it for it in times[:-3] if (it.hour * 60 + it.minute) % (minutes * length // _TICKS) < minutes}
    in_gaps = gaps.find_slots(series["first_at"], step, length)
    # The view counts back from the present, so it knows no level before a gap.
    before_gaps = range(max(in_gaps, default=0))

    def plot(name: str, unknown: Sequence[int]) -> ColumnChart:
        columns = [
            ChartColumn(
                f"{at:%H:%M}", None if index in unknown else {name: value}, f"{at:%H:%M}" if at in ticks else ""
            )
            for index, (at, value) in enumerate(zip(times, series[name], strict=True))
        ]
        return draw_chart(columns)

    return {"started": plot("started", in_gaps), **{name: plot(name, before_gaps) for name in ("open", "incidents")}}


def plot_hours(values: Sequence[int], unknown: Sequence[int]) -> ColumnChart:
    """Return the chart of the last hours, for a table's row."""
    titles = (f"{back} h ago" if back else "This hour" for back in reversed(range(len(values))))
    parts = (None if index in unknown else {"started": value} for index, value in enumerate(values))
    return draw_chart(list(map(ChartColumn, titles, parts, strict=False)))
