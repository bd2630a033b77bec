"""The metrics of a node in the format of Prometheus."""

from __future__ import annotations

import time
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4 as CONTENT_TYPE
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from flowplane_engine.core.state.listings import count_waits
from flowplane_engine.core.tables.instances import Incident
from flowplane_engine.languages.defects import DEFECTS
from flowplane_engine.node.view_host.start_throttle import find_deciding_lag
from flowplane_engine.support.durations import BOUNDS, Durations, read_cpu_wait_seconds
from flowplane_shared.load import Bottleneck

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.node.monitoring.load_meter import LoadMeter
    from flowplane_engine.node.partitions.node import Node

__all__ = ["CONTENT_TYPE", "render"]

GAUGES = {
    "healthy_partitions": "Partitions that have a leader",
    "position": "Last record of the log, summed over partitions",
    "snapshot_position": "Last record that a snapshot covers, summed over partitions",
    "log_bytes": "Size of the log",
    "unarchived_records": "Records that still have to be archived",
    "unviewed_records": "Records that this node's view has not stored yet",
    "recent_rebuilds": "Rebuilds of this node's damaged data within the last day",
    "disk_free_bytes": "Free space on the disk of the data",
    "memory_bytes": "Resident memory of the node, so far as it counts against its memory limit",
    "connections": "Connections of clients",
    "max_connections": "The limit of those connections",
    "idempotency_keys": "Idempotency keys that this node's cell remembers",
    "idempotency_key_room": "About how many more idempotency keys fit on the disk",
    "clock_ahead_ms": "How far the engine's time is ahead of the machine's clock; negative if behind",
}
COUNTERS = {
    "commands": "Commands that were run",
    "rejections": "Commands that were rejected",
    "refusals": "Commands that a limit refused",
    "failures": "Commands that failed unexpectedly",
    "set_aside": "Due items and requests of other partitions that failed unexpectedly, and were set aside",
    "batches": "Batches written to the log",
    "events": "Events written to the log",
}


class _NodeCollector(Collector):
    def __init__(self, node: Node, status: dict[str, Any]) -> None:
        self._node = node
        self._status = status

    def collect(self) -> Iterator[Metric]:
        partitions = [replica.partition for replica in self._node.replicas.values()]
        states = [partition.engine.state for partition in partitions]
        gauges = [
            ("ready", "Whether commands are accepted", self._status["state"] == "serving"),
            ("archive_failing", "Whether the last attempt to archive failed", bool(self._status["archive_failure"])),
            ("rebuilding", "Whether this node is replacing its damaged data", self._status["is_rebuilding"]),
            ("log_server_outdated", "Whether the log server is outdated", self._status["is_log_server_outdated"]),
            (
                "led_partitions",
                "Partitions that this node leads",
                sum(partition.is_leading for partition in partitions),
            ),
            ("incidents", "Open incidents", count_waits(states)[Incident.__name__]),
            ("element_instances", "Active element instances", sum(state.count_elements() for state in states)),
            (
                "paged_items",
                "Instances, messages and subscriptions on disk",
                sum(state.pages.totals.pages for state in states),
            ),
            (
                "waiting_workers",
                "Workers that wait for jobs",
                sum(partition.jobs.waiting_workers for partition in partitions)
                + len(self._node.ready_jobs.waiters.list_all()),
            ),
            (
                "pending_requests",
                "Requests between partitions that have not arrived yet",
                self._node.relay.count_pending() if self._node.relay else 0,
            ),
            (
                "view_lag_ratio",
                "The view's lag as a share of the log that is kept for it; above 0.5, starts slow down",
                find_deciding_lag(self._node),
            ),
            *((name, text, self._status[name]) for name, text in GAUGES.items()),
        ]
        for name, text, value in gauges:
            yield GaugeMetricFamily(f"flowplane_engine_{name}", text, value=value)
        text = "The node's release, and whether its build is compiled or interpreted"
        build = GaugeMetricFamily("flowplane_engine_build_info", text, labels=("version", "build"))
        build.add_metric((self._status["version"], self._status["build"]), 1)
        yield build
        text = "What the history has lost before the end of its retention, in the last 7 days"
        losses = GaugeMetricFamily("flowplane_engine_history_losses", text, labels=("kind", "cause"))
        for loss in self._status["history_losses"] or ():
            losses.add_metric((loss["kind"], loss["cause"]), loss["count"])
        yield losses
        for name, text in COUNTERS.items():
            total = sum(getattr(partition.counts, name) for partition in partitions)
            yield CounterMetricFamily(f"flowplane_engine_{name}", text, value=total)
        text = "Expressions and decisions that failed because of a defect in the engine"
        yield CounterMetricFamily("flowplane_engine_expression_failures", text, value=DEFECTS.count)


class _LoadCollector(Collector):
    def __init__(self, meter: LoadMeter) -> None:
        self._meter = meter

    def collect(self) -> Iterator[Metric]:
        meter = self._meter
        text = "How long this node's clients have waited for their commands"
        yield _describe_durations("command_seconds", text, [meter.commands.durations])
        text = "How long the log has taken to sync a batch on a majority of its servers"
        yield _describe_durations("sync_seconds", text, [costs.syncs for costs in meter.costs])
        counters = [
            ("cpu_seconds", "CPU time of the thread that runs commands", time.thread_time()),
            ("cpu_wait_seconds", "Time for which that thread has waited for a CPU", read_cpu_wait_seconds()),
            ("client_refusals", "Commands of this node's clients that any limit refused", meter.commands.refusals),
        ]
        for name, text, value in counters:
            yield CounterMetricFamily(f"flowplane_engine_{name}", text, value=value)
        gauges = [
            ("history_lag_seconds", "How far this node's view is behind; 0 for a standby", meter.read_lag()),
            ("job_wait_seconds", "The longest wait of a ready job for a worker", meter.load.recent.job_wait_ms / 1000),
        ]
        for name, text, value in gauges:
            yield GaugeMetricFamily(f"flowplane_engine_{name}", text, value=value)
        text = "What has limited this node in the last half minute"
        bottleneck = GaugeMetricFamily("flowplane_engine_bottleneck", text, labels=("kind",))
        for kind in Bottleneck:
            bottleneck.add_metric((kind,), kind is meter.load.recent.bottleneck)
        yield bottleneck


def _describe_durations(name: str, text: str, parts: list[Durations]) -> Metric:
    counts = accumulate(map(sum, zip(*(part.counts for part in parts), strict=True)))
    buckets = list(zip(map(floatToGoString, BOUNDS), counts, strict=True))
    return HistogramMetricFamily(f"flowplane_engine_{name}", text, buckets, sum(part.seconds for part in parts))


def render(node: Node, status: dict[str, Any], meter: LoadMeter) -> bytes:
    """Return all metrics."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_NodeCollector(node, status))
    registry.register(_LoadCollector(meter))
    return generate_latest(registry)
