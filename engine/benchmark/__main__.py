"""Measure a node, and print each result with its goal.

    python -m benchmark [--seconds 5] [--only rates,memory,partitions,waiting,million,cluster,operaton]

The load generators run on the same machine and share its cores with the node. Run nothing else at the same time.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmark.cluster import measure_cluster
from benchmark.figures import Figure, table
from benchmark.measuring import PAIRS, ROUNDS, compare_cpu, run_callers, start_instances, workers
from benchmark.models import ONE_TASK, ORDER, model
from benchmark.operaton import RunningOperaton, run_orders
from benchmark.running_node import RunningNode

FEW_WAITING = 1_000
MANY_WAITING = 100_000
MOST_WAITING = 1_000_000
IDLE_SECONDS = 5
OPERATON_WARM_UP = 500
OPERATON_ORDERS = 2_000


def measure_rates(node: RunningNode, seconds: float) -> list[Figure]:
    """Start instances and wait for their results."""
    with node:
        node.deploy(model("one", ONE_TASK), model("order", ORDER))
        with workers(node, ONE_TASK, streams=True):
            few = run_callers(node, "one", 4, seconds)
        with workers(node, ONE_TASK, streams=False):
            many = run_callers(node, "one", 64, seconds)
        with workers(node, ORDER, streams=False):
            order = run_callers(node, "order", 64, seconds)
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


def measure_memory(node: RunningNode, _: float) -> list[Figure]:
    """Measure the memory of an idle node."""
    with node:
        time.sleep(IDLE_SECONDS)
        return [Figure("idle memory", node.memory_mb(with_log_server=True), 80, "MB", "RSS of node and log server")]


def measure_partitions(baseline: RunningNode, seconds: float) -> list[Figure]:
    """Compare the CPU per instance of two partitions and of one."""
    with baseline, RunningNode([*baseline.program, "--partitions", "2"], baseline.folder / "two") as node:
        for target in (node, baseline):
            target.deploy(model("one", ONE_TASK))
        with workers(node, ONE_TASK, streams=True), workers(baseline, ONE_TASK, streams=True):
            ratio = compare_cpu(node, baseline, "one", 4, seconds)
    return [Figure("CPU with two partitions", ratio, 1.15, "x", f"against one; 4 callers; {PAIRS} interleaved pairs")]


def measure_waiting(node: RunningNode, seconds: float) -> list[Figure]:
    """Compare CPU use with few and many waiting instances, then time a restart after a kill."""
    with node, RunningNode(node.program, node.folder / "baseline") as baseline:
        for target, count in ((node, MANY_WAITING), (baseline, FEW_WAITING)):
            target.deploy(model("one", ONE_TASK), model("waiting", ("never",)))
            start_instances(target, "waiting", count)
        with workers(node, ONE_TASK, streams=True), workers(baseline, ONE_TASK, streams=True):
            ratio = compare_cpu(node, baseline, "one", 4, seconds)
        memory = node.memory_mb(with_log_server=False)
        node.kill()
        seconds_until_serving = node.start()
        restored = node.memory_mb(with_log_server=False)
    waiting = f"{MANY_WAITING:,} waiting instances"
    return [
        Figure(f"CPU with {waiting}", ratio, 1.2, "x", f"against {FEW_WAITING:,}; {PAIRS} interleaved pairs"),
        Figure(f"memory with {waiting}", memory, 160, "MB", f"RSS of the node alone; {restored:.0f} MB after the kill"),
        Figure("serving again after a kill", seconds_until_serving, 3, "s", "the same instances"),
    ]


def measure_million(node: RunningNode, _: float) -> list[Figure]:
    """Time a restart with a million waiting instances after a kill, and measure their memory."""
    with node:
        node.deploy(model("waiting", ("never",)))
        start_instances(node, "waiting", MOST_WAITING)
        node.kill()
        seconds_until_serving = node.start()
        memory_gb = node.memory_mb(with_log_server=True) / 1000
        peak_gb = node.measure_snapshot_peak_mb() / 1000
    return [
        Figure(f"memory with {MOST_WAITING:,} waiting instances", memory_gb, 1.5, "GB", "RSS of node and log server"),
        Figure("their peak during a snapshot", peak_gb, 1.5, "GB", "PSS, with the process that writes it"),
        Figure("serving them again after a kill", seconds_until_serving, 15, "s", "the same instances"),
    ]


def measure_operaton(node: RunningNode, seconds: float) -> list[Figure]:
    """Run the order with three tasks here and on Operaton."""
    with node:
        node.deploy(model("order", ORDER))
        with workers(node, ORDER, streams=False):
            result = run_callers(node, "order", 64, seconds)
    with RunningOperaton(node.folder / "operaton") as operaton:
        asyncio.run(run_orders(operaton.address, OPERATON_WARM_UP))
        before = operaton.cpu_seconds()
        rate = OPERATON_ORDERS / asyncio.run(run_orders(operaton.address, OPERATON_ORDERS))
        cpu_ms = (operaton.cpu_seconds() - before) * 1000 / OPERATON_ORDERS
    return [
        Figure(
            "order rate relative to Operaton 1.0.3",
            result.rate / rate,
            30,
            "x",
            f"{result.rate:,.0f}/s against {rate:.0f}/s",
            is_at_most=False,
        ),
        Figure(
            "Operaton's CPU per order relative to Flowplane's",
            cpu_ms / result.cpu_ms,
            30,
            "x",
            f"{cpu_ms:.1f} ms against {result.cpu_ms:.2f} ms",
            is_at_most=False,
        ),
    ]


PARTS: dict[str, Callable[[RunningNode, float], list[Figure]]] = {
    "rates": measure_rates,
    "memory": measure_memory,
    "partitions": measure_partitions,
    "waiting": measure_waiting,
    "million": measure_million,
    "cluster": measure_cluster,
    "operaton": measure_operaton,
}


def main() -> None:
    """Read the command line, measure, and print the table."""
    parser = argparse.ArgumentParser(
        prog="python -m benchmark", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seconds", type=float, default=5, help="how long each round of a load lasts")
    parser.add_argument("--program", help="the flowplane-engine of a release; without it, this source is measured")
    parser.add_argument("--more-figures", type=json.loads, default=[], help="JSON: rows that were measured elsewhere")
    parser.add_argument("--only", default=",".join(PARTS), help=f"some of {', '.join(PARTS)}")
    options = parser.parse_args()
    parts = options.only.split(",")
    if unknown := set(parts) - set(PARTS):
        parser.error(f"There is no part {', '.join(sorted(unknown))}. There are {', '.join(PARTS)}.")
    program = [options.program] if options.program else [sys.executable, "-m", "flowplane_engine"]
    load = os.getloadavg()[0]
    figures: list[Figure] = []
    for part in parts:
        sys.stderr.write(f"measuring {part}\n")
        with TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
            figures += PARTS[part](RunningNode(program, Path(folder)), options.seconds)
    print(f"{os.cpu_count()} cores for node, log server, callers and workers; load average {load:.1f} at the start.")
    print(f"TLS, RS256 tokens and fsync are on. A rate is the median of {ROUNDS} rounds of {options.seconds:g} s.\n")
    print(table([*figures, *(Figure(**fields) for fields in options.more_figures)]))


if __name__ == "__main__":
    main()
