"""Turns each shape and edge of the view's diagram into SVG paths and lines of text."""

from __future__ import annotations

import textwrap
from dataclasses import dataclass, field
from math import atan2, degrees

from console.workflows.page import Json
from console.workflows.symbols import MARKERS, SYMBOLS, TASK_SYMBOLS

# The typeface's letters are about equally wide. These match the sizes in picture.css.
_LETTER_WIDTH = 6.3
_LINE_HEIGHT = 14
_LABEL_WIDTH = 104
_MAX_LABEL_LINES = 4
_AREAS = ("participant", "lane", "group")
_DATA = ("dataObjectReference", "dataStoreReference", "dataInput", "dataOutput")


@dataclass(frozen=True, slots=True)
class Stroke:
    """A path with its CSS classes."""

    style: str
    path: str
    transform: str = ""


@dataclass(frozen=True, slots=True)
class TextLine:
    """A line of text, centred on x."""

    x: int
    y: int
    text: str
    is_upright: bool = False

    @property
    def corners(self) -> list[tuple[int, int]]:
        """Two opposite corners of the space that it takes."""
        half = 0 if self.is_upright else round(len(self.text) * _LETTER_WIDTH / 2)
        return [(self.x - half, self.y - _LINE_HEIGHT), (self.x + half, self.y + 4)]


@dataclass(slots=True)
class Drawing:
    """A shape or an edge."""

    strokes: list[Stroke] = field(default_factory=list)
    lines: list[TextLine] = field(default_factory=list)


def is_step(shape: Json) -> bool:
    """Return whether a token can pass this shape."""
    return shape["kind"] not in (*_AREAS, *_DATA, "textAnnotation")


def is_area(shape: Json) -> bool:
    """Return whether other shapes and edges lie on top of this one."""
    return bool(shape["kind"] in _AREAS or shape["is_expanded"])


def draw_shape(shape: Json) -> Drawing:
    """Return the drawing of a shape."""
    kind, (x, y, width, height) = shape["kind"], _unpack(shape["box"])
    if kind in _AREAS:
        return _draw_area(shape)
    if kind == "textAnnotation":
        lines = _wrap(shape["name"], x + width // 2, y + height // 2, width, max(height // _LINE_HEIGHT, 2))
        return Drawing([Stroke("aside", f"M{x + 10} {y}h-10v{height}h10")], lines)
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
    # Flows leave a boundary event and a gateway downwards.
    left = x - 38 if kind == "boundaryEvent" else x
    top = y - 22 if kind.endswith("Gateway") else y + height + 6
    usual = {"x": left, "y": top, "width": width, "height": _LINE_HEIGHT}
    label = shape["label"] or usual
    return Drawing(strokes, _write_label(shape["name"], label, is_above=label["y"] + label["height"] <= y))


def draw_edge(edge: Json) -> Drawing:
    """Return the drawing of an edge."""
    points, kind = edge["points"], edge["kind"]
    style = {"sequenceFlow": "flow", "messageFlow": "flow message"}.get(kind, "flow association")
    strokes = [Stroke(style, "M" + " ".join(f"{x} {y}" for x, y in points))]
    if kind in ("sequenceFlow", "messageFlow"):
        strokes.append(Stroke("arrow", "M0 0l-9-4.5v9z", _point_along(points[-1], points[-2], points[-1])))
    if edge["is_default"]:
        strokes.append(Stroke("flow", "M7 5l6-10", _point_along(points[0], points[0], points[1])))
    (x1, y1), (x2, y2) = points[-2:]
    usual = {"x": (x1 + x2) // 2, "y": (y1 + y2) // 2 - 20, "width": 0, "height": _LINE_HEIGHT}
    return Drawing(strokes, _write_label(edge["name"], edge["label"] or usual))


def _draw_area(shape: Json) -> Drawing:
    x, y, width, height = _unpack(shape["box"])
    outline = f"M{x} {y}h{width}v{height}H{x}z"
    if shape["kind"] == "group":
        return Drawing([Stroke("flow message", outline)])
    is_upright = shape["is_horizontal"]
    if shape["kind"] == "participant":
        outline += f"M{x + 30} {y}v{height}" if is_upright else f"M{x} {y + 30}h{width}"
    name = _shorten(shape["name"], height if is_upright else width)
    line = TextLine(x + 19, y + height // 2, name, True) if is_upright else TextLine(x + width // 2, y + 19, name)
    return Drawing([Stroke("aside", outline)], [line])


def _draw_event(shape: Json) -> list[Stroke]:
    kind, box = shape["kind"], shape["box"]
    radius, dashes = min(box["width"], box["height"]) // 2, "" if shape["is_interrupting"] else " dashed"
    radii = [radius] if kind in ("startEvent", "endEvent") else [radius, max(radius - 3, 0)]
    style = "shape last" if kind == "endEvent" else f"shape{dashes}"
    strokes = [_place(style, f"M-{r} 0a{r} {r} 0 1 0 {2 * r} 0a{r} {r} 0 1 0-{2 * r} 0z", box) for r in radii]
    is_thrown = kind in ("endEvent", "intermediateThrowEvent")
    return [*strokes, _place("symbol filled" if is_thrown else "symbol", SYMBOLS.get(shape["symbol"], ""), box)]


def _draw_activity(shape: Json) -> Drawing:
    kind, (x, y, width, height) = shape["kind"], _unpack(shape["box"])
    style = "shape" + (" call" if kind == "callActivity" else " dotted" if "event" in shape["markers"] else "")
    corner = "a10 10 0 0 1"
    outline = (
        f"M{x + 10} {y}h{width - 20}{corner} 10 10v{height - 20}{corner}-10 10H{x + 10}{corner}-10-10V{y + 10}"
        f"{corner} 10-10z"
    )
    strokes = [Stroke(style, outline)]
    if kind in TASK_SYMBOLS:
        strokes.append(Stroke("symbol", TASK_SYMBOLS[kind], f"translate({x + 14} {y + 13})"))
    is_collapsed = kind == "callActivity" or shape["hidden_ids"]
    markers = [MARKERS[it] for it in (*shape["markers"], kind, "collapsed" if is_collapsed else "") if it in MARKERS]
    for index, marker in enumerate(markers):
        left = x + width // 2 + 16 * index - 8 * (len(markers) - 1)
        strokes.append(Stroke("symbol", marker, f"translate({left} {y + height - 10})"))
    if shape["is_expanded"]:
        return Drawing(strokes, [TextLine(x + width // 2, y + 18, _shorten(shape["name"], width - 20))])
    max_lines = max((height - 10) // _LINE_HEIGHT, 1)
    return Drawing(strokes, _wrap(shape["name"], x + width // 2, y + height // 2, width - 10, max_lines))


def _write_label(text: str, box: Json, *, is_above: bool = False) -> list[TextLine]:
    """A label may outgrow its box, which was measured in a narrower typeface. It grows away from its shape."""
    x, y, width, height = _unpack(box)
    lines = _split(text, max(round(width * 1.25), _LABEL_WIDTH), _MAX_LABEL_LINES)
    top = y + height - len(lines) * _LINE_HEIGHT if is_above else y
    return [TextLine(x + width // 2, top + 11 + index * _LINE_HEIGHT, line) for index, line in enumerate(lines)]


def _wrap(text: str, x: int, y: int, width: int, max_lines: int) -> list[TextLine]:
    lines = _split(text, width, max_lines)
    first = y + 4 - (len(lines) - 1) * _LINE_HEIGHT // 2
    return [TextLine(x, first + index * _LINE_HEIGHT, line) for index, line in enumerate(lines)]


def _split(text: str, width: int, max_lines: int) -> list[str]:
    return textwrap.wrap(text, max(int(width / _LETTER_WIDTH), 4), max_lines=max_lines, placeholder="…")


def _shorten(text: str, width: int) -> str:
    return "".join(_split(text, width, 1))


def _place(style: str, path: str, box: Json) -> Stroke:
    x, y, width, height = _unpack(box)
    return Stroke(style, path, f"translate({x + width / 2:g} {y + height / 2:g})")


def _point_along(at: list[int], start: list[int], end: list[int]) -> str:
    return f"translate({at[0]} {at[1]}) rotate({degrees(atan2(end[1] - start[1], end[0] - start[0])):.0f})"


def _unpack(box: Json) -> tuple[int, int, int, int]:
    return box["x"], box["y"], box["width"], box["height"]
