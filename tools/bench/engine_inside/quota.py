"""Shows scaling on one machine, by giving each node the same small share of its CPU."""

from __future__ import annotations

import os
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import mkdtemp

from tools.bench.engine_inside.costs import CALLERS, ENGINE, Cost, Load, compare, settle
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import VIEW, RunningNode
from tools.bench.support.sizes import sized

CORES = sized(0.2, tiny=1)
NO_QUOTAS = "Scaling under a CPU quota was not measured: it needs a writable cpu controller of cgroup v1.\n"
# With the default of 100 ms, an append would mostly wait for another node's next period.
_PERIOD_MICROSECONDS = 20_000


def measure_quota(template: RunningNode, options: Namespace) -> Iterator[Figure]:
    """Compare the rates of three and five nodes with that of one."""
    if (parent := find_own_group()) is None:
        print(NO_QUOTAS)
        return
    for which, view in (("without", "no"), ("with", "yes")):
        for size in sized([3, 5], tiny=[3]):
            with _limited(template, 1, view, parent) as single, _limited(template, size, view, parent) as nodes:
                one, cost = compare([(single, Load()), (nodes, Load(size * CALLERS))], options.seconds)
            method = (
                f"{cost.rate:,.0f}/s against {one.rate:,.0f}/s, using {find_use(cost, size * CORES):.0%} and "
                f"{find_use(one, CORES):.0%} of the quota; {CALLERS} callers a node"
            )
            what = f"rate of {size} nodes with {CORES} cores each, {which} the view"
            yield Figure(what, cost.rate / one.rate, None, "x", method)


def find_use(cost: Cost, cores: float) -> float:
    """Return the share of its quota that a cluster has used."""
    return cost.sum_ms(*ENGINE, VIEW) / 1000 * cost.rate / cores


def find_own_group() -> Path | None:
    """Return the cgroup of this process, if quotas can be set below it."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        group = Path(f"/sys/fs/cgroup/cpu{path}")
        if "cpu" in controllers.split(",") and os.access(group, os.W_OK) and (group / "cpu.cfs_quota_us").exists():
            return group
    return None


@contextmanager
def _limited(template: RunningNode, size: int, view: str, parent: Path) -> Iterator[list[RunningNode]]:
    with limiting(parent, CORES) as limit, running_cluster(template, size, size, "--view", view) as nodes:
        settle(nodes)
        limit(nodes)
        yield nodes


@contextmanager
def limiting(parent: Path, cores: float) -> Iterator[Callable[[list[RunningNode]], None]]:
    """Yield a function that gives each node a quota. As in a pod, it shares that with its log server and its view."""

    def limit(nodes: list[RunningNode]) -> None:
        for node in nodes:
            group = Path(mkdtemp(prefix="flowplane-benchmark-", dir=parent))
            groups.callback(_remove, group)
            (group / "cpu.cfs_period_us").write_text(str(_PERIOD_MICROSECONDS))
            (group / "cpu.cfs_quota_us").write_text(str(round(cores * _PERIOD_MICROSECONDS)))
            for pid in node.list_processes():
                with suppress(ProcessLookupError):
                    (group / "cgroup.procs").write_text(str(pid))

    with ExitStack() as groups:
        yield limit


def _remove(group: Path) -> None:
    deadline = time.monotonic() + 30
    while (group / "tasks").read_text() and time.monotonic() < deadline:
        time.sleep(0.1)
    group.rmdir()
