"""Tells the control plane how full a node is, and learns from it that the disk has grown."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.node.management_server import declare_route, json_response, read_number, refuse_parameter
from flowplane_engine.node.view_host.history_limit import MAX_BYTES
from flowplane_shared.client_limits import ClientLimit

if TYPE_CHECKING:
    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.server.admission import Admission
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.node.view_host.resource_use import ResourceMeter
    from flowplane_engine.node.view_host.view_child import ViewChild


class NodeRoom:
    """A node's use of its disk, of the history's share of that disk, of its memory and of its connections."""

    def __init__(self, node: Node, resources: ResourceMeter, view: ViewChild, admission: Admission) -> None:
        self._admission = admission
        self._node = node
        self._resources = resources
        self._view = view

    @property
    def routes(self) -> Routes:
        """The routes of the management interface that this class serves."""
        return [declare_route("POST", "/history-limit", self._set_history_limit, since="1.9.0")]

    def describe(self) -> dict[str, int]:
        """Return the part of the node's status that costs nothing."""
        return {"history_limit_bytes": self._view.limit.max_bytes}

    def describe_clients(self) -> dict[str, Any]:
        """Return the limits at which the node refuses clients, and who holds its connections."""
        return self._admission.describe() | {"reached_limits": self.list_reached_limits()}

    def list_reached_limits(self) -> list[ClientLimit]:
        """Return the limits at which the node refuses clients, or has done so lately."""
        limits = self._admission.list_reached_limits()
        if self._node.is_ready and self._resources.is_message_quota_reached():
            limits.add(ClientLimit.MESSAGE_QUOTA)
        return sorted(limits)

    def measure(self) -> dict[str, int | None]:
        """Return the use. Rollback data and stopped instances do not count, because more room is not their cure."""
        capacity = self._node.capacity
        states = self._node.list_states()
        stopped_bytes = sum(state.instances[key].tree_size for state in states for key in state.stopped)
        memory_percent = None
        # The team's gauge shows the same limit.
        if full_bytes := capacity.full_bytes:
            memory_percent = 100 * max(capacity.memory_bytes - stopped_bytes, 0) // full_bytes
        return {
            "data_bytes": self._resources.measure_data(),
            "history_bytes": self._view.history_bytes,
            "memory_percent": memory_percent,
        }

    async def _set_history_limit(self, query: Query) -> HttpResponse:
        max_bytes = read_number(query, "megabytes") * MEGABYTE
        if max_bytes > MAX_BYTES:
            raise refuse_parameter("megabytes")
        try:
            self._view.limit.store(max_bytes)
        except OSError:
            return json_response({"error": "folder_not_writable"}, HTTPStatus.SERVICE_UNAVAILABLE)
        self._view.has_news.set()
        return json_response(self.describe())
