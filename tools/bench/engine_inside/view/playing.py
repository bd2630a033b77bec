"""Measures a replay beside the running of its orders, and a step of a test run beside an instance's page."""

from __future__ import annotations

import json
import ssl
import statistics
import time
from base64 import b64encode
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPSConnection
from typing import TYPE_CHECKING, Any

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.measuring import run_round, workers
from tools.bench.engine_inside.models import ORDER, model
from tools.bench.engine_inside.processes import cpu_seconds, has_argument, memory_mb
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from pathlib import Path

ROUNDS = sized(5, tiny=1)
ROUND_SECONDS = sized(5, tiny=1)
STEPS = sized(40, tiny=2)
_MAX_ATTEMPTS = 5
_LOAD = "--process", "order", "--callers", "16", "--rate", "200", "--seconds", str(ROUND_SECONDS)
# What the console asks the view for the page of an instance.
_PAGE = ("", "/timeline", "/variables", "/waits")


class _Client:
    """Asks a node's view over one connection."""

    def __init__(self, connection: HTTPSConnection, folder: Path) -> None:
        self._connection = connection
        self._headers = {"authorization": f"Bearer {(folder / 'token').read_text()}"}

    def ask(self, path: str, body: object = None) -> Any:
        content = None if body is None else json.dumps(body)
        # The first request starts the view and its player.
        for _ in range(_MAX_ATTEMPTS):
            self._connection.request("GET" if body is None else "POST", f"/view/v1/{path}", content, self._headers)
            response = self._connection.getresponse()
            answer = json.load(response)
            if response.status == HTTPStatus.OK:
                return answer
        raise RuntimeError(f"{path} has failed. {answer['detail']}")


def measure_playing(program: list[str], folder: Path) -> list[Figure]:
    """Run orders and replay them in turn. Then play steps and read an instance's page in turn."""
    order = model("order", ORDER)
    files = [{"name": "order.bpmn", "content_base64": b64encode(order + b"\n").decode()}]
    with RunningNode(program, folder) as node:
        node.deploy(order)
        trust = ssl.create_default_context(cafile=folder / "tls.crt")
        with closing(HTTPSConnection(node.address, context=trust)) as connection:
            client = _Client(connection, folder)
            client.ask("test-runs", {"files": files})
            player = [pid for pid in node.list_processes() if has_argument(pid, "flowplane_engine.view.playing")]
            figures = _measure_replays(node, client, player, files)
            figures.append(_measure_steps(client, files))
        return [*figures, Figure("memory of the player", memory_mb(player), None, "MB", "RSS after all of this")]


def _measure_replays(node: RunningNode, client: _Client, player: list[int], files: object) -> list[Figure]:
    ratios = []
    judged = 0
    replayed = 0
    with workers(node, ORDER, streams=False):
        for _ in range(ROUNDS):
            running_ms = run_round(node, *_LOAD).cpu_ms
            before = cpu_seconds(player)
            replay = client.ask("replays", {"files": files})
            ratios.append((cpu_seconds(player) - before) * 1000 / replay["instance_count"] / running_ms)
            judged += replay["same_path_count"]
            replayed += replay["instance_count"]
    method = f"median of {ROUNDS} alternating rounds; {replayed:,} orders in all"
    return [
        Figure("a replay's CPU, beside the engine's for the orders", statistics.median(ratios), 2, "x", method),
        Figure("untouched orders with a verdict", judged / replayed, 0.95, "", "the same", is_at_most=False),
    ]


def _measure_steps(client: _Client, files: object) -> Figure:
    instance = client.ask("instances?limit=1")["items"][0]
    paths = [f"instances/{instance['key']}{part}" for part in _PAGE]
    paths.append(f"definitions/{instance['definition_key']}/diagram")
    first_wait = client.ask("test-runs", {"files": files})["waits"][0]
    body = {"files": files, "inputs": [{"kind": "complete", "element_id": first_wait["element_id"]}]}
    ratios = []
    for _ in range(STEPS):
        started_at = time.perf_counter()
        client.ask("test-runs", body)
        stepped_at = time.perf_counter()
        for path in paths:
            client.ask(path)
        ratios.append((stepped_at - started_at) / (time.perf_counter() - stepped_at))
    method = f"median of {STEPS} alternating rounds, of the requests that each makes to the cluster"
    return Figure("a step of a test run, beside an instance's page", statistics.median(ratios), 1, "x", method)
