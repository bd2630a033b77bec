"""A cluster's bottleneck, and the charts of its load. The operator site shows the same, without any name."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, tzinfo
from typing import NamedTuple

from django.http import HttpRequest, HttpResponse
from django.utils import timezone
from django.views.decorators.http import require_GET

from common.errors import NotFound
from console.charts import ChartColumn, ColumnChart, draw_chart
from console.context import reader_zone
from console.workflows.page import Json, ViewPage, view_page
from flowplane_shared.load import (
    DAY,
    HOUR,
    PERIOD_SECONDS,
    Bottleneck,
    LoadPeriod,
    Span,
    explain_load,
    list_starts,
    read_period,
)
from provisioning.errors import NoView

_MINUTES_BETWEEN_TICKS = {DAY: 360, HOUR: 15}


def _show_ms(ms: int) -> str:
    return f"{ms:,} ms" if ms < 10_000 else f"{ms / 1000:,.0f} s"


class _Figure(NamedTuple):
    """The axis reaches `at_least`, so that a harmless value looks small. Periods with `bottlenecks` are marked."""

    title: str
    name: str
    show: Callable[[int], str]
    at_least: int
    bottlenecks: tuple[Bottleneck, ...] = ()


_FIGURES = (
    _Figure("Commands", "command_count", "{:,}".format, 10),
    _Figure("Response time", "command_ms", _show_ms, 100, (Bottleneck.UNKNOWN,)),
    _Figure("CPU used", "cpu_percent", "{} %".format, 100, (Bottleneck.COSTLY_MODEL, Bottleneck.FULL_CORE)),
    _Figure("Waiting for a CPU", "cpu_wait_percent", "{} %".format, 100, (Bottleneck.CPU_WAIT,)),
    _Figure("Writing to disk", "sync_ms", _show_ms, 40, (Bottleneck.SLOW_DISK,)),
    _Figure("Refused commands", "refusal_count", "{:,}".format, 10, (Bottleneck.LIMIT,)),
    _Figure("Lag of the history", "history_lag_ms", _show_ms, 2000, (Bottleneck.HISTORY, Bottleneck.HISTORY_DOWN)),
    _Figure("Waiting for a worker", "job_wait_ms", _show_ms, 20_000, (Bottleneck.WORKERS,)),
)


@require_GET
@view_page()
def show(page: ViewPage) -> HttpResponse:
    """Show the cluster's load. The nodes answer, so this works however far the history lags."""
    try:
        load = page.query("load")
    except NotFound:
        raise NoView(
            "A node still runs a release that does not measure its load. Try again after the upgrade."
        ) from None
    processes = [(it["process_id"], _show_ms(it["cpu_ms"])) for it in load["processes"]]
    return page.render("load", {"load": load, "processes": processes})


def plot_load(request: HttpRequest, load: Json) -> Json:
    """Return what `parts/load.html` shows of the engine's answer, or of a stored reading."""
    zone = reader_zone(request)
    day = _fill_span(load["periods"], DAY)
    span = HOUR if request.GET.get("range") == "hour" and "minutes" in load else DAY
    plotted = _fill_span(load["minutes"], HOUR) if span is HOUR else day
    recent = read_period(load["recent"]) if load["recent"] and load["recent"]["start"] else None
    lacks_nodes = bool(load["missing_nodes"])
    shown: Json = {
        "zone": zone,
        "is_hour": span is HOUR,
        "has_hour": "minutes" in load,
        "is_slow": recent and recent.bottleneck is not Bottleneck.NONE,
        "explanation": recent and (load.get("explanation") or explain_load(recent, lacks_nodes=lacks_nodes)),
        "charts": [
            (it.title, recent and it.show(getattr(recent, it.name)), _plot(it, plotted, span, zone)) for it in _FIGURES
        ],
    }
    slow = [period for period in day.values() if period and period.bottleneck is not Bottleneck.NONE]
    if slow and not shown["is_slow"]:
        since, until = (datetime.fromtimestamp(slow[-1].start + offset, zone) for offset in (0, PERIOD_SECONDS))
        end = "now" if until > timezone.now() else f"{until:%H:%M}"
        shown["earlier"] = f"Last finding, between {since:%H:%M} and {end}: {explain_load(slow[-1])}"
    return shown


def _fill_span(periods: list[Json], span: Span) -> dict[int, LoadPeriod | None]:
    known = {period.start: period for period in map(read_period, periods)}
    return {start: known.get(start) for start in list_starts(timezone.now().timestamp(), span)}


def _plot(figure: _Figure, periods: dict[int, LoadPeriod | None], span: Span, zone: tzinfo) -> ColumnChart:
    columns = []
    for place, (start, period) in enumerate(periods.items()):
        at = datetime.fromtimestamp(start, zone)
        parts = None
        if period:
            parts = {"bottleneck" if period.bottleneck in figure.bottlenecks else "": getattr(period, figure.name)}
        # The last labels would stick out.
        is_round = (at.hour * 60 + at.minute) % _MINUTES_BETWEEN_TICKS[span] < span.period_seconds // 60
        has_tick = is_round and place < len(periods) - 4
        columns.append(ChartColumn(f"{at:%H:%M}", parts, f"{at:%H:%M}" if has_tick else ""))
    return draw_chart(columns, figure.show, at_least=figure.at_least)
