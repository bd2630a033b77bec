"""A diagram has every element and flow, from the model's own layout or from an automatic one."""

from itertools import combinations, pairwise
from pathlib import Path

import pytest
from flowplane_engine.languages.diagram.shapes import Box
from flowplane_engine.previews.drawing import MAX_PARTS, draw
from flowplane_engine.protocol.refusals import Refused
from tests.languages.bpmn import build as b

ORDER = (Path(__file__).parents[4] / "examples/order_fulfilment/order_fulfilment.bpmn").read_bytes()
DI = 'xmlns="http://www.omg.org/spec/BPMN/20100524/DI"'


def shapes_of(diagram):
    return {shape.id: shape for shape in diagram["shapes"]}


def drawn(element_id, x, width=100, **attributes):
    return b.tag("BPMNShape", b.tag("Bounds", x=x, y=0, width=width, height=80), bpmnElement=element_id, **attributes)


def test_the_models_own_layout_is_used():
    diagram = draw(ORDER, "order-fulfilment")
    late = shapes_of(diagram)["shipment-is-late"]
    assert not diagram["is_automatic"]
    assert (late.box, late.label) == (Box(752, 182, 36, 36), Box(778, 222, 82, 14))
    assert (late.kind, late.symbol, late.is_interrupting) == ("boundaryEvent", "timer", False)
    assert shapes_of(diagram)["refund-payment"].markers == ["compensation"]
    assert {edge.kind for edge in diagram["edges"]} == {"sequenceFlow", "association"}


@pytest.mark.parametrize("value", ["", "NaN", "inf", "1e30", "left"])
def test_an_unusable_coordinate_gives_an_automatic_layout(value):
    diagram = draw(ORDER.replace(b'x="752"', f'x="{value}"'.encode()), "order-fulfilment")
    assert diagram["is_automatic"]
    assert shapes_of(diagram).keys() == shapes_of(draw(ORDER, "order-fulfilment")).keys()


@pytest.mark.parametrize(("is_expanded", "hidden"), [(True, []), (False, ["inner"])])
def test_pools_come_first_and_a_collapsed_subprocess_names_what_it_hides(is_expanded, hidden):
    shapes = drawn("inner", 60) + drawn("sub", 50, 200, isExpanded=is_expanded) + drawn("pool", 0, 400)
    extra = b.tag("collaboration", b.tag("participant", id="pool", name="Shop", processRef="process"), id="all")
    extra += f"<BPMNDiagram {DI}><BPMNPlane>{shapes}</BPMNPlane></BPMNDiagram>"
    diagram = draw(b.resource(b.definition(b.subprocess("sub", b.task("inner"))), extra=extra), "process")
    assert list(shapes_of(diagram)) == ["pool", "sub", *(["inner"] if is_expanded else [])]
    assert shapes_of(diagram)["sub"].hidden_ids == hidden


def test_in_an_automatic_layout_nothing_overlaps():
    model = b.process(
        *(b.start(), b.exclusive("choose"), b.task("a"), b.task("b"), b.exclusive("again"), b.end()),
        ["choose", b.subprocess("sub", b.start("in"), b.task("inner"), b.end("out")), "again"],
        ["choose", "again", "choose"],
        [b.boundary("late", "a", b.timer("PT1M")), b.task("remind"), "again"],
    )
    diagram = draw(model, "process")
    boxes = {name: shape.box for name, shape in shapes_of(diagram).items()}

    def overlap(one, other):
        return one.x < other.right and other.x < one.right and one.y < other.bottom and other.y < one.bottom

    pairs = {frozenset(pair) for pair in combinations(boxes, 2) if overlap(*map(boxes.get, pair))}
    assert pairs == set(map(frozenset, [("a", "late"), ("sub", "in"), ("sub", "inner"), ("sub", "out")]))
    assert len(diagram["edges"]) == 13
    for edge in diagram["edges"]:
        for (x1, y1), (x2, y2) in pairwise(edge.points):
            line = Box(min(x1, x2), min(y1, y2), abs(x2 - x1), abs(y2 - y1))
            crossed = [name for name, box in boxes.items() if overlap(line, box)]
            assert crossed == (["sub"] if edge.id in ("in-to-inner", "inner-to-out") else []), edge.id


def test_the_longest_chain_is_drawn_and_a_longer_one_is_refused():
    tasks = [b.task(f"task{number}") for number in range(MAX_PARTS // 2)]
    assert len(draw(b.process(*tasks), "process")["shapes"]) == len(tasks)
    with pytest.raises(Refused, match="at most 2,000"):
        draw(b.process(*tasks, b.end()), "process")


@pytest.mark.parametrize("has_plane", [True, False])
def test_a_collapsed_subprocess_is_drawn_by_itself(has_plane):
    planes = f"<BPMNPlane>{drawn('sub', 50, isExpanded=False)}</BPMNPlane>"
    planes += f'<BPMNPlane bpmnElement="sub">{drawn("inner", 60)}</BPMNPlane>' * has_plane
    extra = f"<BPMNDiagram {DI}>{planes}</BPMNDiagram>"
    diagram = draw(b.resource(b.definition(b.subprocess("sub", b.task("inner"))), extra=extra), "process", "sub")
    assert (list(shapes_of(diagram)), diagram["is_automatic"]) == (["inner"], not has_plane)
