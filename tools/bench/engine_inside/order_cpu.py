"""Compares an order's CPU with the last release, on two partitions, so that half of the messages pass between them."""

from __future__ import annotations

from argparse import Namespace

from tools.bench.engine_inside.costs import ENGINE, Load, compare
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

_OPTIONS = ("--partitions", "2", "--view", "no")
# Many short rounds even out a machine whose speed drifts.
_PAIRS = sized(20, tiny=5)
_CASES = (
    ("an order's CPU against the last release", Load(), 1.03),
    ("the same with a message and its deadline", Load(has_message=True, has_deadline=True), 1.1),
)


def measure_order_cpu(template: RunningNode, options: Namespace) -> list[Figure]:
    """Run each kind of order on a node of each release."""
    figures = []
    with (
        RunningNode([*template.program, *_OPTIONS], template.folder / "own") as node,
        RunningNode([options.last_release, *_OPTIONS], template.folder / "last") as last,
    ):
        for what, load, goal in _CASES:
            costs = compare([([node], load), ([last], load)], options.seconds / 10, _PAIRS)
            own, earlier = (cost.sum_ms(*ENGINE) for cost in costs)
            method = f"{own:.3f} ms against {earlier:.3f} ms; node and log server; {_PAIRS} interleaved pairs"
            figures.append(Figure(what, own / earlier, goal, "x", method))
    return figures
