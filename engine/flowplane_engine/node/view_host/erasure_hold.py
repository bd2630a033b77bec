"""Keeps jobs and variables from clients until the view has erased again what older data has brought back."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from flowplane_engine.storage.versions import AWAITS_ERASURES
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.partitions.node import Node

logger = logging.getLogger(__name__)


class ErasureHold:
    """A restore or a continuation marks a node's data. The nodes that copy this data learn the mark from heartbeats.

    Attributes:
        is_marked: this node has the mark.
        is_waived: an operator has deleted the mark, which ends the hold on all nodes of the cell.
    """

    def __init__(self, node: Node, data: Path, *, has_view: bool) -> None:
        self._node = node
        self._file = data / AWAITS_ERASURES
        self._may_get_mark = has_view and node.layout.is_cluster
        self.is_marked = has_view and self._file.exists()
        self.is_waived = False
        if self.is_marked:
            logger.warning("awaiting_erasures")
        for replica in node.replicas.values():
            replica.partition.jobs.awaits_erasures = self.is_on

    def is_on(self) -> bool:
        """Return whether the data may still have erased instances. A node can lead before its next `follow`."""
        return self.is_marked or (self._may_get_mark and self._has_marked_peer())

    def follow(self, *, is_view_serving: bool) -> None:
        """Take or drop the mark. An active view serves only once it has applied the erasures. Raises `OSError`."""
        node = self._node
        if self.is_marked or self._has_marked_peer():
            self.is_waived |= self.is_marked and not self._file.exists()
            has_erased = any(peer and peer.has_erased for peer in node.list_peer_views().values())
            # Until the cell runs on the marked data, a view that serves is one from before.
            if self.is_waived or (node.is_ready and (is_view_serving or has_erased)):
                self._end()
            elif not self.is_marked:
                self._may_get_mark = True
                write_durably(self._file, b"")
                self.is_marked = True
        else:
            self.is_waived = False
        self._may_get_mark = node.layout.is_cluster and not node.is_ready

    def _has_marked_peer(self) -> bool:
        return any(peer and peer.awaits_erasures for peer in self._node.list_peer_views().values())

    def _end(self) -> None:
        if not self.is_marked:
            return
        self._file.unlink(missing_ok=True)
        self.is_marked = False
        logger.info("erasures_awaited is_waived=%s", self.is_waived)
        for replica in self._node.replicas.values():
            if replica.partition.accepts_commands:
                # The workers that wait get their jobs with the next batch.
                replica.partition.request_commit()
