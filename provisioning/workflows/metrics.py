"""A cluster's figures as Prometheus metrics. They name processes and job types, so nothing of them is kept."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any

from prometheus_client import generate_latest
from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from common.errors import NotFound
from common.pools import NoSlot
from flowplane_shared.load import Bottleneck
from provisioning.domain.spec import Lifecycle
from provisioning.errors import EngineNotRunning, NoView, ViewUnavailable
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import Asleep, Restarting, ViewTokens
from provisioning.workflows.contract import Json
from provisioning.workflows.reads import query
from tenants.actor import Actor

STATES = ("running", "asleep", "starting", "suspended", "deleting", "no_history", "unreachable")
_JOB_STATES = ("ready", "activated", "retrying", "blocked")
_LOAD = {
    "command_ms": ("command_seconds", "Mean duration of a command on the slowest node", 1000),
    "sync_ms": ("sync_seconds", "Mean duration of a write to the log on the slowest node", 1000),
    "cpu_percent": ("cpu_ratio", "Share of a core that the busiest node has used", 100),
    "cpu_wait_percent": ("cpu_wait_ratio", "Largest share of the time that a node has waited for a CPU", 100),
    "refusal_count": ("recent_refusals", "Commands that a limit has refused", 1),
}
_CAPACITY = {
    "memory_size": ("node_memory_bytes", "Memory in use"),
    "memory_limit": ("node_memory_limit_bytes", "Memory that counts as full"),
    "disk_size": ("node_disk_bytes", "Disk space in use"),
    "disk_free_size": ("node_disk_free_bytes", "Free disk space"),
}


@dataclass(frozen=True)
class _Scrape(Collector):
    metrics: Sequence[Metric]

    def collect(self) -> Sequence[Metric]:
        return self.metrics


def render_metrics(actor: Actor, cluster: ClusterDetail) -> bytes:
    """Return the text format. A cluster that does not answer has its state, and no figure that could pass for zero."""
    read = partial(query, actor, cluster, view_tokens=ViewTokens(is_passive=True))
    state = "running"
    figures: list[Metric] = []
    try:
        # The nodes tell their load even while the history is down. During an upgrade, one may not know the route.
        with suppress(NoView, NotFound):
            figures += _describe_load(read("load"))
        figures += list(_read_figures(read))
    except (ViewUnavailable, NoSlot) as error:
        state = _state_after(error, cluster)
    backed_up_at = cluster.backed_up_at.timestamp() if cluster.backed_up_at else None
    known = [
        _by(["state"], "state", "Whether the cluster answered, or why not", {(it,): it == state for it in STATES}),
        _by(["release", "size"], "info", "What it runs on", {(cluster.row.release_id, cluster.row.size_id): 1}),
        _one("available", "Whether it took new work at Flowplane's last check", cluster.is_available),
        _one("last_backup_timestamp_seconds", "When the newest completed backup started", backed_up_at),
    ]
    return generate_latest(_Scrape([*known, *figures]))


def _state_after(error: ViewUnavailable | NoSlot, cluster: ClusterDetail) -> str:
    if (lifecycle := cluster.situation.lifecycle) is not Lifecycle.RUNNING:
        return "deleting" if lifecycle is Lifecycle.DELETED else "suspended"
    if isinstance(error, Asleep):
        return "asleep"
    if isinstance(error, NoView):
        return "no_history"
    return "starting" if isinstance(error, Restarting | EngineNotRunning) else "unreachable"


def _read_figures(read: Callable[[str], Json]) -> Iterator[Metric]:
    overview = read("overview")
    age_ms = overview["view"]["age_ms"]
    yield _one("history_lag_seconds", "How old the figures about workflows are", age_ms and age_ms / 1000)
    yield _one("active_instances", "Active instances", overview["open_count"])
    yield _one("incidents", "Open incidents", overview["incident_count"])
    yield _one("stuck_instances", "Instances that have a problem", overview["stalls"]["stuck_count"])
    # The overview has only the first items of these lists.
    processes, stalls = (
        (overview[it] if len(overview[it]["items"]) == overview[it]["total"] else read(it))["items"]
        for it in ("processes", "stalls")
    )
    active = {(it["process_id"],): it["open_count"] for it in processes}
    yield _by(["process"], "process_active_instances", "Active instances of a process", active)
    # The incidents of called instances have their own metric, so that a sum over processes counts each incident once.
    incidents = {(it["process_id"],): it["incident_count"] - it.get("called_incident_count", 0) for it in processes}
    yield _by(["process"], "process_incidents", "Open incidents of a process", incidents)
    called = {(it["process_id"],): it["called_incident_count"] for it in processes if "called_incident_count" in it}
    yield _by(["process"], "process_called_incidents", "Open incidents in the processes that a process calls", called)
    yield _by(["reason"], "problems", "Open problems", Counter((it["reason"],) for it in stalls))
    yield from _describe_jobs(read("job-types")["items"])
    with suppress(NoView):  # an earlier release has all the rest
        yield from _describe_capacity(read("capacity"))


def _describe_load(load: Json) -> Iterator[Metric]:
    recent = load["recent"]
    if not recent["start"]:
        return
    for member, (name, text, divisor) in _LOAD.items():
        yield _one(name, f"{text}, in the last half minute", recent[member] / divisor)
    kinds = {(kind.value,): kind == recent["bottleneck"] for kind in Bottleneck}
    yield _by(["kind"], "bottleneck", "What slows the cluster down", kinds)
    yield _one("unmeasured_nodes", "Nodes that the figures about load leave out", len(load["missing_nodes"]))
    costs = {(it["process_id"],): it["cpu_ms"] / 1000 for it in load["processes"]}
    yield _by(["process"], "process_cpu_seconds", "CPU time of the costliest processes in the last day", costs)


def _describe_capacity(capacity: Json) -> Iterator[Metric]:
    # The cell that has not answered may be the fullest.
    if capacity.get("missing_cells"):
        return
    for member, (name, text) in _CAPACITY.items():
        yield _one(name, f"{text}, on a node of the fullest cell", capacity[member])


def _describe_jobs(types: list[Json]) -> Iterator[Metric]:
    jobs = {(it["type"], state): it[f"{state}_count"] for it in types for state in _JOB_STATES}
    yield _by(["type", "state"], "jobs", "Open jobs", jobs)
    workers = {(it["type"],): sum(worker["is_connected"] for worker in it["workers"]) for it in types}
    yield _by(["type"], "workers", "Connected workers with different names", workers)
    since = {(it["type"],): datetime.fromisoformat(at).timestamp() for it in types if (at := it["oldest_ready_at"])}
    yield _by(["type"], "oldest_ready_job_timestamp_seconds", "Since when a job has waited for a worker", since)


def _one(name: str, text: str, value: float | None) -> Metric:
    return _by([], name, text, {} if value is None else {(): value})


def _by(labels: list[str], name: str, text: str, values: Mapping[Any, float]) -> Metric:
    family = GaugeMetricFamily(f"flowplane_cluster_{name}", text, labels=labels)
    for key, value in values.items():
        family.add_metric(key, value)
    return family
