"""Reads the nodes' figures in rotation, and their logs when an operator asks.

The clock process does both, so the web process needs no access to a region. A cluster that may be short of memory or
disk does not wait for its turn, and is reconciled if its figures contradict its conditions.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from dataclasses import asdict
from datetime import timedelta
from math import ceil
from time import monotonic
from typing import Any

from django.db.models import F, Q, QuerySet, Sum
from django.db.models.functions import Now

from common.errors import Permanent, Temporary
from flowplane_shared.load import combine_days, combine_loads
from provisioning import conditions, executor, workqueue
from provisioning.backends.base import ClusterBackend, HasWarnings
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain import sizing
from provisioning.domain.cells import cell_of
from provisioning.domain.enums import ConditionType, is_true
from provisioning.domain.health import NodeState
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, ClusterReading, Region
from provisioning.models.clusters import HAS_CEILING
from provisioning.services.fleet_pass import FleetPass
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.periodic import isolating

logger = logging.getLogger(__name__)

INTERVAL = timedelta(minutes=1)
# For a cluster that may grow. A load that fills the disk in an hour can fill the history's share in 15 minutes.
GROWTH_INTERVAL = timedelta(minutes=3)
# A pass runs every 20 s, and takes one request for each node. A large region gets more, for a rotation in 20 minutes.
NODES_PER_PASS = 12
PASSES_PER_ROTATION = 60
PASSES_PER_INTERVAL = 3
PASS_SECONDS = 15
LOGS_KEPT = timedelta(hours=1)
_BYTES_PER_MIB = 2**20


def request_logs(*, actor: Actor, cluster: Cluster) -> None:
    """Have the cluster's figures and logs read within seconds."""
    ClusterReading.objects.update_or_create(cluster=cluster, defaults={"requested_at": Now()})
    audit.record(actor, action="operator.cluster.logs_read", target=cluster)


def query_requested() -> QuerySet[ClusterReading]:
    """Return the readings for whose logs an operator waits."""
    return ClusterReading.objects.exclude(requested_at=None)


def read_requested() -> None:
    """Read the clusters for which an operator waits."""
    for row in Cluster.objects.filter(reading__requested_at__isnull=False).select_related("region", "size"):
        logs = [["The log could not be read. See the clock process’s log."]] * row.size.nodes
        with isolating(row):
            logs = [_read_log(row, node_id) for node_id in range(row.size.nodes)]
            # The page shows the age of the figures.
            with suppress(Temporary, Permanent):
                _read_figures(row)
        ClusterReading.objects.filter(cluster=row).update(logs=logs, logs_read_at=Now(), requested_at=None)


def read_due() -> None:
    """Read each region's running clusters whose figures are oldest, and discard what is out of date."""
    ClusterReading.objects.filter(logs_read_at__lt=Now() - LOGS_KEPT).update(logs=[], logs_read_at=None)
    # A sleeper keeps its last reading, because it has the same programs and files when it wakes.
    stopped = ClusterReading.objects.exclude(cluster__lifecycle=Lifecycle.RUNNING)
    stopped.filter(logs_read_at=None, requested_at=None).delete()
    is_due = Q(reading__read_at=None) | Q(reading__read_at__lt=Now() - INTERVAL) | Q(reading__read_at__gt=Now())
    running = Cluster.objects.managed().filter(
        lifecycle=Lifecycle.RUNNING, was_healthy=True, region__unreachable_since=None, is_asleep=False
    )
    due = running.filter(is_due).select_related("region", "size").order_by(F("reading__read_at").asc(nulls_first=True))
    # The smallest region comes first, and leaves the rest of its share of the time to the larger ones.
    regions = list(running.values_list("region").annotate(total=Sum("size__nodes")).order_by("total"))
    end = monotonic() + PASS_SECONDS
    fleet = FleetPass()
    for done, (region_id, total) in enumerate(regions):
        now = monotonic()
        seconds = (end - now) / (len(regions) - done)
        rows = due.filter(region=region_id)
        # In a smaller region, every cluster's turn comes as soon as it is due.
        if total > NODES_PER_PASS * PASSES_PER_INTERVAL:
            _read_some(fleet, _list_urgent(rows, Region.objects.get(pk=region_id)), total, now + seconds / 2)
        nodes = max(NODES_PER_PASS, ceil(total / PASSES_PER_ROTATION))
        _read_some(fleet, list(rows[:nodes]), nodes, now + seconds)


def _list_urgent(rows: QuerySet[Cluster], region: Region) -> list[Cluster]:
    """Return the clusters in which a shortage or refusals may have begun or ended, then those that may grow."""
    is_filling = Q(reading__fill_percent__gte=sizing.WATCH_PERCENT)
    may_grow = HAS_CEILING & (is_filling | Q(reading__read_at__lt=Now() - GROWTH_INTERVAL))
    is_urgent = Q(reading__nodes__contains=[{"refuses_clients": True}])
    for status in NodeStatus:
        if status.is_shortage:
            is_urgent |= Q(reading__nodes__contains=[{"status": status}])
    try:
        backend = executor.backend_of(region.slug, region.backend)
        if isinstance(backend, HasWarnings):
            is_urgent |= Q(pk__in=backend.list_warned())
    except (Temporary, Permanent) as error:
        logger.warning("listing the warnings of region %s failed: %s", region.slug, error.message)
    return list(dict.fromkeys([*rows.filter(is_urgent), *rows.filter(may_grow)]))


def _read_some(fleet: FleetPass, rows: list[Cluster], left: int, deadline: float) -> None:
    for row in rows:
        if fleet.skips(row):
            return
        with fleet.visit(row) as outcome:
            _read_figures(row)
        if outcome.error:
            # It goes to the end of the queue, or it would keep the region's other clusters from being read.
            _record(row, [])
        left -= row.size.nodes
        if left <= 0 or monotonic() >= deadline:
            return


def _backend_of(row: Cluster) -> ClusterBackend:
    return executor.backend_of(row.region_id, row.region.backend)


def _read_log(row: Cluster, node_id: int) -> list[str]:
    if row.region.unreachable_since is not None:
        return ["The log could not be read. The region is unreachable."]
    try:
        return list(_backend_of(row).read_log(row.pk, node_id, cell_of(row.size, node_id)))
    except (Temporary, Permanent) as error:
        return [f"The log could not be read. {error.message}"]


def _read_figures(row: Cluster) -> None:
    if row.is_asleep:
        return
    found = [
        _backend_of(row).read_figures(row.pk, node_id, cell_of(row.size, node_id)) for node_id in range(row.size.nodes)
    ]
    # Only the first such reading counts, because a cluster stays ready in a region that cannot let it sleep.
    was_ready = ClusterReading.objects.filter(cluster=row, nodes__contains=[{"is_ready_to_sleep": True}])
    if row.unchanged_until:
        # It has slept since an earlier reading.
        was_ready = was_ready.filter(read_at__gt=row.unchanged_until)
    if found[0].is_ready_to_sleep and not was_ready.exists():
        workqueue.enqueue(row.pk)
    _record(row, found)
    # A reconciliation collects the changes and corrects the conditions, and the next one may be hours away.
    has_changes = any(node.unaudited_changes for node in found)
    has_changes |= _may_refuse_clients(row, found)
    if has_changes or _has_health_changed(row, found) or _has_reachability_changed(row, found):
        workqueue.enqueue(row.pk)


def _has_health_changed(row: Cluster, found: list[NodeFigures]) -> bool:
    """Return whether the stored health is wrong about a node's fault, such as a shortage, or about its end."""
    health = row.health
    shown = {*health.list_nodes(NodeState.SHORT), *health.list_nodes(NodeState.FAULTY)}
    faulty = {node_id for node_id, node in enumerate(found) if node.status.is_fault}
    serving = {node_id for node_id, node in enumerate(found) if node.status is NodeStatus.SERVING}
    return bool(faulty - shown or serving & shown)


def _may_refuse_clients(row: Cluster, found: list[NodeFigures]) -> bool:
    """Return whether a node refuses clients or has stopped doing so. The holders of its connections change too."""
    is_shown = bool(conditions.message_of(conditions.from_json(row.conditions), ConditionType.CLIENTS_ADMITTED))
    return is_shown or any(node.refuses_clients for node in found)


def _has_reachability_changed(row: Cluster, found: list[NodeFigures]) -> bool:
    """Return whether an idle cluster's conditions are wrong about its management port. No watch reports that."""
    stored = conditions.from_json(row.conditions)
    is_unreachable = any(node.status == NodeStatus.NO_RESPONSE for node in found)
    is_shown = bool(conditions.message_of(stored, ConditionType.MANAGEABLE))
    return is_true(stored, ConditionType.UP_TO_DATE) and is_unreachable != is_shown


def _record(row: Cluster, found: list[NodeFigures]) -> None:
    now, last = database_now(), ClusterReading.objects.filter(cluster=row).first() or ClusterReading()
    before = dict(enumerate(last.nodes))
    nodes = [asdict(node) | {"cpu_millis": _average_cpu(node, before.get(n, {}))} for n, node in enumerate(found)]
    for node_id, node in enumerate(nodes):
        del node["load"]
        node["lasting_memory_percent"] = _find_lasting_memory(found[node_id], before.get(node_id, {}))
    old, new = (_find_positions(row, each) for each in (last.nodes, nodes))
    records = sum(max(new.get(cell, 0) - position, 0) for cell, position in old.items() if position)
    seconds = max((now - (last.read_at or now)).total_seconds(), 1)
    figures = {
        "read_at": now,
        "nodes": nodes,
        "memory_mib": sum(node.memory_bytes or 0 for node in found) // _BYTES_PER_MIB,
        "cpu_millis": sum(node["cpu_millis"] or 0 for node in nodes),
        "fill_percent": max(sizing.measure_disk_percent(nodes, row.disk_mib), sizing.measure_memory_percent(nodes)),
        "records_per_minute": round(records * 60 / seconds),
    }
    figures["load"] = _combine_load(found, last.load, now.timestamp())
    ClusterReading.objects.update_or_create(cluster=row, defaults=figures)


def _find_lasting_memory(node: NodeFigures, before: dict[str, Any]) -> int:
    """Return the share of its memory that a node has used in two readings in a row, so that a peak does not count."""
    return min(node.memory_percent or 0, before.get("memory_percent") or 0)


def _combine_load(found: list[NodeFigures], last: dict[str, Any] | None, now: float) -> dict[str, Any] | None:
    loads = [node.load for node in found if node.load]
    missing = [node_id for node_id, node in enumerate(found) if not node.load]
    if not loads:
        # The past may explain why no node answers any more.
        return last and last | {"recent": None, "missing_nodes": []}
    return {
        "recent": asdict(combine_loads(load.recent for load in loads)),
        "periods": list(map(asdict, combine_days((period for load in loads for period in load.periods), now))),
        "missing_nodes": missing,
    }


def _find_positions(row: Cluster, nodes: list[dict[str, Any]]) -> dict[int, int]:
    """Return each cell's number of records. Every node follows all partitions of its cell."""
    positions: dict[int, int] = {}
    for node_id, node in enumerate(nodes):
        cell = cell_of(row.size, node_id)
        positions[cell] = max(positions.get(cell, 0), node["position"] or 0)
    return positions


def _average_cpu(node: NodeFigures, before: dict[str, Any]) -> int | None:
    """Return the thousandths of a core that a node has used since the reading before, or else since its start."""
    if node.cpu_ms is None or not node.uptime_ms:
        return None
    used, elapsed = node.cpu_ms - (before.get("cpu_ms") or 0), node.uptime_ms - (before.get("uptime_ms") or 0)
    if used < 0 or elapsed <= 0:
        used, elapsed = node.cpu_ms, node.uptime_ms
    return round(1000 * used / max(elapsed, 1000))
