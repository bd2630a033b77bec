"""Prepares the charts, the picture and the rows of the performance page."""

from __future__ import annotations

import json
from datetime import UTC, tzinfo

from console.charts import ChartColumn, draw_chart
from console.labels import format_duration
from console.workflows.diagrams.picture import Picture, StepTime, draw_picture
from console.workflows.durations import UNITS
from console.workflows.page import Json

_TICKS = 4
_SLOT_NAMES = {5 * UNITS["min"]: "5 minutes", UNITS["h"]: "hour", 6 * UNITS["h"]: "6 hours", UNITS["d"]: "day (UTC)"}
# A step's shade deepens at these shares of all time.
_SHADES = (0.05, 0.2, 0.4)
PERCENTILE_ERROR = 0.015


def format_span(milliseconds: int | None) -> str:
    """Format a measured duration. Unlike an age, it needs its milliseconds, and the hours after its days."""
    if milliseconds is None:
        return "–"
    if milliseconds < UNITS["s"]:
        return f"{milliseconds} ms"
    days, hours = divmod(round(milliseconds / UNITS["h"]), 24)
    if milliseconds >= 2 * UNITS["d"]:
        return f"{days} d {hours} h" if hours else f"{days} d"
    return format_duration(milliseconds / 1000)


def count_events(answer: Json) -> int:
    """Return the starts and ends of all versions in the period."""
    return sum(map(_count_events, answer["versions"]))


def _count_events(figures: Json) -> int:
    return int(figures["started_count"] + figures["completed_count"] + figures["canceled_count"])


def is_all_recent(answer: Json) -> bool:
    """Return whether only the last few slots of the period have any starts or ends."""
    counts = list(map(_count_events, answer["slots"]))
    return any(counts) and not any(counts[:-4])


def is_jammed(summary: Json) -> bool:
    """Return whether the slow running instances are most of all, or would move the 95th percentile. A few are usual."""
    slow_count: int = summary["slow_count"]
    return bool(2 * slow_count > summary["running_count"] or 20 * slow_count > summary["timed_count"])


def plot_slots(answer: Json, zone: tzinfo) -> Json:
    """Return the charts over time, and what one column stands for."""
    slots = answer["slots"]
    width = answer["slot_ms"]
    if width >= UNITS["d"]:
        zone = UTC
    durations = []
    started = []
    ended = []
    # With four columns a day, this keeps whole days between the ticks.
    spacing = -(-len(slots) // _TICKS)
    for index, slot in enumerate(slots):
        at = slot["start_at"].astimezone(zone)
        day = f"{at.day} {at:%b}"
        title = day if width >= UNITS["d"] else f"{day} {at:%H:%M}"
        tick = ""
        if index % spacing == spacing // 3 and index < len(slots) - 1:
            tick = day if width > UNITS["h"] else f"{at:%H:%M}"
        median = slot["median_ms"] or 0
        parts = {"median": median, "tail": (slot["p95_ms"] or 0) - median}
        durations.append(ChartColumn(f"{title}. Median: {format_span(median)}. 95th percentile", parts, tick))
        started.append(ChartColumn(title, {"started": slot["started_count"]}, tick))
        ended.append(
            ChartColumn(title, {"completed": slot["completed_count"], "canceled": slot["canceled_count"]}, tick)
        )
    target = answer["settings"]["target_ms"]
    longest = max(1, *(it["p95_ms"] or 0 for it in slots))
    # A distant target would flatten the columns.
    if target and target > 4 * longest:
        target = None
    unit = next(name for name, size in UNITS.items() if 2 * size <= max(longest, target or 0, 2))
    most = max(max(it["started_count"], it["completed_count"] + it["canceled_count"]) for it in slots)

    def show(value: int) -> str:
        count, rest = divmod(value, UNITS[unit])
        return format_span(value) if rest else f"{count:,} {unit}"

    return {
        "durations": draw_chart(durations, show, target, unit=UNITS[unit]),
        "started": draw_chart(started, at_least=most),
        "ended": draw_chart(ended, at_least=most),
        "slot": _SLOT_NAMES.get(width, "week"),
    }


def list_steps(figures: Json) -> list[Json]:
    """Return the steps that take time. Most gateways and events take none."""
    return [it for it in figures["steps"] if it["mean_ms"] or it["open_count"]]


def draw_steps(diagram: Json, answer: Json, listed: list[Json]) -> Picture | None:
    """Return the picture with each step's passes, median and open tokens."""
    links = {it["element_id"]: f"#step-{number}" for number, it in enumerate(listed, 1)}
    counts = {it["element_id"]: {"open_count": it["open_count"], "incident_count": 0} for it in answer["steps"]}
    shares = {it["element_id"]: it["time_share"] or 0 for it in answer["steps"]}
    hidden_ids = {it["id"]: it["hidden_ids"] for it in diagram.get("shapes", ())}
    times = {}
    for step in answer["steps"]:
        text = f"{step['completed_count']:,}×" if step["completed_count"] else ""
        if step["mean_ms"]:
            text += f" {format_span(step['median_ms'])}"
        elif step["kind"].endswith("Gateway"):
            continue
        element_id = step["element_id"]
        # A collapsed subprocess stands for the steps inside it.
        share = sum(shares.get(it, 0) for it in (element_id, *hidden_ids.get(element_id, ())))
        times[element_id] = StepTime(text, sum(share >= it for it in _SHADES))
    return draw_picture(diagram, counts, links=links, times=times)


def cap_percentiles(answer: Json) -> None:
    """Lower each percentile that only its rounding has put above the slowest instance, which the page shows too."""
    if not answer["slowest"]:
        return
    longest = answer["slowest"][0]["duration_ms"]
    for figures in (answer["summary"], *answer["versions"], *answer["steps"], *answer["split"]):
        for name in ("median_ms", "p95_ms"):
            if longest < (figures[name] or 0) <= longest * (1 + PERCENTILE_ERROR):
                figures[name] = longest


def list_values(answer: Json) -> list[Json]:
    """Return the split's rows, each with its value as people write it."""
    rows: list[Json] = answer["split"]
    for row in rows:
        row["label"] = {None: "Other values", "null": "Not set", '""': "Empty text"}.get(row["value"], "")
        if not row["label"] and row["value"].startswith('"'):
            row["value"] = json.loads(row["value"]).encode(errors="replace").decode()
        row["met_share"] = None
        if row["met_count"] is not None and row["timed_count"]:
            row["met_share"] = row["met_count"] / row["timed_count"]
    return rows
