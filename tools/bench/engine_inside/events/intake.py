"""Sends events to a node with a monitor, and then asks for their graph."""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from flowplane_engine.protocol.messages import EVENTS_FILE

from tools.bench.engine_inside.events.baselines import compute_edges, time_bare_inserts
from tools.bench.engine_inside.events.client import ViewClient
from tools.bench.engine_inside.events.orders import MONITOR, make_bodies
from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.processes import cpu_seconds, memory_mb
from tools.bench.engine_inside.running_node import RunningNode

if TYPE_CHECKING:
    from pathlib import Path

BATCH_SIZE = 100
SENDERS = 8
SINGLE_SENDERS = 32
REPEATS = 5
# Retention must delete nothing, or the graph would be that of fewer events.
_VIEW_DISK_MB = 8192
_START_ATTEMPTS = 12
_LAG_SECONDS = 60


def measure_intake(program: list[str], folder: Path, event_count: int) -> list[Figure]:
    """Measure the rate of events, and the time of their graph, each beside bare SQLite."""
    now = time.time_ns() // 1_000_000
    bodies = make_bodies(event_count, BATCH_SIZE, now, seed=1)
    bare_rate = event_count / time_bare_inserts(bodies, folder / "bare.db")
    with RunningNode([*program, "--view-disk", str(_VIEW_DISK_MB)], folder / "node") as node:
        add_monitor(node)
        node_seconds, view_seconds = node.cpu_seconds(), cpu_seconds(node.list_view())
        rate = event_count / time_intake(node, bodies, SENDERS)
        node_seconds, view_seconds = node.cpu_seconds() - node_seconds, cpu_seconds(node.list_view()) - view_seconds
        megabytes = memory_mb(node.list_view())
        # The graph then comes from the file alone, and shows that no event was lost.
        node.kill()
        node.start()
        _wait_for_view(node)
        graph = _measure_graph(node, event_count)
        singles = make_bodies(max(event_count // 100, SINGLE_SENDERS), 1, now, seed=2)
        single_rate = len(singles) / time_intake(node, singles, SINGLE_SENDERS)
    method = (
        f"{event_count:,} events in batches of {BATCH_SIZE} from {SENDERS} senders, until a monitor has counted all; "
        f"bare SQLite {bare_rate:,.0f}/s. CPU for an event: view {view_seconds / event_count * 1e6:.0f} µs, node "
        f"{node_seconds / event_count * 1e6:.0f} µs; the view has {megabytes:.0f} MB. One event in each request, from "
        f"{SINGLE_SENDERS} senders: {single_rate:,.0f}/s"
    )
    return [Figure("events taken, stored and counted", rate, 5000, "/s", method, is_at_most=False), graph]


def add_monitor(node: RunningNode) -> None:
    """Create the monitor that counts the events."""
    _wait_for_view(node)
    with closing(ViewClient(node)) as client:
        client.ask("monitors", json.dumps(MONITOR).encode())


def _wait_for_view(node: RunningNode) -> None:
    """A question waits 10 s, and on a busy machine the view's start takes longer."""
    with closing(ViewClient(node)) as client:
        for _ in range(_START_ATTEMPTS):
            with suppress(RuntimeError):
                client.ask("event-types")
                return
    raise RuntimeError("The view has not started.")


def time_intake(node: RunningNode, bodies: list[bytes], senders: int) -> float:
    """Return the seconds from the first request until the monitor has a step for each event."""
    unsent = iter(bodies)

    def send(_: int) -> int:
        with closing(ViewClient(node)) as sender:
            return sum(sender.ask("events", body)["accepted_count"] for body in unsent)

    step_count = _wait_for_monitor(node)
    started_at = time.perf_counter()
    with ThreadPoolExecutor(senders) as pool:
        accepted_count = sum(pool.map(send, range(senders)))
    if _wait_for_monitor(node, step_count + accepted_count) - step_count != accepted_count:
        raise RuntimeError("The monitor has not counted each event once.")
    return time.perf_counter() - started_at


def _wait_for_monitor(node: RunningNode, step_count: int = 0) -> int:
    """The monitor may have caught up with a view that has yet to read some acknowledged events."""
    deadline = time.monotonic() + _LAG_SECONDS
    with closing(ViewClient(node)) as client:
        while True:
            graph = client.ask("monitors/orders/graph")
            if graph["progress"]["is_caught_up"] and (graph["step_count"] >= step_count or time.monotonic() > deadline):
                return int(graph["step_count"])
            time.sleep(0.05)


def _measure_graph(node: RunningNode, event_count: int) -> Figure:
    seconds = []
    with closing(ViewClient(node)) as client:
        for _ in range(REPEATS):
            started_at = time.perf_counter()
            graph = client.ask("monitors/orders/graph")
            seconds.append(time.perf_counter() - started_at)
    file = node.folder / "data" / EVENTS_FILE
    edges, scratch_seconds = compute_edges(file)
    if graph["step_count"] != event_count or edges != {(e["source"], e["target"]): e["count"] for e in graph["edges"]}:
        raise RuntimeError("The monitor's graph differs from the one that was computed from scratch.")
    method = (
        f"through the API after a restart, the slowest of {REPEATS}; {graph['case_count']:,} cases, "
        f"{len(edges)} edges. SQL computes the same edges from scratch in {scratch_seconds:.2f} s. "
        f"The file has {file.stat().st_size / 1e6:,.0f} MB"
    )
    return Figure(f"graph of {event_count:,} events", max(seconds), 2, "s", method)
