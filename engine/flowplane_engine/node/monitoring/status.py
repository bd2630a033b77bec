"""The status that a node reports to the control plane: its state, positions and counts."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine import __version__
from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.core.state.listings import count_waits
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.management_server import NOT_READY, declare_route, json_response
from flowplane_engine.node.partitions.key_room import measure_key_room
from flowplane_engine.node.partitions.snapshotting import SnapshotFailed
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.storage.log.program import describe_program
from flowplane_engine.storage.usage import count_started
from flowplane_engine.support.build import BUILD
from flowplane_engine.support.process_use import describe_use

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.audit.access_routes import AccessRoutes
    from flowplane_engine.node.backup.archiving import Archiver
    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.monitoring.load_meter import LoadMeter
    from flowplane_engine.node.monitoring.room import NodeRoom
    from flowplane_engine.node.moves.freeze_keeper import FreezeKeeper
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.view_host.host import ViewHost
    from flowplane_engine.node.view_host.key_rotation import KeyRotation
    from flowplane_engine.storage.versions import DataVersions

_SUMMED: Final = ("position", "snapshot_position", "log_bytes")


class NodeStatus:
    """The status routes of the management interface."""

    def __init__(
        self,
        node: Node,
        versions: DataVersions,
        archiver: Archiver,
        view: ViewHost,
        freeze: FreezeKeeper,
        access: AccessRoutes,
        rotation: KeyRotation,
        meter: LoadMeter,
        room: NodeRoom,
    ) -> None:
        self.describe_sleep: Callable[[], dict[str, Any]] = dict
        self._meter = meter
        self._room = room
        self._rotation = rotation
        self._freeze = freeze
        self._access = access
        self._node = node
        self._versions = versions
        self._archiver = archiver
        self._view = view
        # Read once: a node keeps serving after its files have been deleted, but never changes its timeline.
        self._timeline = {"epoch": versions.current.timeline, "instances_inherited": versions.inherited_usage}

    @property
    def routes(self) -> Routes:
        """The routes of the management interface that this class serves."""
        return [
            declare_route("GET", "/healthz", self._get_alive, since="1.0.0"),
            declare_route("GET", "/readyz", self._get_ready, since="1.0.0"),
            declare_route("GET", "/status", self._get_status, since="1.0.0"),
            declare_route("GET", "/usage", self._get_usage, since="1.0.0"),
            declare_route("GET", "/metrics", self._get_metrics, since="1.0.0"),
            declare_route("POST", "/snapshot", self._take_snapshot, since="1.0.0"),
            *self._room.routes,
        ]

    async def _get_alive(self, _: Query) -> HttpResponse:
        return json_response({"alive": True})

    async def _get_ready(self, query: Query) -> HttpResponse:
        if self._node.state != "serving":
            return json_response({"ready": False}, HTTPStatus.SERVICE_UNAVAILABLE)
        warnings = filter(None, (self._node.capacity.reported_shortage, *self._room.list_reached_limits()))
        if query.get("warn") == "true" and (reason := next(warnings, "")):
            # A kubelet counts this status as a success, and records a warning event that the control plane reads.
            return json_response({"ready": True, "reason": reason}, HTTPStatus.MULTIPLE_CHOICES)
        return json_response({"ready": True})

    async def _get_status(self, query: Query) -> HttpResponse:
        failures = sum(replica.partition.counts.failures for replica in self._node.replicas.values())
        status = self.describe() | describe_use() | self._room.describe() | {"failed_commands": failures}
        if query.get("load") == "true":
            status |= self._room.measure()
            load = self._meter.load
            status["load"] = msgspec.to_builtins({"recent": load.recent, "periods": load.periods})
        return json_response(status)

    def describe(self) -> dict[str, Any]:
        """Return the node's status."""
        node = self._node
        partitions = [
            {
                "id": replica.id,
                "leader": node.find_any_leader(replica.id),
                "position": replica.log.last_position,
                "snapshot_position": replica.snapshotting.position,
                "log_bytes": replica.log.size,
            }
            for replica in node.replicas.values()
            if replica.id not in node.postponed_partitions
        ]
        key_room = measure_key_room(node)
        rebuild = node.describe_rebuild()
        is_copying = rebuild.is_rebuilding and node.state == "starting"
        return {
            "version": __version__,
            "build": BUILD,
            "format": node.format,
            "state": node.state,
            "reason": node.problem or node.capacity.reported_shortage or ("rebuilding" if is_copying else ""),
            "is_idle": node.idling.is_on,
            "data_loss": node.describe_loss(),
            "node_id": node.layout.cluster_node_id,
            "nodes": [node.layout.first_node + member.node_id for member in node.members],
            "cell": node.layout.cell,
            "cells": node.layout.cells,
            "unreachable_cells": node.cells.list_unreachable(),
            "partitions": partitions,
            "healthy_partitions": sum(partition["leader"] is not None for partition in partitions),
            "postponed_partitions": sorted(node.postponed_partitions),
            "open_partitions": node.growth.count_open(),
            **{name: sum(partition[name] or 0 for partition in partitions) for name in _SUMMED},
            "disk_free_bytes": node.capacity.disk.free_bytes,
            "memory_bytes": node.capacity.memory_bytes,
            "idempotency_keys": key_room.used,
            "idempotency_key_room": key_room.left,
            "clock_ahead_ms": node.clock.ahead_ms,
            "conversion": self._versions.conversion_step,
            "keeps_previous": self._versions.keeps_previous,
            **describe_program(is_used=node.layout.has_log_server),
            **rebuild._asdict(),
            **self._room.describe_clients(),
            **self._archiver.describe(),
            **self._view.describe(),
            **self._freeze.describe(),
            **self._access.describe(),
            **self._rotation.describe(),
            **self.describe_sleep(),
        }

    async def _get_usage(self, _: Query) -> HttpResponse:
        if not self._node.is_ready:
            return NOT_READY
        counts = count_started(replica.state for replica in self._node.replicas.values())
        leading = [replica.partition for replica in self._node.replicas.values() if replica.partition.is_leading]
        try:
            # Reported counts are billed, so they must survive a crash. A follower has only what is on disk.
            for partition in leading:
                await partition.wait_for_disk()
        except Unavailable:
            return NOT_READY
        return json_response({"instances_started": counts, **self._timeline, **self._describe_activity()})

    def _describe_activity(self) -> dict[str, Any]:
        """Tell a cluster in use from an abandoned one. Every instance, deployment and evaluation takes a key."""
        states = [replica.state for replica in self._node.replicas.values()]
        # Without instances, the only timers are those of start events.
        has_work = any(map(_has_instances, states)) or count_waits(states)[Timer.__name__] > 0
        issued_keys = sum(state.last_key % (1 << PARTITION_SHIFT) for state in states)
        return {"has_work": has_work, "issued_keys": issued_keys}

    async def _get_metrics(self, _: Query) -> HttpResponse:
        # Only nodes that are scraped pay for the library.
        from flowplane_engine.node.monitoring.metrics import CONTENT_TYPE, render  # noqa: PLC0415

        return HttpResponse(HTTPStatus.OK, render(self._node, self.describe(), self._meter), CONTENT_TYPE)

    async def _take_snapshot(self, _: Query) -> HttpResponse:
        try:
            return json_response({"position": sum((await self._node.take_snapshots()).values())})
        except Unavailable:
            return NOT_READY
        except SnapshotFailed:
            return json_response({"error": "snapshot_failed"}, HTTPStatus.INTERNAL_SERVER_ERROR)


def _has_instances(state: State) -> bool:
    """Return whether any instance is active, in memory or on disk. `instances` also has an entry for each process."""
    in_memory = any(instance.key != instance.element.process.key for instance in state.instances.values())
    return in_memory or state.count_elements() > len(state.instances)
