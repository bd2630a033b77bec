"""Measure realistic workloads beside an earlier release, and print each result with its goal.

A changed leader, a restarted log server or a failed request is a fault, and ends the run with status 1.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from tempfile import TemporaryDirectory

import uvloop

from tools.bench.engine_inside.figures import Figure, table
from tools.bench.engine_inside.workloads import bursts, decisions, lists, orders, peer, realistic, saturation
from tools.bench.engine_inside.workloads.bench import Bench
from tools.bench.support.parts import Parts

# A part yields each figure as soon as it has it, so that a later failure does not lose it.
PARTS: dict[str, Callable[[Bench], AsyncIterator[Figure]]] = {
    "bursts": bursts.measure_bursts,
    "saturation": saturation.measure_saturation,
    "lists": lists.measure_lists,
    "variables": orders.measure_variables,
    "realistic": realistic.measure_realistic,
    "decisions": decisions.measure_decisions,
    "empty": orders.measure_empty_order,
    "camunda7": peer.measure_beside_camunda7,
}


def _read_parts(text: str) -> list[str]:
    names = text.split(",")
    if not set(names) <= PARTS.keys():
        raise argparse.ArgumentTypeError(f"the parts are {', '.join(PARTS)}")
    return names


async def _collect(part: AsyncIterator[Figure], figures: list[Figure]) -> None:
    async for figure in part:
        print(figure.row(), file=sys.stderr, flush=True)
        figures.append(figure)


def main() -> None:
    """Read the command line, measure, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmark.workloads", description=__doc__)
    parser.add_argument("program", help="the flowplane-engine of a release")
    parser.add_argument("baseline", help="that of the earlier release")
    parser.add_argument("--postgres", type=Path, help="the program postgres, for the part camunda7")
    parser.add_argument("--only", type=_read_parts, default=list(PARTS), help=f"some of {','.join(PARTS)}")
    parser.add_argument("--without", type=_read_parts, default=[], help="parts to leave out")
    options = parser.parse_args()
    print(f"{os.cpu_count()} cores for everything; load average {os.getloadavg()[0]:.1f} at the start.\n", flush=True)
    parts = Parts()
    figures: list[Figure] = []
    faults = []
    for name in options.only:
        if name in options.without:
            continue
        with TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
            bench = Bench(options.program, options.baseline, Path(folder), options.postgres)
            with parts.measuring(name):
                uvloop.run(_collect(PARTS[name](bench), figures))
        for fault, count in bench.faults.items():
            faults.append(f"FAULT in {name}: {fault} ({count} times)")
            print(faults[-1], file=sys.stderr, flush=True)
    print(table(figures), f"faults: {len(faults)}", *faults, sep="\n")
    parts.exit_if_failed()
    if faults:
        sys.exit(1)


if __name__ == "__main__":
    main()
