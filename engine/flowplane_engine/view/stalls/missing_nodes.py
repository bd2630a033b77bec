"""Reports the nodes that are down."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import Progress


def find_missing_nodes(progress: Progress) -> list[Stall]:
    """Return a stall for each."""
    explanation = "The node sends no heartbeats. The other nodes do its work while they are a majority."
    advice = "Check the cluster's conditions. If the node does not come back by itself, ask an operator."
    missing = {progress.cells.first_node + node_id: since for node_id, since in progress.missing_nodes.items()}
    return [
        Stall(Reason.NODE_DOWN, f"Node {node_id} is down", explanation, advice, 0, since, str(node_id))
        for node_id, since in sorted(missing.items())
    ]
