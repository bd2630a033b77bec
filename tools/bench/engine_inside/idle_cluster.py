"""Three nodes beside those of an earlier release: the CPU that they take when idle, and how soon they fail over."""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from statistics import median
from threading import Event

import grpc
from flowplane_engine.core.partitioning import FIRST_PARTITION, partition_of_key
from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS
from pyzeebe.proto import gateway_pb2 as messages

from tools.bench.engine_inside.cluster import NODES, START, time_outage
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.models import model
from tools.bench.engine_inside.processes import has_name, read_cpu_clocks
from tools.bench.engine_inside.running_cluster import running_cluster
from tools.bench.engine_inside.running_node import START_SECONDS, RunningNode
from tools.bench.support.sizes import sized

PAIRS = sized(3, tiny=1)
KILL_PAIRS = sized(5, tiny=1)
# The rarest regular check comes once in this time.
ROUND_SECONDS = sized(30, tiny=1)
# A new view checks its files after 30 s.
REST_SECONDS = sized(50, tiny=1)
_LOAD_SECONDS = 2
_PAUSE_BETWEEN_STARTS_SECONDS = 0.05


def compare_idle_clusters(template: RunningNode, baseline: RunningNode) -> list[Figure]:
    """Measure two clusters in alternating rounds. Each has a partition for each node, and has been used."""
    with running_cluster(template, NODES, NODES) as own, running_cluster(baseline, NODES, NODES) as earlier:
        clusters = [(nodes, _start_on_first_partition(nodes[0])) for nodes in (own, earlier)]
        _wait_for_views([*own, *earlier])
        time.sleep(REST_SECONDS)
        before = _read_clocks(own)
        shares = [[_measure_share(nodes) for nodes, _ in clusters] for _ in range(PAIRS)]
        of_log_servers, of_all = (now - then for now, then in zip(_read_clocks(own), before, strict=True))
        from_idle = [_time_failover(nodes, key, nodes[0].find_leader()) for nodes, key in clusters]
        outages = [[_time_failover_under_load(nodes, key) for nodes, key in clusters] for _ in range(KILL_PAIRS)]
    share, earlier_share = map(median, zip(*shares, strict=True))
    outage, earlier_outage = map(median, zip(*outages, strict=True))
    of_share = f"{share:.2%} of a core against {earlier_share:.2%}; all processes; medians of {PAIRS} interleaved pairs"
    of_share += f"; the log servers take {of_log_servers / of_all:.0%} of it"
    of_outage = (
        f"against {earlier_outage:.2f} s, to which the goal adds the time between two heartbeats; "
        f"medians of {KILL_PAIRS} interleaved pairs"
    )
    return [
        Figure("CPU of three idle nodes", share / earlier_share, None, "x", of_share),
        Figure("outage after a leader is killed under load", outage, earlier_outage + TICK_SECONDS, "s", of_outage),
        Figure("outage after an idle leader is killed", from_idle[0], None, "s", f"against {from_idle[1]:.2f} s; once"),
    ]


def _start_on_first_partition(node: RunningNode) -> int:
    node.deploy(model("waiting", ("never",)))
    while True:
        key: int = node.call("CreateProcessInstance", START, timeout=60).processInstanceKey
        if partition_of_key(key) == FIRST_PARTITION:
            return key


def _wait_for_views(nodes: list[RunningNode]) -> None:
    deadline = time.monotonic() + START_SECONDS
    while any(node.read_status()["view"] != "current" for node in nodes):
        if time.monotonic() > deadline:
            raise RuntimeError("The views have not started. They have a low priority, so the machine may be too busy.")
        time.sleep(1)


def _read_clocks(nodes: list[RunningNode]) -> tuple[float, float]:
    """Return the CPU seconds of the log servers, and those of all processes."""
    pids = [pid for node in nodes for pid in node.list_processes()]
    return read_cpu_clocks([pid for pid in pids if has_name(pid, "nats-server")]), read_cpu_clocks(pids)


def _measure_share(nodes: list[RunningNode]) -> float:
    pids = [pid for node in nodes for pid in node.list_processes()]
    before = read_cpu_clocks(pids)
    time.sleep(ROUND_SECONDS)
    return (read_cpu_clocks(pids) - before) / ROUND_SECONDS


def _time_failover_under_load(nodes: list[RunningNode], key: int) -> float:
    leader = nodes[0].find_leader()
    with _starting_instances(nodes[leader - 1]):
        time.sleep(_LOAD_SECONDS)
        return _time_failover(nodes, key, leader)


def _time_failover(nodes: list[RunningNode], key: int, leader: int) -> float:
    """A start could go to any partition, so the outage ends with a change of an instance on the first one."""
    change = messages.SetVariablesRequest(elementInstanceKey=key, variables='{"checked": true}')
    return time_outage(nodes, leader, RunningNode.kill, "SetVariables", change)


@contextmanager
def _starting_instances(node: RunningNode) -> Iterator[None]:
    is_done = Event()

    def keep_starting() -> None:
        while not is_done.wait(_PAUSE_BETWEEN_STARTS_SECONDS):
            with suppress(grpc.RpcError):
                node.call("CreateProcessInstance", START, timeout=10)

    with ThreadPoolExecutor() as pool:
        starting = pool.submit(keep_starting)
        try:
            yield
        finally:
            is_done.set()
        starting.result()
