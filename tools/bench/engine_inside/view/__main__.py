"""Measure the view, and print each result with its goal. Run nothing else at the same time."""

from __future__ import annotations

import argparse
import json
import os
import secrets
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tools.bench.engine_inside.figures import Figure, table
from tools.bench.engine_inside.stall_cases import FAMILIES
from tools.bench.engine_inside.view.beside_engine import measure_age, measure_cost
from tools.bench.engine_inside.view.large import measure_questions
from tools.bench.engine_inside.view.performance import measure_performance
from tools.bench.engine_inside.view.playing import measure_playing
from tools.bench.engine_inside.view.stalls import TUNING_SEEDS, evaluate
from tools.bench.engine_inside.view.tasks import measure_tasks
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized

CASES = sized(len(TUNING_SEEDS), tiny=len(FAMILIES))


def measure_stalls(_program: list[str], _folder: Path) -> list[Figure]:
    """Judge the finder on cases that nobody has seen yet."""
    first = len(FAMILIES) * (len(TUNING_SEEDS) + secrets.randbelow(100_000))
    score = evaluate(range(first, first + CASES))
    method = f"{CASES:,} cases, seeds from {first}: {score.right} right, {len(score.false)} false"
    return [
        Figure("stalls: precision", score.precision, 0.95, "", method, is_at_most=False),
        Figure("stalls: recall", score.recall, 0.95, "", f"the same: {len(score.missed)} missed", is_at_most=False),
    ]


PARTS = {
    "cost": measure_cost,
    "stalls": measure_stalls,
    "age": measure_age,
    "questions": measure_questions,
    "performance": measure_performance,
    "tasks": measure_tasks,
    "playing": measure_playing,
}


def main() -> None:
    """Read the command line, measure, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmark.view", description=__doc__)
    parser.add_argument("--program", help="the flowplane-engine of a release; without it, this source is measured")
    parser.add_argument("--more-figures", type=json.loads, default=[], help="JSON: rows that were measured elsewhere")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=list(PARTS))
    options = parser.parse_args()
    program = [options.program] if options.program else [sys.executable, "-m", "flowplane_engine"]
    load = os.getloadavg()[0]
    figures: list[Figure] = []
    parts = Parts()
    for part in options.only:
        with parts.measuring(part), TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
            figures += PARTS[part](program, Path(folder))
    print(f"{os.cpu_count()} cores for everything; load average {load:.1f} at the start.\n")
    print(table([*figures, *(Figure(**fields) for fields in options.more_figures)]))
    parts.exit_if_failed()


if __name__ == "__main__":
    main()
