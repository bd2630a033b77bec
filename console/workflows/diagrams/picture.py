"""The BPMN picture: a diagram with the tokens, incidents and the taken path on it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from math import ceil
from typing import NamedTuple

from console.labels import count_of
from console.workflows.diagrams.label_layout import LabelLayout
from console.workflows.diagrams.shapes import Stroke, draw_edge, draw_shape, find_bounds, is_area, is_step
from console.workflows.diagrams.typesetting import Rectangle, TextLine, measure_text
from console.workflows.page import Json
from console.workflows.plots import find_unit

_PILE_ROWS = 3
_MAX_DOTS = 18
_DOT_PITCH = 8
# There is always room for a full pile, so that the picture keeps its size while the counts change.
_MARGIN = 10
_TOP_MARGIN = _PILE_ROWS * _DOT_PITCH
_SCALE = 1.2
# A mark has a sign, so that it does not depend on its colour. Of several on one shape, the first one shows.
_SIGNS = {"error": "×", "rerouted": "»", "unknown": "?", "warning": "!", "changed": "~", "added": "+", "selected": ""}


class ElementMark(NamedTuple):
    """Points an element out as one of the kinds in `_SIGNS`. `note` joins its tooltip, and `badge` labels its shape."""

    kind: str
    note: str = ""
    badge: str = ""


class StepTime(NamedTuple):
    """A step's label, and its shade from 0 to 3."""

    text: str
    shade: int


@dataclass(slots=True)
class PicturePart:
    """A drawing, with what the view knows about its element. `pile` is a path of dots."""

    element_id: str
    strokes: list[Stroke]
    lines: list[TextLine]
    style: str = ""
    title: str = ""
    url: str = ""
    pile: str = ""
    count: TextLine | None = None
    incidents: TextLine | None = None
    sign: TextLine | None = None
    badge: TextLine | None = None
    badge_width: int = 0


@dataclass(frozen=True, slots=True)
class Picture:
    """The parts in the order of drawing. A dot stands for `unit` tokens."""

    parts: list[PicturePart]
    view_box: str
    width: int
    height: int
    unit: int


def draw_picture(
    diagram: Json,
    counts: Mapping[str, Json] | None = None,
    link: Callable[[str], str] | None = None,
    *,
    taken_flows: Collection[str] | None = None,
    chosen: str = "",
    marks: Mapping[str, ElementMark] | None = None,
    links: Mapping[str, str] | None = None,
    times: Mapping[str, StepTime] | None = None,
) -> Picture | None:
    """Return a process's picture, or with `taken_flows` an instance's.

    All goes by element id. `link` is for the steps that have `counts`, and `links` for any shape or flow.
    """
    if not diagram.get("shapes"):
        return None
    counts, labels, taken = counts or {}, LabelLayout(diagram), set(taken_flows or ())
    marks, links = {chosen: ElementMark("selected"), **(marks or {})} if chosen else marks or {}, links or {}
    unit = find_unit(max((element["open_count"] for element in counts.values()), default=0), _MAX_DOTS)
    areas: list[PicturePart] = []
    edges: list[PicturePart] = []
    steps: list[PicturePart] = []
    boundary_events = [find_bounds(it["box"]) for it in diagram["shapes"] if it["kind"] == "boundaryEvent"]
    for shape in diagram["shapes"]:
        part = PicturePart(shape["id"], draw_shape(shape), labels.find_lines(shape), title=shape["name"])
        if is_step(shape) and shape["id"] in counts:
            _add_counts(part, shape, counts, unit)
            _uncover_names(part, shape, labels, dots=ceil(counts[shape["id"]]["open_count"] / unit))
            part.url = link(shape["id"]) if link else ""
        elif taken_flows is not None and is_step(shape):
            part.style = "later"
        box = shape["box"]
        if times and shape["id"] in times:
            part.style = f"{part.style} shade-{times[shape['id']].shade}".strip()
            _add_badge(part, shape, times[shape["id"]].text, boundary_events, labels)
        elif shape["id"] in marks:
            _add_badge(part, shape, marks[shape["id"]].badge, boundary_events, labels)
        _add_marks(part, [shape["id"], *shape["hidden_ids"]], (box["x"] + box["width"], box["y"]), marks, links)
        (areas if is_area(shape) else steps).append(part)
    for edge in sorted(diagram["edges"], key=lambda edge: edge["id"] in taken):
        style = "edge taken" if edge["id"] in taken else "edge"
        edges.append(PicturePart(edge["id"], draw_edge(edge), labels.find_lines(edge), style, edge["name"]))
        (x1, y1), (x2, y2) = edge["points"][:2]
        _add_marks(edges[-1], [edge["id"]], ((x1 + x2) // 2, (y1 + y2) // 2), marks, links)
    return _frame(diagram, [*areas, *edges, *steps], unit)


def _add_marks(
    part: PicturePart, ids: list[str], at: tuple[int, int], marks: Mapping[str, ElementMark], links: Mapping[str, str]
) -> None:
    part.url = next((links[it] for it in ids if it in links), part.url)
    found = sorted((marks[it] for it in ids if it in marks), key=lambda it: list(_SIGNS).index(it.kind))
    if found or part.url:
        notes = (it.note or it.kind.capitalize() for it in found if it.note or _SIGNS[it.kind])
        part.title = "\n".join([part.title or part.element_id, *notes])
    if found:
        sign = _SIGNS[found[0].kind]
        part.style = f"{part.style} {f'marked is-{found[0].kind}' if sign else 'chosen'}".strip()
        part.sign = TextLine(*at, sign) if sign else None


def _add_badge(
    part: PicturePart, shape: Json, text: str, boundary_events: list[Rectangle], labels: LabelLayout
) -> None:
    if not text:
        return
    box = shape["box"]
    part.badge_width = 6 * len(text) + 10
    x = box["x"] + (box["width"] - part.badge_width) // 2
    y = box["y"] + box["height"]
    if shape["kind"].endswith(("Event", "Gateway")):
        # Its symbol fills it. Above it may be its tokens or its activity, and below it is usually its name.
        above = [] if part.count or shape["kind"] == "boundaryEvent" else [box["y"] - 10]
        below_name = round(max([y, *(it.bounds.bottom for it in part.lines)])) + 9
        free = (
            it for it in (*above, y + 9) if not labels.covers_name(Rectangle(x, it - 7, x + part.badge_width, it + 8))
        )
        y = next(free, below_name)
    elif any(map(Rectangle(x, y - 7, x + part.badge_width, y + 8).overlaps, boundary_events)):
        # Boundary events are drawn over their activity, so the label moves into its upper right corner.
        x = box["x"] + box["width"] - part.badge_width - 4
        y = box["y"] + 11
    part.badge = TextLine(x, y, text)


def _add_counts(part: PicturePart, shape: Json, counts: Mapping[str, Json], unit: int) -> None:
    box, tokens = shape["box"], counts[shape["id"]]["open_count"]
    incidents = sum(counts[it]["incident_count"] for it in (shape["id"], *shape["hidden_ids"]) if it in counts)
    part.title = f"{shape['name'] or shape['id']}: {tokens:,} open"
    if tokens:
        dots, left, floor = ceil(tokens / unit), box["x"] + 8, box["y"] - 8
        places = (divmod(index, _PILE_ROWS) for index in range(dots))
        part.pile = "".join(f"M{left + column * _DOT_PITCH} {floor - row * _DOT_PITCH}h.01" for column, row in places)
        part.count = TextLine(left + ceil(dots / _PILE_ROWS) * _DOT_PITCH, floor + 4, f"{tokens:,}")
    if incidents:
        part.title += f", {count_of(incidents, 'incident')}"
        part.incidents = TextLine(box["x"] + box["width"], box["y"], str(incidents) if incidents < 100 else "99+")


def _uncover_names(part: PicturePart, shape: Json, labels: LabelLayout, dots: int) -> None:
    """Where a pile or its count would cover a name, show only the count, at a free corner of the shape."""
    if part.count is None:
        return
    count = part.count
    box = find_bounds(shape["box"])
    width = measure_text(count.text, count.size)

    def bounds_at(x: float, y: float) -> Rectangle:
        return Rectangle(x, y - count.size, x + width, y)

    pile = Rectangle(box.left + 4, count.y - min(dots, _PILE_ROWS) * _DOT_PITCH, count.x, count.y)
    if not labels.covers_name(pile, bounds_at(count.x, count.y)):
        return
    # A diamond leaves the corners of its box empty.
    inset = 10 if shape["kind"].endswith("Gateway") else -2
    left = box.left + inset - width
    corners = ((pile.left, count.y), (left, box.top + count.size), (box.right - inset, box.bottom), (left, box.bottom))
    for x, y in corners:
        if not labels.covers_name(bounds_at(x, y)):
            part.pile = ""
            part.count = TextLine(round(x), round(y), count.text)
            return


def _frame(diagram: Json, parts: list[PicturePart], unit: int) -> Picture:
    corners = [point for edge in diagram["edges"] for point in edge["points"]]
    for it in (line.bounds for part in parts for line in part.lines):
        corners += [(round(it.left), round(it.top)), (round(it.right), round(it.bottom))]
    for box in (shape["box"] for shape in diagram["shapes"]):
        corners += [(box["x"], box["y"] - _TOP_MARGIN), (box["x"] + box["width"] + _MARGIN, box["y"] + box["height"])]
    corners += [(it.badge.x + side, it.badge.y) for it in parts if it.badge for side in (0, it.badge_width)]
    corners += [(it.count.x, it.count.y) for it in parts if it.count and not it.pile]
    xs, ys = zip(*corners, strict=True)
    left, top = min(xs) - _MARGIN, min(ys) - _MARGIN
    width, height = max(xs) + _MARGIN - left, max(ys) + _MARGIN - top
    view_box = f"{left} {top} {width} {height}"
    return Picture(parts, view_box, round(width * _SCALE), round(height * _SCALE), unit)
