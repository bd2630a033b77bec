"""The metrics of a node in the format of Prometheus."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4 as CONTENT_TYPE
from prometheus_client.registry import Collector

from flowplane_engine.core.instances import Incident

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.node.node import Node

__all__ = ["CONTENT_TYPE", "render"]

GAUGES = {
    "position": "Last record of the log",
    "snapshot_position": "Last record that a snapshot covers",
    "log_bytes": "Size of the log",
    "disk_free_bytes": "Free space on the disk of the data",
    "memory_bytes": "Resident memory of the node",
    "clock_ahead_ms": "How far the engine's time is ahead of the machine's clock",
}
COUNTERS = {
    "commands": "Commands that were run",
    "rejections": "Commands that were rejected",
    "refusals": "Commands that a limit refused",
    "failures": "Commands that failed unexpectedly",
    "set_aside": "Due items, such as timers, that failed unexpectedly and became incidents",
    "batches": "Batches written to the log",
    "events": "Events written to the log",
}


class _NodeCollector(Collector):
    def __init__(self, node: Node, status: dict[str, Any]) -> None:
        self._node = node
        self._status = status

    def collect(self) -> Iterator[Metric]:
        state, partition = self._node.partition.engine.state, self._node.partition
        is_ready = self._status["state"] == "serving"
        yield GaugeMetricFamily("flowplane_engine_ready", "Whether commands are accepted", value=is_ready)
        incidents = sum(type(wait) is Incident for wait in state.waits.values())
        yield GaugeMetricFamily("flowplane_engine_incidents", "Open incidents", value=incidents)
        for name, text in GAUGES.items():
            yield GaugeMetricFamily(f"flowplane_engine_{name}", text, value=self._status[name])
        yield GaugeMetricFamily(
            "flowplane_engine_element_instances", "Active element instances", value=len(state.instances)
        )
        yield GaugeMetricFamily(
            "flowplane_engine_waiting_workers", "Workers that wait for jobs", value=partition.jobs.waiting_workers
        )
        for name, text in COUNTERS.items():
            yield CounterMetricFamily(f"flowplane_engine_{name}", text, value=getattr(partition.counts, name))


def render(node: Node, status: dict[str, Any]) -> bytes:
    """Return all metrics."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_NodeCollector(node, status))
    return generate_latest(registry)
