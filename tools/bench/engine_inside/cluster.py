"""Three nodes on this machine: their rate, and how long clients wait when a leader or a log server dies."""

from __future__ import annotations

import time
from argparse import Namespace
from statistics import median
from typing import TYPE_CHECKING

import grpc
from pyzeebe.proto import gateway_pb2 as messages

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.measuring import run_callers, workers
from tools.bench.engine_inside.models import ONE_TASK, model
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from collections.abc import Callable

NODES = 3
KILLS = sized(9, tiny=1)
# Longer than a restarted node takes to catch up.
SETTLE_SECONDS = 6
START = messages.CreateProcessInstanceRequest(bpmnProcessId="waiting", version=-1)


def measure_cluster(template: RunningNode, options: Namespace) -> list[Figure]:
    """Run one partition, so that every call needs the one leader and the one log."""
    with running_cluster(template, NODES, 1) as nodes:
        nodes[0].deploy(model("one", ONE_TASK), model("waiting", ("never",)))
        follower = nodes[(nodes[0].find_leader() + 1) % NODES]
        with workers(follower, ONE_TASK, streams=True):
            few = run_callers(follower, "one", 4, options.seconds)
        leaders = [time_outage(nodes, nodes[0].find_leader(), RunningNode.kill) for _ in range(KILLS)]
        servers = [time_outage(nodes, kill % NODES, RunningNode.kill_with_log_server) for kill in range(KILLS)]
    return [
        Figure("three nodes, 4 callers", few.rate, 350, "instances/s", few.describe("on a follower"), is_at_most=False),
        Figure("three nodes, p99", few.p99_ms, 40, "ms", "the same calls"),
        Figure("outage after the leader is killed", max(leaders), 2, "s", _describe(leaders)),
        Figure("outage after a node and its log server are killed", max(servers), 10, "s", _describe(servers)),
    ]


def time_outage(
    nodes: list[RunningNode],
    victim: int,
    kill: Callable[[RunningNode], None],
    method: str = "CreateProcessInstance",
    request: object = START,
) -> float:
    """Return the seconds from a kill until another node acknowledges a command, and start the victim again."""
    killed_at = time.perf_counter()
    kill(nodes[victim])
    while True:
        try:
            nodes[(victim + 1) % NODES].call(method, request, timeout=60)
            break
        except grpc.RpcError:
            time.sleep(0.01)
    outage = time.perf_counter() - killed_at
    nodes[victim].start()
    time.sleep(SETTLE_SECONDS)
    return outage


def _describe(outages: list[float]) -> str:
    return f"until the next acknowledgement; worst of {len(outages)}, median {median(outages):.1f} s"
