"""The BPMN picture: no name is clipped or covers another, and any element can be marked."""

from itertools import combinations

import pytest
from django.template.loader import render_to_string

from console.workflows.diagrams.picture import ElementMark, StepTime, draw_picture
from console.workflows.diagrams.shapes import find_bounds, list_symbol_bounds
from console.workflows.diagrams.symbols import TASK_SYMBOLS


def box(*numbers):
    return dict(zip(("x", "y", "width", "height"), numbers, strict=True))


def shape(element_id, kind, name, *numbers, **others):
    usual = {"label": None, "symbol": "", "markers": [], "hidden_ids": [], "is_expanded": False}
    usual |= {"is_interrupting": True, "is_horizontal": True}
    return {"id": element_id, "kind": kind, "name": name, "box": box(*numbers)} | usual | others


def make_diagram(name):
    shared = box(150, 70, 60, 14)
    shapes = [
        shape("task", "serviceTask", name, 0, 0, 100, 80, markers=["parallel"]),
        shape("late", "boundaryEvent", name, 62, 62, 36, 36),
        shape("end", "endEvent", name, 160, 22, 36, 36, label=shared),
        shape("inner", "subProcess", name, 400, 0, 100, 80, hidden_ids=["hidden", "other"]),
    ]
    flow = {"id": "flow", "kind": "sequenceFlow", "name": name, "points": [[100, 40], [160, 40]], "label": shared}
    return {"shapes": shapes, "edges": [flow | {"is_default": False}]}


@pytest.mark.parametrize(
    "name",
    ["Pay", "Ask the warehouse manager whether more may be sent", "W" * 30, "注文を確認する" * 3, "Überprüfung 📦"],
)
def test_names_are_whole_and_cover_nothing(name):
    diagram = make_diagram(name)
    picture = draw_picture(diagram)
    left, top, width, height = map(int, picture.view_box.split())
    for part in picture.parts:
        assert "".join(it.text for it in part.lines).replace(" ", "") == name.replace(" ", "")
        taken = [find_bounds(it["box"]) for it in diagram["shapes"] if it["id"] != part.element_id]
        taken += [bounds for it in diagram["shapes"] for bounds in list_symbol_bounds(it)]
        for bounds in (it.bounds for it in part.lines):
            assert left < bounds.left < bounds.right < left + width
            assert top < bounds.top < bounds.bottom < top + height
            assert not any(map(bounds.overlaps, taken))
    lines = [line.bounds for part in picture.parts for line in part.lines]
    assert not any(one.overlaps(other) for one, other in combinations(lines, 2))


@pytest.mark.parametrize("size", [0, 80])
def test_a_name_that_cannot_fit_its_task_is_shortened_and_whole_in_the_tooltip(size):
    (part,) = draw_picture({"shapes": [shape("a", "userTask", "word " * 40, 0, 0, size, size)], "edges": []}).parts
    assert (part.lines[-1].text[-1], part.title) == ("…", "word " * 40)


def test_each_kind_of_task_has_its_own_icon():
    kinds = ("service", "user", "manual", "send", "receive", "script", "businessRule")
    assert len({TASK_SYMBOLS[f"{it}Task"] for it in kinds}) == len(kinds)


def test_flows_and_hidden_elements_are_marked_and_linked():
    marks = {"flow": ElementMark("added"), "hidden": ElementMark("warning"), "other": ElementMark("error", "<b>No</b>")}
    picture = draw_picture(make_diagram(""), marks=marks, links={"other": "#first"}, chosen="task")
    assert {it.element_id: (it.style, it.url) for it in picture.parts if it.style} == {
        "flow": ("edge marked is-added", ""),
        "inner": ("marked is-error", "#first"),
        "task": ("chosen", ""),
    }
    html = render_to_string("console/workflows/parts/picture.html", {"picture": picture, "live": ""})
    assert "<title>inner\n&lt;b&gt;No&lt;/b&gt;\nWarning</title>" in html


@pytest.mark.parametrize("kind", ["exclusiveGateway", "parallelGateway"])
@pytest.mark.parametrize("tokens", [3, 50, 1025])
def test_the_tokens_at_a_gateway_leave_its_name_readable(kind, tokens):
    diagram = {"shapes": [shape("large", kind, "Large order?", 100, 100, 50, 50)], "edges": []}
    (part,) = draw_picture(diagram, {"large": {"open_count": tokens, "incident_count": 0}}).parts
    assert (part.count.text, part.pile) == (f"{tokens:,}", "")
    assert part.count.y - part.count.size >= max(it.bounds.bottom for it in part.lines)


def test_a_boundary_event_does_not_cover_the_time_of_its_task():
    picture = draw_picture(make_diagram("Pay"), times={"task": StepTime("1 min 30 s", 1)})
    (task,) = (it for it in picture.parts if it.badge)
    assert 0 < task.badge.y + 8 < min(62, *(it.bounds.top for it in task.lines))
    assert 0 < task.badge.x < task.badge.x + task.badge_width < 100


@pytest.mark.parametrize(("element_id", "top", "bottom"), [("late", 62, 98), ("end", 22, 58)])
def test_a_time_leaves_an_events_symbol_free(element_id, top, bottom):
    picture = draw_picture(make_diagram("Pay"), times={element_id: StepTime("12× 1 min", 1)})
    (time,) = (it.badge for it in picture.parts if it.badge)
    assert time.y + 8 <= top or time.y - 7 >= bottom
