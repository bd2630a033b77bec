"""Measure the engine, and print each result with its goal.

    python -m benchmark [--seconds 5] [--only scaling --cases three,polling]

The load generators run on the same machine and share its cores with the node. Run nothing else at the same time.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
import time
from argparse import Namespace
from collections.abc import Callable, Collection, Iterable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from tools.bench.engine_inside.cells.capacity import measure_derived, measure_observed
from tools.bench.engine_inside.cells.latency import measure_latency
from tools.bench.engine_inside.cluster import measure_cluster
from tools.bench.engine_inside.figures import Figure, table
from tools.bench.engine_inside.for_tests import measure_test_engine
from tools.bench.engine_inside.measuring import ROUNDS, run_callers, workers
from tools.bench.engine_inside.models import ONE_TASK, ORDER, model
from tools.bench.engine_inside.order_cpu import measure_order_cpu
from tools.bench.engine_inside.peers.camunda7 import WARM_UP_ORDERS, measure_camunda7
from tools.bench.engine_inside.peers.comparison import measure_peers
from tools.bench.engine_inside.quota import measure_quota
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.engine_inside.scaling import CASES, measure_scaling
from tools.bench.engine_inside.waiting import measure_hot_path, measure_large, measure_small
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.bench.support.termination import interrupt_at_sigterm

IDLE_SECONDS = sized(5, tiny=1)


def measure_rates(node: RunningNode, options: Namespace) -> list[Figure]:
    """Start instances and wait for their results."""
    with node:
        node.deploy(model("one", ONE_TASK), model("order", ORDER))
        with workers(node, ONE_TASK, streams=True):
            few = run_callers(node, "one", 4, options.seconds)
        with workers(node, ONE_TASK, streams=False):
            many = run_callers(node, "one", 64, options.seconds)
        with workers(node, ORDER, streams=False):
            order = run_callers(node, "order", 64, options.seconds)
    return [
        Figure("one task, 4 callers", few.rate, 700, "instances/s", few.describe("job stream"), is_at_most=False),
        Figure("CPU per instance", few.cpu_ms, 0.8, "ms", "node and log server"),
        Figure("one task, 64 callers", many.rate, 1600, "instances/s", many.describe("polling"), is_at_most=False),
        Figure(
            "order with three tasks, 64 callers",
            order.rate,
            1000,
            "instances/s",
            order.describe("polling"),
            is_at_most=False,
        ),
    ]


def measure_memory(node: RunningNode, _: Namespace) -> list[Figure]:
    """Measure the memory of an idle node."""
    with node:
        time.sleep(IDLE_SECONDS)
        return [Figure("idle memory", node.memory_mb(), 80, "MB", "RSS of node and log server")]


# A part with several cases yields each figure as soon as it has it, so that a later failure does not lose it.
PARTS: dict[str, Callable[[RunningNode, Namespace], Iterable[Figure]]] = {
    "rates": measure_rates,
    "order-cpu": measure_order_cpu,
    "memory": measure_memory,
    "test-engine": measure_test_engine,
    "scaling": measure_scaling,
    "quota": measure_quota,
    "cells": measure_derived,
    "cell-quota": measure_observed,
    "latency": measure_latency,
    "hot-path": measure_hot_path,
    "small": measure_small,
    "large": measure_large,
    "cluster": measure_cluster,
    "peers": measure_peers,
    "camunda7": measure_camunda7,
}


def _choose(known: Collection[str], text: str) -> list[str]:
    names = [name.strip() for name in text.split(",")]
    if unknown := [name for name in names if name not in known]:
        raise argparse.ArgumentTypeError(f"There is no {unknown[0]!r}. There are {', '.join(known)}.")
    return names


def _read_options() -> Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmark", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seconds", type=float, default=sized(5, tiny=0.5), help="how long each round of a load lasts")
    parser.add_argument("--program", help="the flowplane-engine of a release; without it, this source is measured")
    parser.add_argument("--more-figures", type=json.loads, default=[], help="JSON: rows that were measured elsewhere")
    parser.add_argument("--baseline", help="the flowplane-engine of an earlier release")
    parser.add_argument("--last-release", help="the flowplane-engine of the last release")
    parser.add_argument("--postgres", type=Path, help="the program of PostgreSQL's server, for the peers")
    parser.add_argument("--temporal", type=Path, help="the program of Temporal's command line")
    for name, known, what in (("--only", PARTS, "parts"), ("--cases", CASES, "cases of scaling")):
        parser.add_argument(name, type=partial(_choose, known), default=list(known), help=f"{what}: {', '.join(known)}")
    parser.add_argument(
        "--small", type=int, default=sized(1_000_000, tiny=2000), help="how many small instances wait (%(default)s)"
    )
    parser.add_argument(
        "--large", type=int, default=sized(200_000, tiny=500), help="how many of 5 kB wait (%(default)s)"
    )
    parser.add_argument("--warm-up", type=int, default=WARM_UP_ORDERS, help="Camunda 7's first orders (%(default)s)")
    options = parser.parse_args()
    if not all(it > 0 for it in (options.seconds, options.small, options.large)):
        parser.error("--seconds, --small and --large must be above 0.")
    for part, name in (
        ("hot-path", "baseline"),
        ("order-cpu", "last-release"),
        ("small", "baseline"),
        ("peers", "postgres"),
        ("peers", "temporal"),
        ("camunda7", "postgres"),
    ):
        if part in options.only and not getattr(options, name.replace("-", "_")):
            parser.error(f"The part {part} needs --{name}, which `make bench NAME=engine` provides.")
    return options


def main() -> None:
    """Read the command line, measure, and print the table."""
    options = _read_options()
    interrupt_at_sigterm()
    program = [options.program] if options.program else [sys.executable, "-m", "flowplane_engine"]
    print(f"{os.cpu_count()} cores for everything; load average {os.getloadavg()[0]:.1f} at the start.")
    print(f"TLS, RS256 tokens and fsync are on. A load runs for {ROUNDS} rounds of {options.seconds:g} s.\n")
    figures: list[Figure] = []
    parts = Parts()
    try:
        for part in options.only:
            with parts.measuring(part), TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
                figures += PARTS[part](RunningNode(program, Path(folder)), options)
    finally:
        print(table([*figures, *(Figure(**fields) for fields in options.more_figures)]))
    parts.exit_if_failed()


if __name__ == "__main__":
    main()
