"""Turns each shape and edge of the view's diagram into SVG paths."""

from __future__ import annotations

from dataclasses import dataclass
from math import atan2, degrees

from console.workflows.diagrams.symbols import MARKERS, SYMBOLS, TASK_SYMBOLS
from console.workflows.diagrams.typesetting import Rectangle
from console.workflows.page import Json

_AREAS = ("participant", "lane", "group")
_DATA = ("dataObjectReference", "dataStoreReference", "dataInput", "dataOutput")


@dataclass(frozen=True, slots=True)
class Stroke:
    """A path with its CSS classes."""

    style: str
    path: str
    transform: str = ""


def is_step(shape: Json) -> bool:
    """Return whether a token can pass this shape."""
    return shape["kind"] not in (*_AREAS, *_DATA, "textAnnotation")


def is_area(shape: Json) -> bool:
    """Return whether other shapes and edges lie on top of this one."""
    return bool(shape["kind"] in _AREAS or shape["is_expanded"])


def is_activity(shape: Json) -> bool:
    """Return whether this is a task, a call or a subprocess."""
    return is_step(shape) and not shape["kind"].endswith(("Event", "Gateway"))


def can_wait(shape: Json) -> bool:
    """Return whether tokens stay at this shape without an incident."""
    waiting = ("intermediateCatchEvent", "eventBasedGateway", "parallelGateway", "inclusiveGateway")
    return is_activity(shape) or shape["kind"] in waiting


def find_bounds(box: Json) -> Rectangle:
    """Return the rectangle of a box from the view."""
    x, y, width, height = _unpack(box)
    return Rectangle(x, y, x + width, y + height)


def list_symbol_bounds(shape: Json) -> list[Rectangle]:
    """Return the space that an activity's icon and markers take."""
    return [Rectangle(x - 8, y - 7, x + 8, y + 7) for _, _, x, y in _list_symbols(shape)]


def draw_shape(shape: Json) -> list[Stroke]:
    """Return the paths of a shape."""
    kind, (x, y, width, height) = shape["kind"], _unpack(shape["box"])
    if kind in _AREAS:
        return _draw_area(shape)
    if kind == "textAnnotation":
        return [Stroke("aside", f"M{x + 10} {y}h-10v{height}h10")]
    if kind.endswith("Event"):
        strokes = _draw_event(shape)
    elif kind.endswith("Gateway"):
        diamond = f"M{x + width / 2:g} {y}L{x + width} {y + height / 2:g} {x + width / 2:g} {y + height} "
        symbol = _place("symbol" if kind == "eventBasedGateway" else "symbol bold", SYMBOLS.get(kind, ""), shape["box"])
        strokes = [Stroke("shape", f"{diamond}{x} {y + height / 2:g}z"), symbol]
    elif kind in _DATA:
        strokes = [Stroke("aside", f"M{x} {y}h{width - 10}l10 10v{height - 10}H{x}z")]
    else:
        return _draw_activity(shape)
    return strokes


def draw_edge(edge: Json) -> list[Stroke]:
    """Return the paths of an edge."""
    points, kind = edge["points"], edge["kind"]
    style = {"sequenceFlow": "flow", "messageFlow": "flow message"}.get(kind, "flow association")
    strokes = [Stroke(style, "M" + " ".join(f"{x} {y}" for x, y in points))]
    if kind in ("sequenceFlow", "messageFlow"):
        strokes.append(Stroke("arrow", "M0 0l-9-4.5v9z", _point_along(points[-1], points[-2], points[-1])))
    if edge["is_default"]:
        strokes.append(Stroke("flow", "M7 5l6-10", _point_along(points[0], points[0], points[1])))
    return strokes


def _draw_area(shape: Json) -> list[Stroke]:
    x, y, width, height = _unpack(shape["box"])
    outline = f"M{x} {y}h{width}v{height}H{x}z"
    if shape["kind"] == "group":
        return [Stroke("flow message", outline)]
    is_upright = shape["is_horizontal"]
    if shape["kind"] == "participant":
        outline += f"M{x + 30} {y}v{height}" if is_upright else f"M{x} {y + 30}h{width}"
    return [Stroke("aside", outline)]


def _draw_event(shape: Json) -> list[Stroke]:
    kind, box = shape["kind"], shape["box"]
    radius, dashes = min(box["width"], box["height"]) // 2, "" if shape["is_interrupting"] else " dashed"
    radii = [radius] if kind in ("startEvent", "endEvent") else [radius, max(radius - 3, 0)]
    style = "shape last" if kind == "endEvent" else f"shape{dashes}"
    strokes = [_place(style, f"M-{r} 0a{r} {r} 0 1 0 {2 * r} 0a{r} {r} 0 1 0-{2 * r} 0z", box) for r in radii]
    is_thrown = kind in ("endEvent", "intermediateThrowEvent")
    return [*strokes, _place("symbol filled" if is_thrown else "symbol", SYMBOLS.get(shape["symbol"], ""), box)]


def _draw_activity(shape: Json) -> list[Stroke]:
    kind, (x, y, width, height) = shape["kind"], _unpack(shape["box"])
    style = "shape" + (" call" if kind == "callActivity" else " dotted" if "event" in shape["markers"] else "")
    corner = "a10 10 0 0 1"
    outline = (
        f"M{x + 10} {y}h{width - 20}{corner} 10 10v{height - 20}{corner}-10 10H{x + 10}{corner}-10-10V{y + 10}"
        f"{corner} 10-10z"
    )
    symbols = (Stroke(style, path, f"translate({left} {top})") for style, path, left, top in _list_symbols(shape))
    return [Stroke(style, outline), *symbols]


def _list_symbols(shape: Json) -> list[tuple[str, str, int, int]]:
    """Return the style, path and middle of an activity's icon and markers."""
    kind, (x, y, width, height) = shape["kind"], _unpack(shape["box"])
    is_collapsed = kind == "callActivity" or shape["hidden_ids"]
    markers = [MARKERS[it] for it in (*shape["markers"], kind, "collapsed" if is_collapsed else "") if it in MARKERS]
    first = x + width // 2 - 8 * (len(markers) - 1)
    symbols = [("symbol", marker, first + 16 * index, y + height - 10) for index, marker in enumerate(markers)]
    if kind in TASK_SYMBOLS:
        symbols.append(("symbol filled" if kind == "sendTask" else "symbol", TASK_SYMBOLS[kind], x + 14, y + 12))
    return symbols


def _place(style: str, path: str, box: Json) -> Stroke:
    x, y, width, height = _unpack(box)
    return Stroke(style, path, f"translate({x + width / 2:g} {y + height / 2:g})")


def _point_along(at: list[int], start: list[int], end: list[int]) -> str:
    return f"translate({at[0]} {at[1]}) rotate({degrees(atan2(end[1] - start[1], end[0] - start[0])):.0f})"


def _unpack(box: Json) -> tuple[int, int, int, int]:
    return box["x"], box["y"], box["width"], box["height"]
