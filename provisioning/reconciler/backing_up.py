"""Take a backup beside whatever else happens to a cluster."""

from __future__ import annotations

from provisioning import executor, planner, policy, services
from provisioning import selectors as read
from provisioning.domain.spec import ObservedCluster, TaskState
from provisioning.errors import BackupFailed
from provisioning.planner import TakeBackup
from provisioning.policy.actions import maintenance_or_pause, rollback_discards_work
from provisioning.services import ReconcileResult

_DATA_REPLACED = (
    "The cluster’s data is being replaced, so this backup would lack earlier work. Take another afterwards."
)


def advance(inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult) -> ReconcileResult:
    """Advance the open backup. It fails if the cluster's data is being replaced."""
    if observed.backup is TaskState.DONE:
        return ReconcileResult(observed, None)
    if observed.backup is TaskState.FAILED or inputs.desired.backup is None:
        raise BackupFailed(observed.backup_detail or "The backup was cancelled.")
    health = inputs.assess(observed)
    has_other_data = not all(node.has_desired_data for node in observed.nodes if not node.is_unreachable)
    is_restoring = has_other_data or inputs.declared.reads_backup
    is_restarting = change.executed and isinstance(change.action, planner.StopEngine)
    discards_work = (
        change.is_rolled_back
        and inputs.row.rollout_deadline is not None
        and rollback_discards_work(inputs.situation.operation, nodes=inputs.desired.size.nodes)
    )
    if (is_restoring and not health.serves) or (has_other_data and is_restarting) or discards_work:
        raise BackupFailed(_DATA_REPLACED)
    policy.enforce(maintenance_or_pause(inputs.situation))
    action = planner.plan_backup(observed, health)
    if isinstance(action, TakeBackup):
        services.record_action()
        backend = executor.backend_of(inputs.row.region_id, inputs.row.region.backend)
        executor.execute(action, backend, inputs.desired, fencing_token=inputs.row.fencing_token)
    waits_for = observed.backup_detail if health.serves else observed.waits_for or "The engine is not serving."
    return ReconcileResult(observed, action, executed=isinstance(action, TakeBackup), waits_for=waits_for)
