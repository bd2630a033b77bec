"""The region's watch: sees an engine's end at once and a change of its health soon, and saves its status."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from select import POLLIN, poll
from uuid import UUID

from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.local.door import node_of
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.process import Identity
from provisioning.backends.local.record import EngineRecord, is_left_alone
from provisioning.backends.local.status import save_status
from provisioning.errors import RegionUnreachable

SCAN_SECONDS = 1.0
# Two requests fit into `FRESH_SECONDS`, so that observers need none of their own.
ASK_SECONDS = 2.0
# A customer waits for a node that has just been launched.
ASK_NEW_SECONDS = 0.1
NEW_FOR_SECONDS = 10.0


@dataclass(slots=True)
class _Node:
    """A running node. Its `descriptor` can be read once it has ended."""

    cluster: ClusterFolder
    process: Identity
    descriptor: int
    found_at: float = field(default_factory=time.monotonic)
    status: NodeStatus | None = None
    ask_at: float = 0.0

    def refresh_status(self) -> bool:
        """Ask the node, and return whether its status has changed."""
        before, self.status = self.status, node_of(self.cluster).status()
        save_status(self.cluster, self.process, self.status)
        now = time.monotonic()
        is_awaited = self.status is not NodeStatus.SERVING and now - self.found_at < NEW_FOR_SECONDS
        self.ask_at = now + (ASK_NEW_SECONDS if is_awaited else ASK_SECONDS)
        return self.status is not before


@dataclass(slots=True)
class Watch:
    """Follows the managed clusters of one region; not for several threads."""

    region: RegionFolder
    hears: Callable[[float], None]
    _nodes: dict[UUID, _Node] = field(default_factory=dict)
    _scan_at: float = 0.0

    def run(self) -> Generator[UUID, None, None]:
        """Yield the ids of clusters that changed, for ever.

        Every cluster comes first, because any of them may have changed while no watch ran.
        """
        try:
            yield from (cluster.cluster_id for cluster in self.region.clusters() if not is_left_alone(cluster))
            while True:
                if time.monotonic() >= self._scan_at:
                    self.hears(0.0)
                    self._find_new_nodes()
                for cluster_id, node in self._nodes.items():
                    if node.ask_at <= time.monotonic() and node.refresh_status():
                        yield cluster_id
                yield from self._await_ends()
        finally:
            for node in self._nodes.values():
                os.close(node.descriptor)

    def _find_new_nodes(self) -> None:
        for cluster in self.region.clusters():
            if cluster.cluster_id in self._nodes or is_left_alone(cluster):
                continue
            # One damaged record must not hide the other clusters.
            with suppress(RegionUnreachable):
                record = EngineRecord.read(cluster)
                if record is not None and (descriptor := record.identity.open()) is not None:
                    self._nodes[cluster.cluster_id] = _Node(cluster, record.identity, descriptor)
        self._scan_at = time.monotonic() + SCAN_SECONDS

    def _await_ends(self) -> Iterator[UUID]:
        """Sleep until something is due or a node ends, and yield the clusters whose nodes have ended."""
        watched = poll()
        for node in self._nodes.values():
            watched.register(node.descriptor, POLLIN)
        due_at = min([self._scan_at, *(node.ask_at for node in self._nodes.values())])
        ended = {descriptor for descriptor, _ in watched.poll(max(0.0, due_at - time.monotonic()) * 1000)}
        for cluster_id in [key for key, node in self._nodes.items() if node.descriptor in ended]:
            os.close(self._nodes.pop(cluster_id).descriptor)
            yield cluster_id
