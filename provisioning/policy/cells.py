"""Which actions would harm a cluster that has, or is getting, several cells."""

from __future__ import annotations

from common.errors import Temporary
from provisioning import planner
from provisioning.domain.cells import UPGRADE_FOR_MONITORS, monitors_need_one_cell
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster
from provisioning.errors import ReconcilePaused, ResizeFailed

MONITORS = f"It has monitors, which need one cell with its engine release. Delete them, or {UPGRADE_FOR_MONITORS}."
NOT_RUNNING = "It must be running to get a second cell, because only its engine knows whether it has monitors."
SPARE_NODES = (
    "It has more nodes than replicas, and such nodes cannot be part of a cluster with several cells. First resize it "
    "to a single cell of the new shape, and let that finish."
)


def unrequested_removal(
    desired: DesiredCluster, observed: ObservedCluster, retry_seconds: float
) -> ReconcilePaused | None:
    """Refuse to touch an engine with more cells than desired. Flowplane's database then predates their resize.

    The planner would retire the nodes of the further cells, which have the only copies of their partitions.
    """
    cells = max((node.cells for node in observed.nodes), default=1)
    if cells <= desired.size.cells or desired.lifecycle is not Lifecycle.RUNNING:
        return None
    return ReconcilePaused(
        f"The engine has {cells} cells, but the desired size has {desired.size.cells}. No cell can be removed, so the "
        "engine is left as it is until the cluster is resized to the size that it has.",
        retry_after_seconds=retry_seconds,
    )


def growth_refusal(desired: DesiredCluster, observed: ObservedCluster) -> ResizeFailed | Temporary | None:
    """Return why a resize that can still go back must not add its cells, or None."""
    if desired.lifecycle is not Lifecycle.RUNNING or not desired.new_cells:
        return None
    if any(node.cells == 1 and node.digest and desired.is_in_new_cell(node.node_id) for node in observed.nodes):
        return ResizeFailed(f"The cluster cannot get more cells. {SPARE_NODES}")
    if not monitors_need_one_cell(desired.release.version):
        return None
    if observed.has_monitors:
        return ResizeFailed(f"The cluster cannot get more cells. {MONITORS}")
    has_one_cell = all(node.cells == 1 for node in observed.nodes)
    if observed.has_monitors is None and has_one_cell:
        if not observed.available:
            return ResizeFailed(f"The cluster cannot get more cells. {NOT_RUNNING}")
        return Temporary("The resize waits until the engine says whether it has monitors. You can still cancel it.")
    return None


def unrecorded_cell(desired: DesiredCluster, observed: ObservedCluster) -> Temporary | None:
    """Refuse a start that would let a cell be empty which has got partitions since the last reconciliation."""
    if planner.count_cells_with_data(desired, observed) > len(desired.cells_with_data):
        return Temporary("A new cell has joined the cluster. Nodes start again once Flowplane has recorded that.")
    return None
