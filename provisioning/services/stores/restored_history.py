"""Let a restore test pass only when its copy has the backup's whole history.

A restored engine serves at once, and reads the history afterwards. It counts what it cannot bring back as a loss.
"""

from __future__ import annotations

from dataclasses import replace

from common.errors import Permanent, Temporary
from provisioning import executor, planner
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.backends.engine.figures import NodeFigures, ViewStatus
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.manifests import EPOCH, MILLISECOND
from provisioning.domain.cells import list_cells, log_nodes_of
from provisioning.domain.enums import StepKind
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import RestoreFault
from provisioning.models import Backup
from provisioning.services.outcomes import ReconcileResult

POLL_SECONDS = 2.0
_WAITING = "The temporary copy is restoring its history."
_NO_SPACE = "The temporary copy had no disk space for its history. Give the cluster a larger size, and test again."
_INCOMPLETE = (
    "The backup restores the running instances, but lacks a part of the history or of the outside events. Check the "
    "cluster's problems for damaged files, and then take a new backup."
)


def check_history(inputs: read.ReconcileInput, result: ReconcileResult) -> ReconcileResult:
    """Keep a restore test open until each cell has read its history, and fail it if the restore has lost any."""
    row = inputs.row
    backup = row.data_source if result.passes_restore_test(inputs) else None
    if backup is None or not supports(backup.release_id, Feature.KEPT_HISTORY):
        return result
    try:
        backend = executor.backend_of(row.region_id, row.region.backend)
        cells = [
            [backend.read_figures(row.pk, node_id, cell) for node_id in log_nodes_of(row.size, cell)]
            for cell in list_cells(row.size)
        ]
    except (Temporary, Permanent) as error:
        return _as_waiting(result, error.message)
    nodes = [node for cell in cells for node in cell]
    if any(node.view is ViewStatus.NO_SPACE for node in nodes):
        return result.as_failed_restore(_NO_SPACE, RestoreFault.HISTORY_INCOMPLETE)
    if not all(map(_has_read_history, cells)):
        return _as_waiting(result, _WAITING)
    lost_at_ms = max(node.history_lost_at_ms or 0 for node in nodes)
    return _judge_loss(result, backend, backup, lost_at_ms) if lost_at_ms else result


def _judge_loss(result: ReconcileResult, backend: ClusterBackend, backup: Backup, lost_at_ms: int) -> ReconcileResult:
    """The history brings along what its cluster had lost before the backup, which is no fault of the backup."""
    try:
        manifest = LogArchive(backend.bucket(), backup.cluster_id).find_backup(backup.number)
    except (Temporary, Permanent) as error:
        return result.as_failed_restore(error.message, RestoreFault.STORE_UNAVAILABLE)
    if EPOCH + lost_at_ms * MILLISECOND <= (manifest or backup).taken_at:
        return result
    # Unless the backup admits the gap, the copy's release may have caused it.
    # Earlier releases admit none. A release that loses history still passes no rehearsal, because no copy is whole.
    is_backups_gap = (manifest and manifest.has_gap) or not supports(backup.release_id, Feature.RESTORE_LOSSES)
    fault = RestoreFault.HISTORY_INCOMPLETE if is_backups_gap else None
    return result.as_failed_restore(_INCOMPLETE, fault)


def _has_read_history(cell: list[NodeFigures]) -> bool:
    views = {node.view for node in cell if node.status not in (NodeStatus.NO_RESPONSE, NodeStatus.UNKNOWN)}
    return ViewStatus.CURRENT in views or views == {ViewStatus.UNUSED}


def _as_waiting(result: ReconcileResult, reason: str) -> ReconcileResult:
    """The test's own time limit ends a wait that lasts."""
    action = result.action or planner.Wait(StepKind.AWAIT_HEALTHY)
    return replace(result, action=action, is_settled=False, waits_for=reason, due_in_seconds=POLL_SECONDS)
