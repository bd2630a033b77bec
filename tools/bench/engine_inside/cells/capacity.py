"""What several cells can do beside one: derived from the busiest process, and observed under equal CPU quotas."""

from __future__ import annotations

import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace

from tools.bench.engine_inside.clients import CallFailed
from tools.bench.engine_inside.costs import CALLERS, ENGINE, Cost, Load, compare, measure_idle, settle
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.quota import NO_QUOTAS, find_own_group, find_use, limiting
from tools.bench.engine_inside.running_cluster import LOG_SERVERS, grown_cluster, running_cluster
from tools.bench.engine_inside.running_node import VIEW, RunningNode
from tools.bench.support.sizes import sized

_ROLES = (*ENGINE, VIEW)
# Eight cells and their clients must fit on two cores with room to spare.
_CORES_OF_A_CELL = sized(0.1, tiny=1)
# Within its quota, a cell needs seconds for its callers' last orders. In a short round, the others would wait for it.
_LONGER_ROUNDS = 3
# In this time, leaders return to their nodes, and the locks of abandoned jobs expire.
_RECOVERY_SECONDS = 70
_OBSERVED_GOALS: dict[int, float | None] = sized({2: None, 4: None, 8: 7.0}, tiny={2: None})


@dataclass(frozen=True, slots=True)
class CellCase:
    """A load, and its goals relative to one cell."""

    name: str
    load: Load
    capacity_goal: float | None = None
    cpu_goal: float | None = None


_OF_FOUR_CELLS = (
    CellCase("4 cells of 3 nodes", Load(), 3.6, 1.1),
    CellCase("4 cells of 3 nodes, all clients on one node", Load(is_on_one_node=True)),
    # This comes last, because its messages expire for another 40 s, which would count for the next case.
    CellCase("4 cells of 3 nodes, a message for each order", Load(has_message=True), 2.7, 1.4),
)
_GROWN = CellCase("1 cell grown to 2", Load(), 1.9)


def measure_derived(template: RunningNode, options: Namespace) -> Iterator[Figure]:
    """Compare four cells of three nodes, and a cluster that has grown to two such cells, with one."""
    size = LOG_SERVERS
    cells = sized(4, tiny=2)
    with running_cluster(template, size, size) as one:
        with running_cluster(template, cells * size, cells * size, cells=cells) as four:
            settle(one)
            settle(four)
            for case in _OF_FOUR_CELLS:
                yield from _measure_case(case, four, one, options.seconds)
        with grown_cluster(template, settle) as grown:
            settle(grown)
            yield from _measure_case(_GROWN, grown, one, options.seconds)


def _measure_case(case: CellCase, cells: list[RunningNode], one: list[RunningNode], seconds: float) -> list[Figure]:
    """Every node that has clients gets the same number of callers, so that batches are equally large."""
    loads = []
    for nodes in (cells, one):
        entries = 1 if case.load.is_on_one_node else len(nodes)
        loads.append((nodes, replace(case.load, callers=CALLERS * entries)))
    idle, idle_of_one = measure_idle(cells, one)
    cost, cost_of_one = _compare_without_failover(loads, seconds)
    return list_cell_figures(case, cost.without(idle), cost_of_one.without(idle_of_one))


def _compare_without_failover(loads: list[tuple[list[RunningNode], Load]], seconds: float) -> list[Cost]:
    """Twelve busy nodes on two cores can miss each other's heartbeats, and a failover spoils the measurement."""
    try:
        return compare(loads, seconds)
    except* CallFailed:
        print("A call has failed, so the case is measured once more.", flush=True)
    time.sleep(_RECOVERY_SECONDS)
    # The abandoned orders must not end within the rounds that count.
    compare(loads, seconds, rounds=0)
    return compare(loads, seconds)


def list_cell_figures(case: CellCase, cost: Cost, one: Cost) -> list[Figure]:
    """Return a case's derived capacity and its CPU for an order, given what it and one cell cost."""
    rate, rate_of_one = (1000 / max(it.list_ms(*_ROLES)) for it in (cost, one))
    cpu, cpu_of_one = (it.sum_ms(*_ROLES) for it in (cost, one))
    return [
        Figure(
            f"{case.name}: derived capacity",
            rate / rate_of_one,
            case.capacity_goal,
            "x",
            f"if the busiest process had a core: {rate:,.0f}/s against {rate_of_one:,.0f}/s",
            is_at_most=False,
        ),
        Figure(
            f"{case.name}: CPU for an order",
            cpu / cpu_of_one,
            case.cpu_goal,
            "x",
            f"nodes, log servers and views, less idle CPU: {cpu:.2f} ms against {cpu_of_one:.2f} ms",
        ),
    ]


def measure_observed(template: RunningNode, options: Namespace) -> list[Figure]:
    """Compare the rates of 2, 4 and 8 cells of one node with that of one, each cell within the same quota."""
    parent = find_own_group()
    if parent is None:
        print(NO_QUOTAS)
        return []
    with ExitStack() as stack:
        limit = stack.enter_context(limiting(parent, _CORES_OF_A_CELL))
        loads = []
        for cells in (1, *_OBSERVED_GOALS):
            nodes = stack.enter_context(running_cluster(template, cells, cells, cells=cells))
            loads.append((nodes, Load(cells * CALLERS)))
        # The views start with the first orders, which would take long within the quota.
        compare(loads, options.seconds, rounds=0)
        for nodes, _ in loads:
            limit(nodes)
        one, *costs = compare(loads, _LONGER_ROUNDS * options.seconds)
    figures = []
    for (cells, goal), cost in zip(_OBSERVED_GOALS.items(), costs, strict=True):
        method = (
            f"{cost.rate:,.0f}/s against {one.rate:,.0f}/s, using {find_use(cost, cells * _CORES_OF_A_CELL):.0%} and "
            f"{find_use(one, _CORES_OF_A_CELL):.0%} of the quota; with views, and {CALLERS} callers a node"
        )
        what = f"{cells} cells of 1 node with {_CORES_OF_A_CELL} cores each: observed rate"
        figures.append(Figure(what, cost.rate / one.rate, goal, "x", method, is_at_most=False))
    return figures
