"""A chart's bars can be read from its axis."""

import pytest

from console.charts import ChartColumn, draw_chart


@pytest.mark.parametrize(("highest", "top"), [(0, "2"), (1, "2"), (7, "8"), (41, "60"), (1999, "2,000")])
def test_the_axis_ends_at_a_round_number(highest, top):
    assert draw_chart([ChartColumn("now", {"open": highest})]).levels[0] == top


def test_parts_are_stacked_below_a_limit_and_an_unknown_period_is_no_zero():
    chart = draw_chart([ChartColumn("a", {"first": 10, "rest": 30}), ChartColumn("b", None, "B")], limit=90)
    assert [(it.title, it.y, it.height) for it in chart.bars] == [
        ("a: 40", 90, 10),
        ("a: 40", 60, 30),
        ("b: unknown", 0, 100),
    ]
    assert (chart.levels, chart.limit_y, chart.ticks) == (["100", "50", "0"], 10, {75: "B"})
