"""What the control plane is told of a node: its state, positions and counts."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from flowplane_engine import __version__
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.folder import FORMAT
from flowplane_engine.node.management import NOT_READY, Answer, json_answer
from flowplane_engine.node.snapshotting import SnapshotFailed

if TYPE_CHECKING:
    from flowplane_engine.node.management import Query, Routes
    from flowplane_engine.node.node import Node
    from flowplane_engine.node.versions import DataVersions


class NodeStatus:
    """Answers the management interface's requests."""

    def __init__(self, node: Node, versions: DataVersions) -> None:
        """Tell of this node."""
        self._node = node
        self._versions = versions

    @property
    def routes(self) -> Routes:
        """What can be asked, by method and path."""
        return {
            ("GET", "/healthz"): self._tell_alive,
            ("GET", "/readyz"): self._tell_ready,
            ("GET", "/status"): self._tell_status,
            ("GET", "/usage"): self._tell_usage,
            ("GET", "/metrics"): self._tell_metrics,
            ("POST", "/snapshot"): self._take_snapshot,
        }

    async def _tell_alive(self, _: Query) -> Answer:
        return json_answer({"alive": True})

    async def _tell_ready(self, _: Query) -> Answer:
        is_ready = self._node.state == "serving"
        return json_answer({"ready": is_ready}, HTTPStatus.OK if is_ready else HTTPStatus.SERVICE_UNAVAILABLE)

    async def _tell_status(self, _: Query) -> Answer:
        return json_answer(self.describe())

    def describe(self) -> dict[str, Any]:
        """Return how the node is."""
        node = self._node
        return {
            "version": __version__,
            "format": FORMAT,
            "state": node.state,
            "reason": self._find_reason(),
            "position": node.position,
            "snapshot_position": node.snapshot_position,
            "log_bytes": node.log_bytes,
            "disk_free_bytes": node.capacity.disk.free_bytes,
            "memory_bytes": node.capacity.memory_bytes,
            "clock_ahead_ms": node.clock.ahead_ms,
            "keeps_previous": self._versions.keeps_previous,
        }

    def _find_reason(self) -> str:
        problem, shortage = self._node.problem, self._node.capacity.shortage
        return problem.code if problem else shortage or ""

    async def _tell_usage(self, _: Query) -> Answer:
        partition = self._node.partition
        try:
            partition.check_leading()
            counts = sorted(partition.engine.state.started_by_hour.items())
            # A count that was told is billed, so no kill may take it back.
            await partition.wait_for_disk()
        except Unavailable:
            return NOT_READY
        return json_answer({"instances_started": counts})

    async def _tell_metrics(self, _: Query) -> Answer:
        # Only nodes that are scraped pay for the library.
        from flowplane_engine.node.metrics import CONTENT_TYPE, render  # noqa: PLC0415

        return Answer(HTTPStatus.OK, render(self._node, self.describe()), CONTENT_TYPE)

    async def _take_snapshot(self, _: Query) -> Answer:
        try:
            return json_answer({"position": await self._node.take_snapshot()})
        except Unavailable:
            return NOT_READY
        except SnapshotFailed:
            return json_answer({"error": "snapshot_failed"}, HTTPStatus.INTERNAL_SERVER_ERROR)
