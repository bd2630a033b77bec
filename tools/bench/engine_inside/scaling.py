"""What an order costs on several nodes or partitions, beside the same load on one."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from tools.bench.engine_inside.costs import (
    CALLERS,
    CLIENTS,
    ENGINE,
    Cost,
    CpuTimes,
    Load,
    compare,
    measure_idle,
    settle,
)
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import LOG_SERVER, NODE, VIEW, RunningNode

_ROLES = NODE, LOG_SERVER, VIEW, CLIENTS
_COLUMNS = "case", "nodes", "callers", "orders/s here", *_ROLES, "nodes and log servers", "with idle CPU", "appends"


@dataclass(frozen=True, slots=True)
class Case:
    """A cluster, its load and its goals. Those for CPU and capacity are relative to one node."""

    nodes: int
    partitions: int
    load: Load = field(default_factory=Load)
    cpu_goal: float | None = None
    appends_goal: float | None = None
    capacity_goal: float | None = None


CASES = {
    "two-partitions": Case(1, 2, cpu_goal=1.2),
    "three": Case(3, 3, cpu_goal=2, appends_goal=0.25),
    "three-saturated": Case(3, 3, Load(3 * CALLERS), capacity_goal=2.3),
    "five-saturated": Case(5, 5, Load(5 * CALLERS), capacity_goal=3.2),
    "polling": Case(3, 3, Load(polls=True)),
    "messages": Case(3, 3, Load(has_message=True)),
    "clients-on-one": Case(3, 3, Load(is_on_one_node=True)),
}


def measure_scaling(template: RunningNode, options: Namespace) -> Iterator[Figure]:
    """Print the CPU by role of each chosen case, and yield its ratios."""
    print(f"CPU of each process in ms, less its idle CPU, and appends, for an order:\n\n| {' | '.join(_COLUMNS)} |")
    print("|---" * len(_COLUMNS) + "|")
    costs: list[Cost] = []
    for name in options.cases:
        case = CASES[name]
        with running_cluster(template, 1, 1) as single, running_cluster(template, case.nodes, case.partitions) as nodes:
            settle(nodes)
            single_idle, idle = measure_idle(single, nodes)
            one, cost = compare([(single, replace(case.load, callers=CALLERS)), (nodes, case.load)], options.seconds)
        _print_row(name, case.nodes, case.load.callers, cost, idle)
        _print_row("its baseline", 1, CALLERS, one, single_idle)
        # Heartbeats go by the clock, so their share would grow with the number of nodes on this machine's cores.
        one, cost = one.without(single_idle), cost.without(idle)
        yield from list_figures(name, cost, one)
        costs += one, cost
    print()
    share = max(it.cpu[CLIENTS, 0] / it.seconds for it in costs)
    ratio = max(it.sum_ms(CLIENTS) / max(it.list_ms(NODE)) for it in costs)
    method = f"in the worst case; it used at most {share:.0%} of a core"
    yield Figure("the load generator's CPU beside the busiest node's", ratio, 1, "x", method)


def list_figures(name: str, cost: Cost, one: Cost) -> list[Figure]:
    """Return the figures of a case, given what it and its baseline cost."""
    case, cpu, baseline = CASES[name], cost.sum_ms(*ENGINE), one.sum_ms(*ENGINE)
    method = f"nodes and log servers: {cpu:.2f} ms against {baseline:.2f} ms"
    figures = [Figure(f"{name}: CPU for an order", cpu / baseline, case.cpu_goal, "x", method)]
    if case.appends_goal:
        figures.append(
            Figure(f"{name}: an order", cost.appends / cost.orders, case.appends_goal, "appends", "all logs")
        )
    if case.nodes > 1:
        for which, roles in (("without", ENGINE), ("with", (*ENGINE, VIEW))):
            rate, single = (1000 / max(it.list_ms(*roles)) for it in (cost, one))
            method = f"if the busiest process had a core: {rate:,.0f}/s against {single:,.0f}/s"
            what = f"{name}: derived capacity {which} the view"
            figures.append(Figure(what, rate / single, case.capacity_goal, "x", method, is_at_most=False))
    return figures


def _print_row(name: str, nodes: int, callers: int, whole: Cost, idle: CpuTimes) -> None:
    cost = whole.without(idle)
    by_role = " | ".join(" ".join(f"{it:.3f}" for it in cost.list_ms(role)) for role in _ROLES)
    sums = f"{cost.sum_ms(*ENGINE):.2f} | {whole.sum_ms(*ENGINE):.2f} | {cost.appends / cost.orders:.2f}"
    print(f"| {name} | {nodes} | {callers} | {cost.orders / cost.seconds:,.0f} | {by_role} | {sums} |", flush=True)
