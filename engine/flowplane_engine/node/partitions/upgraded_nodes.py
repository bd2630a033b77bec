"""Finds out whether the upgrade to data format 7 is over.

The engine raises that format by itself. If the running nodes alone decided, it would do so while the last node
restarts, and an upgrade that fails there could not be rolled back.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.state.formats import OUTAGES_FORMAT

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.node.partitions.replica import Replica
    from flowplane_engine.storage.layout import Layout


class UpgradedNodes:
    """Remembers which nodes have served with a release that reads the format, also after they have stopped."""

    def __init__(self, layout: Layout, replicas: Mapping[int, Replica]) -> None:
        self._replicas = replicas
        self._missing = set(range(layout.cells * layout.replicas))
        self._all = frozenset(self._missing)
        if not layout.is_cluster:
            # A single node sends no heartbeats.
            self._missing.discard(layout.cluster_node_id)

    @property
    def is_complete(self) -> bool:
        """Whether all nodes have been seen, or the data shows that another leader has seen them."""
        return not self._missing or any(it.state.format >= OUTAGES_FORMAT for it in self._replicas.values())

    def note(self, node_id: int, max_format: int, *, is_serving: bool) -> None:
        """Note what a node reports. `node_id` is its id in the whole cluster."""
        if max_format < OUTAGES_FORMAT:
            self._missing |= self._all & {node_id}
        elif is_serving and node_id in self._missing:
            self._missing.remove(node_id)
            for replica in self._replicas.values():
                # An idle leader would not notice.
                replica.partition.request_commit()
