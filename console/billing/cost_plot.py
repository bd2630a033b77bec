"""The chart of a month's cost by day."""

from __future__ import annotations

from functools import partial

from billing.pricing.money import format_money
from billing.selectors.reports import UsageReport
from console.charts import ChartColumn, ColumnChart, draw_chart

# The dearest cluster, the second, and all others.
STYLES = ("first", "second", "rest")


def plot_cost(report: UsageReport, daily_budget: int | None) -> ColumnChart:
    """Return the chart. What the forecast adds is spread evenly over the days to come."""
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
    days = [
        ChartColumn(f"{day.day} {day:%b}", parts, f"{day.day} {day:%b}" if day.day % 7 == 1 else "")
        for day, parts in zip(report.period.days, columns, strict=False)
    ]
    return draw_chart(days, partial(format_money, currency=report.month.currency), daily_budget)
