"""An instance's elements, or a case's steps, as bars on a common time axis."""

from __future__ import annotations

from datetime import datetime, timedelta

from console.labels import count_of
from console.workflows.error_texts import headline
from console.workflows.page import Json
from console.workflows.words import token_mark, token_reason

_WIDTH = 560
_MIN_BAR_WIDTH = 3
_TICKS = 4


def draw_timeline(instance: Json, elements: list[Json], now: datetime) -> Json:
    """Return the `rows`, the `ticks` of the axis, and the `seconds` that it covers."""
    start = instance["started_at"]
    length = max(instance["ended_at"] or now, start) - start
    tokens = {token["key"]: token for token in instance["tokens"]}
    rows, seen = [], set()
    for element in elements:
        seconds = max(((element["ended_at"] or now) - element["started_at"]).total_seconds(), 0)
        token = tokens.get(element["key"])
        row = {
            "is_first": element["element_id"] not in seen,
            "mark": token_mark(token) if token else _mark(element),
            "note": _note(element, token),
            "seconds": seconds if seconds or not element["ended_at"] else None,
            **_draw_bar((element["started_at"] - start).total_seconds(), seconds, length),
        }
        seen.add(element["element_id"])
        rows.append(element | row)
    return _add_axis(rows, start, length)


def draw_waits(steps: list[Json]) -> Json:
    """Return the same for a case, in which a bar is the wait before a step."""
    start, length = steps[0]["time"], steps[-1]["time"] - steps[0]["time"]
    rows = []
    for step in steps:
        seconds = (step["wait_ms"] or 0) / 1000
        rows.append(step | _draw_bar((step["time"] - start).total_seconds() - seconds, seconds, length))
    return _add_axis(rows, start, length)


def _draw_bar(offset_seconds: float, seconds: float, length: timedelta) -> Json:
    scale = (_WIDTH - _MIN_BAR_WIDTH) / max(length.total_seconds(), 0.001)
    return {"x": round(offset_seconds * scale), "width": round(seconds * scale) + _MIN_BAR_WIDTH}


def _add_axis(rows: list[Json], start: datetime, length: timedelta) -> Json:
    ticks = [start + length * index / (_TICKS - 1) for index in range(_TICKS)]
    return {"rows": rows, "ticks": ticks, "seconds": length.total_seconds()}


def _mark(element: Json) -> str:
    if element["ended_at"]:
        return "done" if element["state"] == "completed" else ""
    return "stops" if element["is_blocked"] else "moves"


def _note(element: Json, token: Json | None) -> str:
    """The marks are not read aloud, so the note names every state but the usual one."""
    if token and token_mark(token) != "stops":
        return token_reason(token) or "In progress"
    state = {"done": "", "": "Interrupted", "stops": "Incident", "moves": "In progress"}[_mark(element)]
    facts = (
        "Outcome unknown" if element["state"] == "unknown" else state,
        element["worker"] and f"Worker {element['worker']}",
        element["attempts"] > 1 and count_of(element["attempts"], "attempt"),
        element["failure"] and not element["is_blocked"] and f"Last failure: {headline(element['failure'])}",
    )
    return " · ".join(fact for fact in facts if fact)
