"""Shows a cluster's nodes: their figures, exits and logs."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

from provisioning.admin.rooms import format_cores, format_gib
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.cells import cell_of
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, ClusterReading
from tenants.admin.display import badge

_TONES = {NodeStatus.SERVING: "good", NodeStatus.STARTING: "neutral", NodeStatus.STOPPING: "neutral"}
_COLUMNS: dict[str, tuple[str, Callable[[Any], str]]] = {
    "uptime_ms": ("Up for", lambda ms: str(timedelta(seconds=ms // 1000))),
    "led_partitions": ("Partitions led", str),
    "cpu_millis": ("CPU", format_cores),
    "memory_bytes": ("Memory", lambda size: f"{size >> 20:,} MiB"),
    "log_bytes": ("Log size", lambda size: f"{size >> 20:,} MiB"),
    "log_server_version": ("Log server", str),
    "disk_free_bytes": ("Free disk", lambda size: format_gib(size >> 20)),
    "unarchived_records": ("Records to archive", "{:,}".format),
    "unviewed_records": ("Records to view", "{:,}".format),
}


def _show_status(status: NodeStatus, *, is_asleep: bool) -> str:
    if is_asleep:
        return badge("Asleep since this reading", _TONES[NodeStatus.SERVING])
    return badge(status.replace("_", " ").capitalize(), _TONES.get(status, "bad"))


def describe_nodes(row: Cluster) -> dict[str, Any]:
    """Return the context of the cluster page's section on nodes."""
    reading = ClusterReading.objects.filter(cluster=row).first() or ClusterReading()
    is_outdated = row.lifecycle != Lifecycle.RUNNING or len(reading.nodes) != row.size.nodes
    return {
        "reading": reading,
        "measures_load": supports(row.release_id, Feature.LOAD_FIGURES),
        "node_columns": [title for title, _ in _COLUMNS.values()],
        "nodes": [
            (
                cell_of(row.size, node_id),
                _show_status(node["status"], is_asleep=row.is_asleep),
                [
                    (title, "-" if node.get(name) is None else show(node[name]))
                    for name, (title, show) in _COLUMNS.items()
                ],
            )
            for node_id, node in enumerate([] if is_outdated else reading.nodes)
        ],
        "logs": ["\n".join(reversed(lines)) for lines in reading.logs],
        "exits": [entry | {"at": datetime.fromisoformat(entry["at"])} for entry in reversed(row.exits)],
    }
