"""Count each cell's starts, and forget them when its nodes run steadily or are stopped deliberately."""

from __future__ import annotations

from typing import Any

from provisioning import planner
from provisioning import selectors as read
from provisioning.domain.cells import cell_of, log_nodes_of
from provisioning.domain.spec import DesiredCluster, ObservedCluster


def fields_after(
    inputs: read.ReconcileInput, observed: ObservedCluster | None, executed: planner.Action | None
) -> dict[str, Any]:
    """Return the cluster's fields for its start backoff after a reconciliation, or {} if they stay as they are."""
    desired, backoff = inputs.desired, inputs.attempts.backoff
    match executed:
        case planner.StartEngine(node_ids):
            return backoff.after_start({cell_of(desired.size, it) for it in node_ids}, inputs.now).to_fields()
        case planner.StopEngine(node_ids):
            return backoff.without(cell_of(desired.size, it) for it in node_ids).to_fields()
        case planner.ContinueAfterLoss(node_id):
            return backoff.without([cell_of(desired.size, node_id)]).to_fields()
        case _:
            expired = backoff.cells.keys() - backoff.list_delayed(inputs.now)
            if not expired or observed is None:
                return {}
            is_whole = inputs.assess(observed).is_whole
            steady = [cell for cell in expired if is_whole or _is_steady(desired, observed, cell)]
            return backoff.without(steady).to_fields() if steady else {}


def _is_steady(desired: DesiredCluster, observed: ObservedCluster, cell: int) -> bool:
    is_healthy = all(observed.node(node_id).healthy for node_id in log_nodes_of(desired.size, cell))
    return desired.size.cells > 1 and cell in observed.serving_cells and is_healthy
