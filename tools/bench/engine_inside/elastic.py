"""Measure a node that dozes and sleeps beside one of an earlier release, and print each result with its goal."""

from __future__ import annotations

import argparse
import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from pyzeebe.proto import gateway_pb2 as messages

from tools.bench.engine_inside.figures import Figure, table
from tools.bench.engine_inside.measuring import PAIRS, run_round, start_instances, workers
from tools.bench.engine_inside.models import ONE_TASK, ORDER, model
from tools.bench.engine_inside.processes import proportional_memory_mb, read_cpu_clocks
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.waiting import wait_until

if TYPE_CHECKING:
    from collections.abc import Callable

WAITING_INSTANCES = sized(2000, tiny=20)
ROUNDS = sized(5, tiny=1)
CALLERS = 64
# The time that Flowplane sets. A shorter one would also make a dozing node's checks more frequent.
DOZE_SECONDS = sized(300, tiny=1)
IDLE_SECONDS = sized(120, tiny=2)
SLEEPERS = sized(20, tiny=2)
# They wake 12 to 60 s early instead of 2 to 10 minutes, and need nine times this for their shortest sleep.
SLEEPERS_DOZE_SECONDS = sized(30, tiny=10)
_SLEEPER_MIB = 384
_PATIENCE_SECONDS = 600


def measure_doze(node: RunningNode, baseline: RunningNode) -> list[Figure]:
    """Compare both nodes over the same time, each with a worker that polls in vain."""
    node.manage(f"/doze?after={DOZE_SECONDS}")
    with workers(node, ONE_TASK, streams=False), workers(baseline, ONE_TASK, streams=False):
        _wait_for_doze(node)
        before = [read_cpu_clocks(it.list_processes()) for it in (node, baseline)]
        time.sleep(IDLE_SECONDS)
        own = (read_cpu_clocks(node.list_processes()) - before[0]) / IDLE_SECONDS
        earlier = (read_cpu_clocks(baseline.list_processes()) - before[1]) / IDLE_SECONDS
        method = f"{own:.3%} against {earlier:.3%} of a core, over the same {IDLE_SECONDS} s"
        cpu = Figure("CPU while dozing with a worker", own / earlier, 0.1, "x", method)
        return [_compare_memory("memory while dozing with a worker", node, baseline, 0.5), cpu]


def measure_wakes(node: RunningNode, baseline: RunningNode) -> list[Figure]:
    """Time a first command after a doze, after a sleep and after a plain start, in alternating rounds."""
    node.manage("/doze?after=1")
    _put_to_sleep(node)
    figures = [_compare_memory("memory while asleep", node, baseline, 0.03)]
    sleeps, dozes, starts = [], [], []
    for _ in range(ROUNDS):
        sleeps.append(_time_command(node))
        _wait_for_doze(node)
        dozes.append(_time_command(node))
        _put_to_sleep(node)
        starts.append(_time_plain_start(baseline))
        _wait_for_node(lambda: baseline.read_status()["view"] == "current")
    for state, seconds, goal in (("doze", dozes, 0.1), ("sleep", sleeps, 1.2)):
        method = f"{median(seconds):.3f} s against {median(starts):.2f} s for a plain start; medians of {ROUNDS} rounds"
        figures.append(
            Figure(f"the first command after a {state}", median(seconds) / median(starts), goal, "x", method)
        )
    return figures


def measure_busy(program: str, folder: Path, seconds: float) -> Figure:
    """Compare two nodes of this release, of which only one may doze. `NAME=releases` compares the releases."""
    with RunningNode([program], folder / "allowed") as node, RunningNode([program], folder / "plain") as plain:
        node.manage(f"/doze?after={DOZE_SECONDS}")
        for target in (node, plain):
            target.deploy(model("order", ORDER))
        with workers(node, ORDER, streams=True), workers(plain, ORDER, streams=True):
            ratios = [_compare_busy(node, plain, seconds / 3) for _ in range(PAIRS)]
    method = f"against sleep off; median of {PAIRS} simultaneous pairs, from {min(ratios):.2f} to {max(ratios):.2f}"
    return Figure("a busy node's CPU with sleep on", median(ratios), 1.02, "x", method)


def _compare_busy(node: RunningNode, plain: RunningNode, seconds: float) -> float:
    """Load both at once, because the machine's speed drifts by more than the goal between two rounds."""
    options = ["--process", "order", "--callers", str(CALLERS), "--seconds", str(seconds)]
    with ThreadPoolExecutor() as pool:
        allowed, other = pool.map(lambda target: run_round(target, *options), (node, plain))
    return allowed.cpu_ms / other.cpu_ms


def measure_timers(program: str, folder: Path) -> Figure:
    """Let sleepers wake for timers that are due together. No client calls, and no control plane runs."""
    with ExitStack() as stack, ThreadPoolExecutor(SLEEPERS) as pool:
        ledger = folder / "memory-ledger"
        command = [program, "--memory-ledger", str(ledger)]
        nodes = [stack.enter_context(RunningNode(command, folder / f"sleeper-{it}")) for it in range(SLEEPERS)]
        _write_ledger(ledger, nodes)
        # On a busy machine, the deployments alone take minutes.
        due_at = int(time.time()) + 16 * SLEEPERS_DOZE_SECONDS
        date = f"<timeDate>{datetime.fromtimestamp(due_at, UTC).isoformat()}</timeDate>".encode()
        for node in nodes:
            node.deploy(model("waiting", ONE_TASK, has_timer=True).replace(b"<timeDuration>PT1S</timeDuration>", date))
            _time_command(node)
            node.manage(f"/doze?after={SLEEPERS_DOZE_SECONDS}")
        positions = [node.read_status()["position"] for node in nodes]
        for node in nodes:
            _put_to_sleep(node)
        time.sleep(due_at - time.time())
        latest = max(pool.map(_wait_for_record, nodes, positions))
    method = f"until the last of {SLEEPERS} nodes has its timer's job on disk; the region has room for all"
    return Figure("the delay of sleepers' timers that are due together", latest - due_at, 1, "s", method)


def _write_ledger(file: Path, nodes: list[RunningNode]) -> None:
    """Publish a memory budget that just fits these nodes, as a local region does."""
    clusters = [f"0 {node.list_processes()[0]}:{_SLEEPER_MIB}" for node in nodes]
    file.write_text("\n".join([f"{len(nodes) * _SLEEPER_MIB} 60 0", *clusters]))
    file.with_suffix(".lock").touch()


def _wait_for_record(node: RunningNode, position: int) -> float:
    _wait_for_node(lambda: node.read_status()["position"] > position)
    return time.time()


def _compare_memory(what: str, node: RunningNode, baseline: RunningNode, goal: float) -> Figure:
    own, earlier = (proportional_memory_mb(it.list_processes()) for it in (node, baseline))
    method = f"{own:.1f} MB against {earlier:.1f} MB; PSS of all processes; {WAITING_INSTANCES:,} waiting instances"
    return Figure(what, own / earlier, goal, "x", method)


def _time_command(node: RunningNode) -> float:
    began = time.perf_counter()
    request = messages.CreateProcessInstanceRequest(bpmnProcessId="waiting", version=-1)
    node.call("CreateProcessInstance", request, timeout=60)
    return time.perf_counter() - began


def _time_plain_start(node: RunningNode) -> float:
    node.__exit__()
    began = time.perf_counter()
    node.launch()
    # Polling with gRPC clients would take CPU time from the start.
    _wait_for_node(lambda: node.read_status()["state"] == "serving", pause_seconds=0.02)
    _time_command(node)
    return time.perf_counter() - began


def _wait_for_node(condition: Callable[[], object], pause_seconds: float = 0.1) -> None:
    def check() -> object:
        with suppress(OSError):
            return condition()
        return False

    wait_until(check, "The node's expected state", seconds=_PATIENCE_SECONDS, every=pause_seconds)


def _wait_for_doze(node: RunningNode) -> None:
    _wait_for_node(lambda: len(node.list_processes()) == 1)


def _put_to_sleep(node: RunningNode) -> None:
    _wait_for_node(lambda: node.manage("/sleep").get("wake_at"))
    _wait_for_node(lambda: "waiter.py" in Path(f"/proc/{node.list_processes()[0]}/cmdline").read_text())
    # The waiter's interpreter is still starting.
    time.sleep(0.3)


def main() -> None:
    """Read the command line, measure, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmark.elastic", description=__doc__)
    parser.add_argument("program", help="the flowplane-engine of a release")
    parser.add_argument("baseline", help="that of the earlier release")
    parser.add_argument(
        "--seconds", type=float, default=sized(8, tiny=1.5), help="orders run 3 times this on each node (%(default)s)"
    )
    names = ["wakes", "doze", "timers", "busy"]
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="the parts to measure")
    options = parser.parse_args()
    print(f"{os.cpu_count()} cores for everything; load average {os.getloadavg()[0]:.1f} at the start.\n", flush=True)
    figures = []
    parts = Parts()
    with TemporaryDirectory(prefix="flowplane-benchmark-") as temporary:
        for name in options.only:
            with parts.measuring(name):
                figures += _measure(name, options, Path(temporary, name))
    print(table(figures))
    parts.exit_if_failed()


def _measure(name: str, options: argparse.Namespace, folder: Path) -> list[Figure]:
    if name == "timers":
        return [measure_timers(options.program, folder)]
    if name == "busy":
        return [measure_busy(options.program, folder, options.seconds)]
    with RunningNode([options.program], folder / "own") as node, RunningNode([options.baseline], folder) as baseline:
        for target in (node, baseline):
            target.deploy(model("waiting", ORDER))
            start_instances(target, "waiting", WAITING_INSTANCES)
        return measure_doze(node, baseline) if name == "doze" else measure_wakes(node, baseline)


if __name__ == "__main__":
    main()
