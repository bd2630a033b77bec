"""Watch a local region: detect engine exits immediately, poll engine health and save the status."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from select import POLLIN, poll
from uuid import UUID

from provisioning.backends.engine.node import NodeReport, NodeStatus
from provisioning.backends.local.layout import NodeFolder, RegionFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.record import EngineRecord, is_unmanaged
from provisioning.backends.local.sleep import find_phase
from provisioning.backends.local.status import ask_for_report, save_report
from provisioning.errors import RegionUnreachable

SCAN_SECONDS = 1.0
# Two requests fit into `FRESH_SECONDS`, so that observers need none of their own.
POLL_SECONDS = 2.0
# Newly launched nodes are polled faster, because a customer is waiting.
POLL_NEW_SECONDS = 0.1
NEW_FOR_SECONDS = 10.0
# At the usual rate, the requests would be most of what a dozing node does.
POLL_DOZING_SECONDS = 20.0


@dataclass(slots=True)
class _WatchedNode:
    """A running node. Its `descriptor` becomes readable when it exits."""

    cluster_id: UUID
    folder: NodeFolder
    process: ProcessId
    descriptor: int
    found_at: float = field(default_factory=time.monotonic)
    report: NodeReport | None = None
    poll_at: float = 0.0
    asked_at: float = 0.0

    def refresh_status(self) -> bool:
        """Poll the node and return whether its status has changed."""
        previous = self.report
        if self.report is None or not self._may_leave_dozing(self.report):
            self.report = ask_for_report(self.folder, self.process)
            self.asked_at = time.monotonic()
        save_report(self.folder, self.process, self.report)
        now = time.monotonic()
        is_starting = self.report.status is not NodeStatus.SERVING and now - self.found_at < NEW_FOR_SECONDS
        # All nodes are due together, because waking up for each costs more than its request.
        self.poll_at = now + POLL_NEW_SECONDS if is_starting else (now // POLL_SECONDS + 1) * POLL_SECONDS
        return self.report != previous

    def _may_leave_dozing(self, report: NodeReport) -> bool:
        is_recent = time.monotonic() - self.asked_at < POLL_DOZING_SECONDS
        return report.sleep.is_dozing and is_recent and find_phase(self.folder.data, self.process) is None


@dataclass(slots=True)
class LocalWatch:
    """Watches the managed clusters of one region. Not thread-safe."""

    region: RegionFolder
    report_age: Callable[[float], None]
    _nodes: dict[NodeFolder, _WatchedNode] = field(default_factory=dict)
    _scan_at: float = 0.0

    def run(self) -> Generator[UUID]:
        """Yield the ids of clusters that change. Never returns.

        All clusters are yielded first, because any of them may have changed while no watch ran.
        """
        try:
            yield from (cluster.cluster_id for cluster in self.region.clusters() if not is_unmanaged(cluster))
            while True:
                if time.monotonic() >= self._scan_at:
                    self.report_age(0.0)
                    self._find_new_nodes()
                for node in self._nodes.values():
                    if node.poll_at <= time.monotonic() and node.refresh_status():
                        yield node.cluster_id
                yield from self._await_exits()
        finally:
            for node in self._nodes.values():
                os.close(node.descriptor)

    def _find_new_nodes(self) -> None:
        for cluster in self.region.clusters():
            # One unreadable folder or damaged record must not hide the other nodes.
            with suppress(OSError):
                unwatched = [folder for folder in cluster.nodes() if folder not in self._nodes]
                if unwatched and not is_unmanaged(cluster):
                    for folder in unwatched:
                        with suppress(RegionUnreachable):
                            self._watch(cluster.cluster_id, folder)
        self._scan_at = time.monotonic() + SCAN_SECONDS

    def _watch(self, cluster_id: UUID, folder: NodeFolder) -> None:
        record = EngineRecord.read(folder)
        if record is not None and (descriptor := record.process.open()) is not None:
            self._nodes[folder] = _WatchedNode(cluster_id, folder, record.process, descriptor)

    def _await_exits(self) -> Iterator[UUID]:
        """Sleep until a poll or scan is due or a node exits. Yield the clusters whose nodes have exited."""
        poller = poll()
        for node in self._nodes.values():
            poller.register(node.descriptor, POLLIN)
        due_at = min([self._scan_at, *(node.poll_at for node in self._nodes.values())])
        exited = {descriptor for descriptor, _ in poller.poll(max(0.0, due_at - time.monotonic()) * 1000)}
        for node in [node for node in self._nodes.values() if node.descriptor in exited]:
            os.close(self._nodes.pop(node.folder).descriptor)
            yield node.cluster_id
