"""Turns a monitor's process into the shapes of its SVG picture."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise

from console.labels import count_of
from console.monitors.discovery import END, START, Discovery
from console.monitors.layout import ARROW_LENGTH, Edge, GraphNode, Point, Route, lay_out
from console.monitors.text_metrics import NAME_SIZE, NOTE_SIZE, format_wait, measure, shorten, wrap
from console.workflows.page import Json

_COLUMNS = 26
_PADDING = 12
_LINE_HEIGHT = 16
_MARK_WIDTH = 14
_MIN_BOX_WIDTH = 150
_CIRCLE = 28
_MARGIN = 6
_THINNEST, _THICKEST = 1, 4


@dataclass(frozen=True, slots=True)
class Text:
    """A text with its CSS class, placed within a box. One that is a state has that state's mark before it."""

    style: str
    x: int
    y: int
    text: str


@dataclass(frozen=True, slots=True)
class Box:
    """An activity."""

    corner: Point
    node: GraphNode
    style: str
    texts: list[Text]
    title: str
    url: str


@dataclass(frozen=True, slots=True)
class Arrow:
    """A path. `line` and `head` are SVG path data."""

    line: str
    head: str
    thickness: str
    label: Point
    count: str
    wait: str
    is_return: bool


@dataclass(frozen=True, slots=True)
class GraphPicture:
    """A whole picture. `start` and `end` are the corners of its circles, and it has no end while no case has one."""

    boxes: list[Box]
    arrows: list[Arrow]
    start: Point
    end: Point | None
    view_box: str
    width: int
    height: int
    hidden_count: int


def draw_graph(discovery: Discovery, percentage: int, link: Callable[[Json], str]) -> GraphPicture:
    """Draw what at least this percentage of the cases do. `link` gives an activity's address, or ""."""
    activities, paths = discovery.select(percentage)
    width = max((_measure_box(it) for it in activities), default=0)
    texts = {it["id"]: _write_box(it, width) for it in activities}
    nodes = {name: GraphNode(name, width, lines[-1].y + 10) for name, lines in texts.items()}
    edges = {
        Edge(it["source"], it["target"], it["count"], measure(" ".join(_label(it)), NOTE_SIZE)): it for it in paths
    }
    layout = lay_out(
        [GraphNode(START, _CIRCLE, _CIRCLE), *nodes.values(), GraphNode(END, _CIRCLE, _CIRCLE)], list(edges)
    )
    most = max((it["count"] for it in paths), default=1)
    outer_width, outer_height = layout.width + 2 * _MARGIN, layout.height
    return GraphPicture(
        boxes=[
            Box(layout.corners[it["id"]], nodes[it["id"]], _style(it), texts[it["id"]], _describe(it), link(it))
            for it in sorted(activities, key=lambda it: layout.corners[it["id"]][::-1])
        ],
        arrows=[_draw_arrow(path, layout.routes[edge], most) for edge, path in reversed(edges.items())],
        start=layout.corners[START],
        end=layout.corners[END] if any(it["target"] == END for it in paths) else None,
        view_box=f"{-_MARGIN} 0 {outer_width} {outer_height}",
        width=outer_width,
        height=outer_height,
        hidden_count=len(discovery.paths) - len(paths),
    )


def _states(activity: Json) -> list[tuple[str, str]]:
    """Return the style and the words for the cases that stand at an activity."""
    stuck = activity["stuck_count"]
    counts = {"stuck": stuck, "waiting": max(activity["open_count"] - stuck, 0)}
    return [(state, f"{count:,} {state}") for state, count in counts.items() if count]


def _measure_box(activity: Json) -> int:
    widths = [measure(line, NAME_SIZE) for line in wrap(activity["name"], _COLUMNS)]
    widths.append(measure(f"{shorten(activity['system'], _COLUMNS)}  {activity['count']:,}", NOTE_SIZE))
    widths.append(sum(_MARK_WIDTH + measure(f"{text} ", NOTE_SIZE) for _, text in _states(activity)))
    # An even width puts the middle on a whole pixel.
    return max(_MIN_BOX_WIDTH, max(widths) // 2 * 2 + 2 * _PADDING)


def _write_box(activity: Json, width: int) -> list[Text]:
    texts, y = [], 3 + _LINE_HEIGHT
    for line in wrap(activity["name"], _COLUMNS):
        texts.append(Text("name", _PADDING, y, line))
        y += _LINE_HEIGHT
    texts.append(Text("system", _PADDING, y, shorten(activity["system"], _COLUMNS)))
    texts.append(Text("steps", width - _PADDING, y, f"{activity['count']:,}"))
    x = _PADDING
    for state, text in _states(activity):
        texts.append(Text(state, x + _MARK_WIDTH, y + _LINE_HEIGHT + 1, text))
        x += _MARK_WIDTH + measure(f"{text} ", NOTE_SIZE)
    return texts


def _style(activity: Json) -> str:
    return ("outside" if activity["kind"] == "event" else "inside") + (" held" if activity["stuck_count"] else "")


def _describe(activity: Json) -> str:
    facts = [count_of(activity["count"], "step"), *(text for _, text in _states(activity))]
    return f"{activity['name']} in {activity['system']}: {', '.join(facts)}"


def _label(path: Json) -> tuple[str, str]:
    return f"{path['count']:,}", "" if path["typical_ms"] is None else f"· {format_wait(path['typical_ms'])}"


def _draw_arrow(path: Json, route: Route, most: int) -> Arrow:
    thickness = _THINNEST + (_THICKEST - _THINNEST) * (path["count"] / most) ** 0.75
    *points, (x, y) = route.points
    # The last piece is straight: across for a loop, and otherwise up or down.
    dx, dy = ((to > start) - (to < start) for start, to in zip(points[-1], (x, y), strict=True))
    base_x, base_y, half = x - dx * ARROW_LENGTH, y - dy * ARROW_LENGTH, round(3 + thickness / 2, 1)
    head = f"M{x} {y}L{base_x + dy * half:g} {base_y + dx * half:g}L{base_x - dy * half:g} {base_y - dx * half:g}z"
    trace = _trace_loop if path["source"] == path["target"] else _trace
    line = trace([*points, (base_x, base_y)])
    return Arrow(line, head, f"{thickness:.1f}", route.label, *_label(path), path["is_return"])


def _trace(points: list[Point]) -> str:
    pieces = (
        f"V{y}" if x == from_x else f"C{from_x} {(from_y + y) // 2} {x} {(from_y + y) // 2} {x} {y}"
        for (from_x, from_y), (x, y) in pairwise(points)
    )
    return f"M{points[0][0]} {points[0][1]}{''.join(pieces)}"


def _trace_loop(points: list[Point]) -> str:
    (side, bottom), (far, _), (_, top), (base, _) = points
    radius = (bottom - top) // 2
    return f"M{side} {bottom}H{far - radius}A{radius} {radius} 0 0 0 {far - radius} {top}H{base}"
