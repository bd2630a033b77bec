"""Compares the CPU that the views of two releases take for an order."""

from __future__ import annotations

import json
import time
from contextlib import closing
from typing import TYPE_CHECKING

from tests.node.process import UnixConnection

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.measuring import MAX_COST_RATIO, run_round, start_instances, workers
from tools.bench.engine_inside.models import ORDER, model
from tools.bench.engine_inside.processes import cpu_seconds
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from collections.abc import Callable

    from tools.bench.engine_inside.running_node import RunningNode

PAIRS = sized(3, tiny=1)
CALLERS = 64
ROUND_SECONDS = sized(4, tiny=3)
LONG_ORDERS = sized(2500, tiny=100)
_POLL_SECONDS = 0.3


def compare_views(node: RunningNode, baseline: RunningNode) -> list[Figure]:
    """Measure short and long orders, because only a short one fits into one of the view's transactions."""
    for target in (node, baseline):
        target.deploy(model("order", ORDER))
        _wait_for_rest(target, 0)
    with workers(node, ORDER, streams=True), workers(baseline, ORDER, streams=True):
        # A warm-up, which does not count.
        _run_short(node)
        _run_short(baseline)
        short = _compare(node, baseline, _run_short, "an order", f"{CALLERS} callers")
    return [short, _compare(node, baseline, _run_long, "a long order", "the view stores each job before it is taken")]


def _compare(
    node: RunningNode, baseline: RunningNode, run: Callable[[RunningNode], None], what: str, load: str
) -> Figure:
    before = {it: (cpu_seconds(it.list_view()), _count_started(it)) for it in (node, baseline)}
    for _ in range(PAIRS):
        run(node)
        run(baseline)
    own, earlier = (
        1000 * (cpu_seconds(it.list_view()) - seconds) / (_count_started(it) - started)
        for it, (seconds, started) in before.items()
    )
    method = f"{own:.2f} ms against {earlier:.2f} ms; {load}; no export or monitor; {PAIRS} interleaved pairs"
    return Figure(f"the view's CPU for {what}", own / earlier, MAX_COST_RATIO, "x", method)


def _run_short(node: RunningNode) -> None:
    run_round(node, "--process", "order", "--callers", str(CALLERS), "--seconds", str(ROUND_SECONDS))
    _wait_for_rest(node, 0)


def _run_long(node: RunningNode) -> None:
    start_instances(node, "order", LONG_ORDERS)
    position = _wait_for_rest(node, 0)
    for job_type in ORDER:
        with workers(node, (job_type,), streams=False):
            position = _wait_for_rest(node, position)


def _wait_for_rest(node: RunningNode, after: int) -> int:
    """Return the log's end, once it stands still beyond this position and the view has reached it."""
    position = after
    while True:
        time.sleep(_POLL_SECONDS)
        status = node.read_status()
        if status["position"] == position > after and status["view"] == "current" and not status["unviewed_records"]:
            return position
        position = status["position"]


def _count_started(node: RunningNode) -> int:
    with closing(UnixConnection(node.folder / "data" / "management.sock")) as connection:
        connection.request("GET", "/usage")
        return sum(int(count) for _, count in json.load(connection.getresponse())["instances_started"])
