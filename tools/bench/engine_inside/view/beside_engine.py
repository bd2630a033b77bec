"""Measures a view beside a node under load: what it costs the engine, how far it lags, and its memory."""

from __future__ import annotations

import json
import math
import ssl
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPSConnection
from typing import TYPE_CHECKING

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.measuring import run_round, workers
from tools.bench.engine_inside.models import ORDER, model
from tools.bench.engine_inside.processes import cpu_seconds, memory_mb
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from pathlib import Path

    from tools.bench.engine_inside.measuring import Run

PAIRS = sized(20, tiny=2)
ROUND_SECONDS = sized(3, tiny=1)
RATE = 200
AGE_SECONDS = sized(60, tiny=2)
COST_LOAD = "--process", "order", "--callers", "16", "--rate", str(RATE), "--seconds", str(ROUND_SECONDS)
# Student's t for 95 % and 19 degrees of freedom.
_T = 2.093
_PROBE_PAUSE_SECONDS = 0.4


def measure_cost(program: list[str], folder: Path) -> list[Figure]:
    """Compare the engine's CPU for an order with and without a view, at the same rate."""
    with (
        RunningNode(program, folder / "with") as node,
        RunningNode([*program, "--view", "no"], folder / "without") as bare,
    ):
        for target in (node, bare):
            target.deploy(model("order", ORDER))
        with workers(node, ORDER, streams=False), workers(bare, ORDER, streams=False):
            for target in (node, bare):
                run_round(target, *COST_LOAD)
            before = cpu_seconds(node.list_view())
            pairs = [(run_round(node, *COST_LOAD), run_round(bare, *COST_LOAD)) for _ in range(PAIRS)]
            view_ms = (
                (cpu_seconds(node.list_view()) - before) * 1000 / sum(run.rate * ROUND_SECONDS for run, _ in pairs)
            )
    ratio, method = compare_pairs(pairs)
    method += f". The view itself takes {view_ms:.2f} ms"
    return [Figure("engine's CPU for an order, with the view", ratio, 1.05, "x", method)]


def compare_pairs(pairs: list[tuple[Run, Run]]) -> tuple[float, str]:
    """Return the CPU of the first rounds relative to the second ones, and how certain that is."""
    logarithms = [math.log(run.cpu_ms / other.cpu_ms) for run, other in pairs]
    mean, margin = statistics.mean(logarithms), _T * statistics.stdev(logarithms) / math.sqrt(PAIRS)
    method = (
        f"{PAIRS} interleaved pairs at {RATE} orders/s; 95 % interval {math.exp(mean - margin):.2f} to "
        f"{math.exp(mean + margin):.2f}; {statistics.mean(other.cpu_ms for _, other in pairs):.2f} ms without"
    )
    return math.exp(mean), method


def measure_age(program: list[str], folder: Path) -> list[Figure]:
    """Time how long an acknowledged instance takes to appear in the view under load."""
    load = ["--process", "order", "--callers", "16", "--rate", str(RATE), "--seconds", str(AGE_SECONDS)]
    with RunningNode(program, folder) as node, ThreadPoolExecutor(1) as pool:
        node.deploy(model("order", ORDER), model("probe", ("never",)))
        trust = ssl.create_default_context(cafile=folder / "tls.crt")
        with workers(node, ORDER, streams=False), closing(HTTPSConnection(node.address, context=trust)) as connection:
            _probe(connection, folder)
            running, ages = pool.submit(run_round, node, *load), []
            while not running.done():
                time.sleep(_PROBE_PAUSE_SECONDS)
                ages.append(_probe(connection, folder))
        memory = memory_mb(node.list_view())
    method = f"from a start's response until it is shown; {len(ages)} at {running.result().rate:.0f} orders/s"
    return [
        Figure("age of the view, p50", statistics.median(ages), 1, "s", method),
        Figure("age of the view, p99", sorted(ages)[int(len(ages) * 0.99)], 3, "s", "the same"),
        Figure("memory of the view", memory, 60, "MB", f"RSS after these {AGE_SECONDS} s"),
    ]


def _probe(connection: HTTPSConnection, folder: Path) -> float:
    headers = {"authorization": f"Bearer {(folder / 'token').read_text()}"}
    connection.request("POST", "/v2/process-instances", '{"processDefinitionId": "probe"}', headers)
    key, started_at = json.load(connection.getresponse())["processInstanceKey"], time.perf_counter()
    while True:
        connection.request("GET", f"/view/v1/instances/{key}", headers=headers)
        response = connection.getresponse()
        if response.read() and response.status == HTTPStatus.OK:
            return time.perf_counter() - started_at
