"""The layout of a monitor's graph."""

from itertools import combinations, pairwise

from hypothesis import given, settings
from hypothesis import strategies as st

from console.monitors.layout import LABEL_HEIGHT, Edge, GraphNode, lay_out


def arrange(text):
    """Lay out edges such as "s>a:10", where s is the start and e the end."""
    edges = [Edge(word[0], word[2], int(word[4:] or 1), 60) for word in text.split()]
    inner = sorted({name for edge in edges for name in (edge.source, edge.target)} - {"s", "e"})
    return lay_out([GraphNode(name, 160, 44) for name in ("s", *inner, "e")], edges)


def from_top(layout):
    return "".join(sorted(layout.corners, key=lambda name: layout.corners[name][1]))


def rectangle(one, other):
    return (*map(min, one, other, strict=True), *map(max, one, other, strict=True))


def overlap(one, other):
    return one[0] < other[2] and other[0] < one[2] and one[1] < other[3] and other[1] < one[3]


def count_crossings(layout):
    pieces = [sorted(it, key=lambda p: p[1]) for route in layout.routes.values() for it in pairwise(route.points)]
    return sum(
        (a[1], b[1]) == (c[1], d[1]) and (a[0] - c[0]) * (b[0] - d[0]) < 0 for (a, b), (c, d) in combinations(pieces, 2)
    )


@st.composite
def graphs(draw):
    nodes = [GraphNode(str(it), 2 * draw(st.integers(12, 120)), draw(st.integers(24, 60))) for it in range(10)]
    ids = st.sampled_from([node.id for node in nodes])
    pairs = draw(st.lists(st.tuples(ids, ids), max_size=30, unique=True))
    return nodes, [Edge(*pair, draw(st.integers(0, 1000)), draw(st.integers(0, 120))) for pair in pairs]


@settings(max_examples=60, deadline=None)
@given(graphs())
def test_nothing_crosses_a_box_or_a_label_and_each_edge_joins_its_boxes(graph):
    nodes, edges = graph
    layout = lay_out(nodes, edges)
    boxes = {it.id: (x, y, x + it.width, y + it.height) for it in nodes for x, y in [layout.corners[it.id]]}
    labels = [
        (x, y - LABEL_HEIGHT // 2, x + edge.label_width, y + LABEL_HEIGHT // 2)
        for edge in edges
        for x, y in [layout.routes[edge].label]
    ]
    taken = [*boxes.values(), *labels]
    assert not any(overlap(*pair) for pair in combinations(taken, 2))
    assert all(x >= 0 and y >= 0 and right <= layout.width + 1 and low <= layout.height for x, y, right, low in taken)
    for edge in edges:
        points = layout.routes[edge].points
        assert not any(overlap(rectangle(*piece), it) for piece in pairwise(points) for it in taken)
        for (x, y), (left, top, right, bottom) in ((points[0], boxes[edge.source]), (points[-1], boxes[edge.target])):
            assert (left - 1 <= x <= right + 1, top <= y <= bottom) == (True, True)


def test_the_usual_path_is_one_straight_line():
    layout = arrange("s>a:90 a>b:80 a>x:10 x>c:10 b>c:80 c>a:5 b>b:7 a>e:5 c>e:85")
    usual = [route for edge, route in layout.routes.items() if edge.weight > 50]
    assert len({x for route in usual for x, _ in route.points}) == 1


def test_a_busy_loop_does_not_move_its_last_step_to_the_top():
    assert from_top(arrange("s>a:10 a>b:100 a>c:100 b>d:100 c>d:100 d>a:200 a>e:10")) == "sabcde"


def test_a_rare_edge_points_up_rather_than_a_common_one():
    assert from_top(arrange("s>a:60 s>b:40 a>b:2 b>a:38 a>e:96 b>e:4")) == "sbae"


def test_branches_that_need_not_cross_do_not():
    assert count_crossings(arrange("s>a s>b s>c a>z b>y c>x a>y c>y x>e y>e z>e z>a x>c")) == 0


def test_a_crossing_that_cannot_be_avoided_is_the_only_one():
    assert count_crossings(arrange("s>a s>b a>x a>y b>x b>y x>e y>e")) == 1
