"""Measures what tracing costs the engine and its view, with a real collector."""

from __future__ import annotations

import json
import statistics
import subprocess
import time
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.go_tools import build_go_tool

from tools.bench.engine_inside.events.client import ViewClient
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.measuring import run_round, workers
from tools.bench.engine_inside.models import ORDER, model
from tools.bench.engine_inside.processes import cpu_seconds, free_port
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.engine_inside.view.beside_engine import COST_LOAD, PAIRS, ROUND_SECONDS, compare_pairs

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tools.bench.engine_inside.measuring import Run

SAMPLING = 0.1
_POLL_SECONDS = 0.25


def measure_tracing(program: list[str], folder: Path) -> list[Figure]:
    """Compare the CPU for an order with and without an export of traces.

    One node has both kinds of round, because two processes may differ by more than the goal.
    """
    rounds: dict[bool, list[tuple[Run, float]]] = {True: [], False: []}
    with _collector() as url, RunningNode([*program, "--webhook-networks", "127.0.0.1/32"], folder) as node:
        node.deploy(model("order", ORDER))
        with workers(node, ORDER, streams=False):
            # The view starts during the first of these rounds, and loads the export's code in the second.
            run_round(node, *COST_LOAD)
            with _tracing(node, url):
                _run(node)
            for number in range(2 * PAIRS):
                # Each kind is first in every other pair.
                is_traced = number % 4 in (0, 3)
                with _tracing(node, url) if is_traced else nullcontext():
                    rounds[is_traced].append(_run(node))
    ratio, method = compare_pairs([(run, other) for (run, _), (other, _) in zip(*rounds.values(), strict=True)])
    traced_ms, untraced_ms = (statistics.mean(view_ms for _, view_ms in kind) for kind in rounds.values())
    method += f". The view takes {traced_ms:.2f} ms instead of {untraced_ms:.2f} ms"
    return [Figure(f"engine's CPU for an order, with {SAMPLING:.0%} traced", ratio, 1.03, "x", method)]


def _run(node: RunningNode) -> tuple[Run, float]:
    """Return a round, and the view's CPU for an order until it has sent all spans."""
    before = cpu_seconds(node.list_view())
    run = run_round(node, *COST_LOAD)
    while any(it["pending_count"] and not it["error"] for it in _ask(node, "exports")["items"]):
        time.sleep(_POLL_SECONDS)
    return run, (cpu_seconds(node.list_view()) - before) * 1000 / (run.rate * ROUND_SECONDS)


@contextmanager
def _tracing(node: RunningNode, url: str) -> Iterator[None]:
    _ask(node, "exports", json.dumps({"kind": "traces", "sampling": SAMPLING, "destination": {"url": url}}).encode())
    yield
    (export,) = _ask(node, "exports")["items"]
    if export["error"] or not export["sent_count"]:
        raise RuntimeError(f"The collector has not got the spans: {export}")
    _ask(node, f"exports/{export['id']}", method="DELETE")


@contextmanager
def _collector() -> Iterator[str]:
    address = f"127.0.0.1:{free_port()}"
    command = [str(build_go_tool(Path(__file__).parents[4] / "engine" / "tests" / "servers" / "otelcol")), address]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            yield f"http://{address}"
        finally:
            process.kill()


def _ask(node: RunningNode, path: str, body: bytes | None = None, method: str = "") -> Any:
    with closing(ViewClient(node)) as client:
        return client.ask(path, body, method)
