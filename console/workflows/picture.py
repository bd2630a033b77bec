"""The BPMN picture: a diagram with the tokens, incidents and the taken path on it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from math import ceil

from console.workflows.page import Json
from console.workflows.plots import find_unit
from console.workflows.shapes import Drawing, TextLine, draw_edge, draw_shape, is_area, is_step
from console.workflows.words import count_of

_PILE_ROWS = 3
_MAX_DOTS = 18
_DOT_PITCH = 8
# There is always room for a full pile, so that the picture keeps its size while the counts change.
_MARGIN = 10
_TOP_MARGIN = _PILE_ROWS * _DOT_PITCH + _MARGIN
_SCALE = 1.2
# A wider picture would be too small to read if it were shrunk to the page.
_MAX_FITTING_WIDTH = 1600


@dataclass(slots=True)
class PicturePart:
    """A drawing, with what the view knows about its element. `pile` is a path of dots."""

    drawing: Drawing
    style: str = ""
    title: str = ""
    url: str = ""
    pile: str = ""
    count: TextLine | None = None
    incidents: TextLine | None = None


@dataclass(frozen=True, slots=True)
class Picture:
    """The parts in the order of drawing. A dot stands for `unit` tokens."""

    parts: list[PicturePart]
    view_box: str
    width: int
    height: int
    unit: int
    can_fit: bool


def draw_picture(
    diagram: Json,
    counts: Mapping[str, Json],
    link: Callable[[str], str],
    *,
    taken_flows: Collection[str] | None = None,
    chosen: str = "",
) -> Picture | None:
    """Return a process's picture, or with `taken_flows` an instance's. `counts` and `link` go by element id."""
    if not diagram.get("shapes"):
        return None
    unit = find_unit(max((element["open_count"] for element in counts.values()), default=0), _MAX_DOTS)
    areas: list[PicturePart] = []
    steps: list[PicturePart] = []
    for shape in diagram["shapes"]:
        part = PicturePart(draw_shape(shape))
        if is_step(shape) and shape["id"] in counts:
            _add_counts(part, shape, counts, unit)
            part.url, part.style = link(shape["id"]), "chosen" if shape["id"] == chosen else ""
        elif taken_flows is not None and is_step(shape):
            part.style = "later"
        (areas if is_area(shape) else steps).append(part)
    taken = set(taken_flows or ())
    edges = [
        PicturePart(draw_edge(edge), "edge taken" if edge["id"] in taken else "edge")
        for edge in sorted(diagram["edges"], key=lambda edge: edge["id"] in taken)
    ]
    return _frame(diagram, [*areas, *edges, *steps], unit)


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


def _frame(diagram: Json, parts: list[PicturePart], unit: int) -> Picture:
    corners = [point for edge in diagram["edges"] for point in edge["points"]]
    corners += [corner for part in parts for line in part.drawing.lines for corner in line.corners]
    for box in (shape["box"] for shape in diagram["shapes"]):
        corners += [(box["x"], box["y"] - _TOP_MARGIN), (box["x"] + box["width"] + _MARGIN, box["y"] + box["height"])]
    xs, ys = zip(*corners, strict=True)
    left, top = min(xs) - _MARGIN, min(ys)
    width, height = max(xs) + _MARGIN - left, max(ys) + _MARGIN - top
    view_box = f"{left} {top} {width} {height}"
    return Picture(parts, view_box, round(width * _SCALE), round(height * _SCALE), unit, width <= _MAX_FITTING_WIDTH)
