"""Starts the clusters of a part, and measures their work in alternating rounds."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass, field
from pathlib import Path

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.engine_inside.workloads.meter import Use
from tools.bench.engine_inside.workloads.target import Target
from tools.bench.support.sizes import sized

ROUNDS = sized(4, tiny=1)

# Does one round of work on a cluster, and returns the number of its units, such as instances or jobs.
Work = Callable[[Target], Awaitable[int]]


@dataclass(slots=True)
class Bench:
    """What a part gets. `faults` has those of this checkout's clusters, and not those of the earlier release."""

    program: str
    baseline: str
    folder: Path
    postgres: Path | None
    faults: Counter[str] = field(default_factory=Counter)

    @asynccontextmanager
    async def running(self, *options: str, nodes: int = 1, is_baseline: bool = False) -> AsyncIterator[Target]:
        """Yield a new cluster with one partition, once its view answers."""
        template = RunningNode([self.baseline if is_baseline else self.program], self.folder)
        with running_cluster(template, nodes, 1, *options) as cluster, closing(Target(cluster)) as target:
            await target.prepare()
            try:
                yield target
            finally:
                if not is_baseline:
                    self.faults += target.find_faults()

    @asynccontextmanager
    async def running_both(self, *options: str, nodes: int = 1) -> AsyncIterator[tuple[Target, Target]]:
        """Yield a cluster of this checkout, and one of the earlier release."""
        async with (
            self.running(*options, nodes=nodes) as own,
            self.running(*options, nodes=nodes, is_baseline=True) as earlier,
        ):
            yield own, earlier


async def alternate(*contenders: tuple[Target, Work], rounds: int = ROUNDS) -> list[Use]:
    """Return what a unit of each contender's work uses. The rounds alternate, because a machine's speed drifts."""
    uses = [Use() for _ in contenders]
    # The first round loads code and fills caches, so it does not count.
    for target, work in contenders:
        await work(target)
        await target.settle()
    for _ in range(rounds):
        for (target, work), use in zip(contenders, uses, strict=True):
            async with target.measuring(use):
                use.units += await work(target)
    return uses


def compare(what: str, value: float, other: float, unit: str, goal: float | None, remark: str = "") -> Figure:
    """Return the ratio of two amounts as a figure."""
    method = f"{value:,.2f} {unit} against {other:,.2f} {unit}"
    if remark:
        method += f"; {remark}"
    return Figure(what, value / other, goal, "x", method)
