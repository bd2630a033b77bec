"""Finds a place for each name in a diagram, where it covers no other name, no shape and no symbol.

A model's own places were measured in a narrower typeface, and some overlap. They are only the first choice.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import pairwise, product
from math import hypot

from console.workflows.diagrams.shapes import can_wait, find_bounds, is_activity, is_area, list_symbol_bounds
from console.workflows.diagrams.typesetting import TEXT_SIZE, Rectangle, TextLine, measure_longest_word, wrap_text
from console.workflows.page import Json

_SIZES = (TEXT_SIZE, 10, 9, 8)
_LABEL_WIDTH = 104
_BAND = 30
_SHIFTS = sorted(product(range(-96, 97, 8), range(-84, 85, 7)), key=lambda shift: hypot(*shift))
# So far, a label also moves to get off a line.
_NEAR_SHIFTS = [it for it in _SHIFTS if hypot(*it) <= 26]
# Bounds the time for a model whose elements lie on a heap. Its remaining labels stay where the model has them.
_MAX_COMPARISONS = 1_000_000


class _Space:
    """The rectangles that are taken, in a grid."""

    def __init__(self, cell: float) -> None:
        self.comparisons = 0
        self._cell = cell
        self._taken: dict[tuple[int, int], list[Rectangle]] = defaultdict(list)

    def take(self, rectangles: Iterable[Rectangle]) -> None:
        for rectangle in rectangles:
            for cell in self._list_cells(rectangle):
                self._taken[cell].append(rectangle)

    def is_free(self, rectangles: Iterable[Rectangle], within: Rectangle | None = None) -> bool:
        for rectangle in rectangles if self.comparisons < _MAX_COMPARISONS else ():
            for cell in self._list_cells(rectangle):
                self.comparisons += 5 + len(self._taken[cell])
                if any(it.overlaps(rectangle) and it != within for it in self._taken[cell]):
                    return False
        return True

    def _list_cells(self, rectangle: Rectangle) -> Iterator[tuple[int, int]]:
        left, top, right, bottom = (int(it // self._cell) for it in rectangle)
        return product(range(left, right + 1), range(top, bottom + 1))


class LabelLayout:
    """Places the names of one diagram. Counts do not matter, so no name moves when a page is refreshed."""

    def __init__(self, diagram: Json) -> None:
        shapes, edges = diagram["shapes"], diagram["edges"]
        paths = [*(it["points"] for it in edges), *(_outline(find_bounds(it["box"])) for it in shapes if is_area(it))]
        pieces = [
            Rectangle(min(x1, x2) - 1, min(y1, y2) - 1, max(x1, x2) + 1, max(y1, y2) + 1)
            for path in paths
            for (x1, y1), (x2, y2) in pairwise(path)
            if x1 == x2 or y1 == y2
        ]
        boxes = [find_bounds(it["box"]) for it in shapes]
        cell = max(120, *((it.right - it.left + it.bottom - it.top) / 24 for it in (*boxes, *pieces)))
        self._solids, self._strokes = _Space(cell), _Space(cell)
        self._names = _Space(cell)
        self._strokes.take(pieces)
        for shape, box in zip(shapes, boxes, strict=True):
            self._solids.take(list_symbol_bounds(shape))
            if not is_area(shape) and shape["kind"] != "textAnnotation":
                self._solids.take([box])
        self._lines: dict[int, list[TextLine]] = {}
        named = [it for it in shapes if it["name"]]
        # A name within a shape has the least choice.
        for shape in (it for it in named if is_area(it) or is_activity(it)):
            self._keep(shape, self._write_on_area(shape) if is_area(shape) else self._write_within(shape))
        piles = (box for shape, box in zip(shapes, boxes, strict=True) if can_wait(shape))
        self._solids.take(Rectangle(it.left + 4, it.top - 16, it.left + 34, it.top) for it in piles)
        for shape in sorted(named, key=lambda it: it["kind"] != "textAnnotation"):
            if id(shape) not in self._lines:
                self._keep(shape, self._write_beside(shape))
        for edge in (it for it in edges if it["name"]):
            (x1, y1), (x2, y2) = edge["points"][-2:]
            usual = {"x": (x1 + x2) // 2, "y": (y1 + y2) // 2 - 18, "width": 0, "height": 14}
            self._keep(edge, self._write_near(edge["name"], edge["label"] or usual, 0.5 if edge["label"] else 1))

    def find_lines(self, element: Json) -> list[TextLine]:
        """Return the lines of one of the diagram's shapes or edges. A model may draw an element twice."""
        return self._lines.get(id(element), [])

    def covers_name(self, *rectangles: Rectangle) -> bool:
        """Return whether something that is drawn there would cover a name."""
        return not self._names.is_free(rectangles)

    def _keep(self, element: Json, lines: list[TextLine]) -> None:
        self._lines[id(element)] = lines
        self._solids.take(it.bounds for it in lines)
        self._names.take(it.bounds for it in lines)

    def _write_within(self, shape: Json) -> list[TextLine]:
        box, lines = find_bounds(shape["box"]), []
        height = box.bottom - box.top - 4
        for size, texts in _list_wraps(shape["name"], box.right - box.left - 8, height):
            spare = max(int(height - len(texts) * (size + 3)) // 2, 0)
            for shift in sorted(range(-min(spare, 24), min(spare, 24) + 1), key=abs):
                lines = _stack(texts, size, (box.left + box.right) / 2, box.top + 2 + spare + shift)
                if self._solids.is_free((it.bounds for it in lines), within=box):
                    return lines
        return lines

    def _write_on_area(self, shape: Json) -> list[TextLine]:
        left, top, right, bottom = box = find_bounds(shape["box"])
        if shape["kind"] == "participant" and bottom - top <= 100 and self._solids.is_free([box]):
            return self._write_within(shape)
        if shape["kind"] in ("participant", "lane") and shape["is_horizontal"]:
            size, texts = next(_list_wraps(shape["name"], bottom - top - 6, _BAND))
            lines = _stack(texts, size, (top + bottom) / 2, left + (_BAND - len(texts) * (size + 3)) / 2)
            return [TextLine(it.y, it.x, it.text, size, is_upright=True) for it in lines]
        size, texts = next(_list_wraps(shape["name"], right - left - 20, _BAND))
        return self._move_aside([_stack(texts, size, (left + right) / 2, top + (_BAND - len(texts) * (size + 3)) / 2)])

    def _write_beside(self, shape: Json) -> list[TextLine]:
        kind, box = shape["kind"], shape["box"]
        if kind == "textAnnotation":
            width = max(box["width"] - 6, 60)
            middle, centre = box["x"] + 5 + width / 2, box["y"] + box["height"] / 2
            wraps = ((size, wrap_text(shape["name"], width, size)) for size in _SIZES[:3])
            return self._move_aside([_stack(it, size, middle, centre - len(it) * (size + 3) / 2) for size, it in wraps])
        # Flows leave a boundary event and a gateway downwards.
        left = box["x"] - 38 * (kind == "boundaryEvent")
        top = box["y"] - 22 if kind.endswith("Gateway") else box["y"] + box["height"] + 6
        label = shape["label"] or {"x": left, "y": top, "width": box["width"], "height": 14}
        return self._write_near(shape["name"], label, label["y"] + label["height"] <= box["y"])

    def _write_near(self, text: str, box: Json, upwards: float) -> list[TextLine]:
        """`upwards` is the share of its additional height by which a label grows at the top."""
        choices, usual = [], max(box["width"] * 1.25, _LABEL_WIDTH)
        for size, width in ((TEXT_SIZE, usual), (TEXT_SIZE, 70), (9, 80)):
            texts = wrap_text(text, max(width, min(measure_longest_word(text, size), 200)), size)
            top = box["y"] - (len(texts) * (size + 3) - box["height"]) * upwards
            choices.append(_stack(texts, size, box["x"] + box["width"] / 2, top))
        return self._move_aside(choices)

    def _move_aside(self, choices: list[list[TextLine]]) -> list[TextLine]:
        """Return the first choice that is free nearby, or else the nearest that only crosses lines."""
        measured = [(lines, [it.bounds for it in lines]) for lines in choices]
        nearby = ((choice, shift, True) for choice in measured for shift in _NEAR_SHIFTS)
        further = ((choice, shift, False) for shift in _SHIFTS for choice in measured)
        for attempts in (nearby, further):
            for (lines, bounds), (x, y), avoids_lines in attempts:
                moved = [Rectangle(it.left + x - 2, it.top + y, it.right + x + 2, it.bottom + y) for it in bounds]
                if self._solids.is_free(moved) and (not avoids_lines or self._strokes.is_free(moved)):
                    return [it._replace(x=it.x + x, y=it.y + y) for it in lines]
        return choices[0]


def _list_wraps(text: str, width: float, height: float) -> Iterator[tuple[int, list[str]]]:
    """Yield sizes with lines that fit: with whole words, then with broken ones, and at last shortened."""
    for size in sorted(_SIZES, key=lambda size: measure_longest_word(text, size) > width):
        if len(lines := wrap_text(text, width, size)) * (size + 3) <= height:
            yield size, lines
    size = _SIZES[-1]
    for count in range(max(min(int(height // (size + 3)), len(lines)), 1), 0, -1):
        yield size, wrap_text(text, width, size, count)


def _stack(texts: list[str], size: int, middle: float, top: float) -> list[TextLine]:
    return [TextLine(round(middle), round(top) + size + row * (size + 3), it, size) for row, it in enumerate(texts)]


def _outline(box: Rectangle) -> list[tuple[float, float]]:
    left, top, right, bottom = box
    return [(left, top), (right, top), (right, bottom), (left, bottom), (left, top)]
