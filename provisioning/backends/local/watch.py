"""Watch a local region: detect engine exits immediately, poll engine health and save the status."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from select import POLLIN, poll
from uuid import UUID

from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.record import EngineRecord, is_unmanaged
from provisioning.backends.local.status import save_status
from provisioning.errors import RegionUnreachable

SCAN_SECONDS = 1.0
# Two requests fit into `FRESH_SECONDS`, so that observers need none of their own.
POLL_SECONDS = 2.0
# Newly launched nodes are polled faster, because a customer is waiting.
POLL_NEW_SECONDS = 0.1
NEW_FOR_SECONDS = 10.0


@dataclass(slots=True)
class _WatchedNode:
    """A running node. Its `descriptor` becomes readable when it exits."""

    cluster: ClusterFolder
    process: ProcessId
    descriptor: int
    found_at: float = field(default_factory=time.monotonic)
    status: NodeStatus | None = None
    poll_at: float = 0.0

    def refresh_status(self) -> bool:
        """Poll the node and return whether its status has changed."""
        previous, self.status = self.status, node_of(self.cluster).status()
        save_status(self.cluster, self.process, self.status)
        now = time.monotonic()
        is_starting = self.status is not NodeStatus.SERVING and now - self.found_at < NEW_FOR_SECONDS
        self.poll_at = now + (POLL_NEW_SECONDS if is_starting else POLL_SECONDS)
        return self.status is not previous


@dataclass(slots=True)
class LocalWatch:
    """Watches the managed clusters of one region. Not thread-safe."""

    region: RegionFolder
    report_age: Callable[[float], None]
    _nodes: dict[UUID, _WatchedNode] = field(default_factory=dict)
    _scan_at: float = 0.0

    def run(self) -> Generator[UUID, None, None]:
        """Yield the ids of clusters that change. Never returns.

        All clusters are yielded first, because any of them may have changed while no watch ran.
        """
        try:
            yield from (cluster.cluster_id for cluster in self.region.clusters() if not is_unmanaged(cluster))
            while True:
                if time.monotonic() >= self._scan_at:
                    self.report_age(0.0)
                    self._find_new_nodes()
                for cluster_id, node in self._nodes.items():
                    if node.poll_at <= time.monotonic() and node.refresh_status():
                        yield cluster_id
                yield from self._await_exits()
        finally:
            for node in self._nodes.values():
                os.close(node.descriptor)

    def _find_new_nodes(self) -> None:
        for cluster in self.region.clusters():
            if cluster.cluster_id in self._nodes or is_unmanaged(cluster):
                continue
            # One damaged record must not hide the other clusters.
            with suppress(RegionUnreachable):
                record = EngineRecord.read(cluster)
                if record is not None and (descriptor := record.process.open()) is not None:
                    self._nodes[cluster.cluster_id] = _WatchedNode(cluster, record.process, descriptor)
        self._scan_at = time.monotonic() + SCAN_SECONDS

    def _await_exits(self) -> Iterator[UUID]:
        """Sleep until a poll or scan is due or a node exits. Yield the clusters whose nodes have exited."""
        poller = poll()
        for node in self._nodes.values():
            poller.register(node.descriptor, POLLIN)
        due_at = min([self._scan_at, *(node.poll_at for node in self._nodes.values())])
        exited = {descriptor for descriptor, _ in poller.poll(max(0.0, due_at - time.monotonic()) * 1000)}
        for cluster_id in [key for key, node in self._nodes.items() if node.descriptor in exited]:
            os.close(self._nodes.pop(cluster_id).descriptor)
            yield cluster_id
