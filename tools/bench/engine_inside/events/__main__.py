"""Measure outside events and traces, and print each result with its goal. Run nothing else at the same time."""

from __future__ import annotations

import argparse
import os
import sys
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from tools.bench.engine_inside.events.intake import measure_intake
from tools.bench.engine_inside.events.tracing import measure_tracing
from tools.bench.engine_inside.figures import Figure, table
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from collections.abc import Callable


def main() -> None:
    """Read the command line, measure, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmark.events", description=__doc__)
    parser.add_argument("--program", help="the flowplane-engine of a release; without it, this source is measured")
    parser.add_argument("--only", choices=("intake", "tracing"))
    parser.add_argument(
        "--events", type=int, default=sized(1_000_000, tiny=2000), help="how many are sent (%(default)s)"
    )
    options = parser.parse_args()
    if options.events < 1:
        parser.error("--events must be at least 1.")
    program = [options.program] if options.program else [sys.executable, "-m", "flowplane_engine"]
    measures: dict[str, Callable[[list[str], Path], list[Figure]]] = {
        "intake": partial(measure_intake, event_count=options.events),
        "tracing": measure_tracing,
    }
    load = os.getloadavg()[0]
    figures: list[Figure] = []
    parts = Parts()
    for part in [options.only] if options.only else measures:
        with parts.measuring(part), TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
            figures += measures[part](program, Path(folder))
    print(f"{os.cpu_count()} cores for everything; load average {load:.1f} at the start.\n")
    print(table(figures))
    parts.exit_if_failed()


if __name__ == "__main__":
    main()
