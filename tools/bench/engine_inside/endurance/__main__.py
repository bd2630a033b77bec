"""Hold three nodes at half their capacity, with searches, backups and faults. Run nothing else at the same time."""

from __future__ import annotations

import argparse
import os
import shutil
import sys
from pathlib import Path
from tempfile import mkdtemp

import uvloop
from tests.node.backup.store import ACCESS_KEY, SECRET_KEY, serving

from tools.bench.engine_inside.endurance.backups import Backups
from tools.bench.engine_inside.endurance.orders import Orders, compute_padding
from tools.bench.engine_inside.endurance.run import Run
from tools.bench.engine_inside.figures import Figure, table
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.bench.support.termination import interrupt_at_sigterm

_NODES = 3
_CAPACITY_SECONDS = sized(40, tiny=3)
_ARCHIVE_SECONDS = 60
_MIN_FAULT_MINUTES = sized(1, tiny=0.125)
# The clients' access token lasts a day.
_MAX_MINUTES = 23 * 60


async def _measure_capacity(template: RunningNode, options: argparse.Namespace) -> float:
    """Use a cluster of its own, because the memory that an overload leaves behind would hide a later growth."""
    with running_cluster(template, _NODES, _NODES, "--view-disk", str(options.history)) as nodes:
        async with Orders.working_on(nodes) as orders:
            return await orders.measure_capacity(_CAPACITY_SECONDS)


async def _run(folder: Path, options: argparse.Namespace, parts: Parts) -> list[Figure]:
    template = RunningNode([options.program], folder / "nodes")
    rate = options.rate
    if rate is None:
        capacity = await _measure_capacity(template, options)
        rate = sized(capacity / 2, tiny=2)
        if not rate:
            raise RuntimeError(f"No order has finished. The nodes' logs are in {folder}.")
        print(f"The capacity is {capacity:.0f} orders a second.")
    print(f"The load is {rate:.0f} orders a second, each with a message, a timer and three jobs.")
    print(f"Each order has {compute_padding(rate):,} bytes of padding, so that the limits are reached in time.\n")
    os.environ.update(FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY=ACCESS_KEY, FLOWPLANE_ENGINE_BACKUP_SECRET_KEY=SECRET_KEY)
    (folder / "store").mkdir()
    with serving(folder / "store") as store:
        backups = Backups(store)
        limits = ("--view-disk", str(options.history), "--archive-interval", str(_ARCHIVE_SECONDS))
        with running_cluster(template, _NODES, _NODES, *backups.options, *limits) as nodes:
            async with Orders.working_on(nodes) as orders:
                run = Run(nodes, store, backups, orders)
                return await run.hold(rate, options.minutes * 60, options.fault_minutes * 60, parts)


def _parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmark.endurance", description=__doc__)
    parser.add_argument("program", help="the flowplane-engine of a release")
    parser.add_argument(
        "--minutes", type=float, default=sized(60, tiny=0.75), help="how long the load lasts (%(default)s)"
    )
    parser.add_argument(
        "--fault-minutes",
        type=float,
        default=sized(10, tiny=_MIN_FAULT_MINUTES),
        help="the time between faults (%(default)s)",
    )
    parser.add_argument("--rate", type=float, help="orders a second (half of the measured capacity)")
    parser.add_argument("--history", type=int, default=64, metavar="MB", help="the history's limit (%(default)s)")
    options = parser.parse_args()
    if not _MIN_FAULT_MINUTES <= options.fault_minutes <= options.minutes <= _MAX_MINUTES:
        parser.error(f"--minutes must be between --fault-minutes and {_MAX_MINUTES}, and --fault-minutes at least 1.")
    if options.rate is not None and options.rate <= 0:
        parser.error("--rate must be above 0.")
    return options


def main() -> int:
    """Run, and return 1 if a goal was missed. The nodes' data and logs then stay."""
    options = _parse_options()
    interrupt_at_sigterm()
    folder = Path(mkdtemp(prefix="flowplane-endurance-"))
    print(f"{os.cpu_count()} cores for everything; load average {os.getloadavg()[0]:.1f} at the start.")
    print(f"The nodes' data and logs are in {folder}, which is deleted if all goals are met.")
    parts = Parts()
    figures = uvloop.run(_run(folder, options, parts))
    print(f"\n{table(figures)}")
    parts.exit_if_failed()
    # Only the first goal, that nothing is lost, holds at any length and speed.
    if not all(figure.is_met for figure in sized(figures, tiny=figures[:1])):
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
