"""Advance the operations that run beside a cluster's open change: a backup, a revocation, and a disk's expansion.

Each gets a result of its own, so that none waits for the change, and no failure of theirs ends the change.
"""

from __future__ import annotations

import logging
from dataclasses import replace

from common.errors import Permanent, Temporary
from provisioning import executor, planner, policy, services
from provisioning import selectors as read
from provisioning.domain.cells import is_majority_of_each_cell
from provisioning.domain.deadlines import Deadline
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.health import NodeState
from provisioning.domain.operator_notes import word_error
from provisioning.domain.releases import Feature, supports
from provisioning.domain.revocations import has_revoked, has_token_version
from provisioning.domain.spec import Lifecycle, ObservedCluster, TaskState
from provisioning.errors import BackupFailed, Fenced
from provisioning.planner import TakeBackup, Wait
from provisioning.policy.actions import maintenance_or_pause, rollback_discards_work
from provisioning.policy.kinds import declaration_of
from provisioning.reconciler import deadlines, delays, expanding, results, sleeping
from provisioning.services import ReconcileResult
from provisioning.sql import is_unavailable
from tenants.services.revocations import revoke_all_tokens

logger = logging.getLogger(__package__)

_DATA_REPLACED = (
    "The cluster’s data is being replaced, so this backup would lack earlier work. Take another afterwards."
)
_UNDELIVERED = "Not every node that may take clients has confirmed the revocation."


def advance(inputs: read.ReconcileInput, change: ReconcileResult, reconcile_id: str) -> ReconcileResult:
    """Return the result for the cluster, with those of its side operations."""
    side_results = {}
    for operation in inputs.side_operations:
        kind = OperationKind(operation.kind)
        result = _advance_guarded(kind, inputs, change, reconcile_id)
        result = replace(result, due_in_seconds=delays.beside_change(result, inputs.now - operation.created_at))
        deadline = Deadline() if expanding.awaits_timely_upgrade(inputs, result, change) else operation.deadline
        side_results[operation] = deadlines.apply_beside(inputs, kind, deadline, result)
        if result.error_code == Fenced.code:
            return result
    return replace(change, side_results=side_results)


def _advance_guarded(
    kind: OperationKind, inputs: read.ReconcileInput, change: ReconcileResult, reconcile_id: str
) -> ReconcileResult:
    waiting = Wait(next(iter(declaration_of(kind).steps)))
    if change.observed is None:
        return ReconcileResult(
            None,
            waiting,
            error_code=change.error_code,
            error_message=change.error_message,
            is_permanent=change.is_lasting and declaration_of(kind).fails_when_late,
            due_in_seconds=change.due_in_seconds,
        )
    if change.observed.sleep.is_away and inputs.desired.lifecycle is Lifecycle.RUNNING:
        waits_for = policy.waiting_reason(inputs.situation) or sleeping.WAKING
        return ReconcileResult(change.observed, waiting, waits_for=waits_for)
    try:
        return _ADVANCE[kind](inputs, change.observed, change)
    except Temporary as error:
        return results.retried(inputs, change.observed, waiting, error)
    except Permanent as error:
        message = word_error(error.code, error.message)
        return ReconcileResult(
            change.observed, waiting, error_code=error.code, error_message=message, is_permanent=True
        )
    except Exception as error:  # error boundary: the change's action was executed, and must be recorded
        if is_unavailable(error):
            raise
        logger.exception("reconciliation failed", extra={"cluster_id": inputs.row.pk, "reconcile_id": reconcile_id})
        return results.unexpected_failure(change.observed, waiting, reconcile_id)


def _advance_backup(inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult) -> ReconcileResult:
    if observed.backup is TaskState.DONE:
        return ReconcileResult(observed, None)
    if observed.backup is TaskState.FAILED or inputs.desired.backup is None:
        raise BackupFailed(observed.backup_detail or "The backup was cancelled.")
    health = inputs.assess(observed)
    has_other_data = not all(node.has_desired_data for node in observed.nodes if not node.is_unreachable)
    is_restoring = has_other_data or declaration_of(inputs.situation.operation).reads_backup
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


def _advance_revocation(
    inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult
) -> ReconcileResult:
    """Report the progress of a revocation. `engine_access` delivers it, and the planner restarts older engines."""
    if inputs.desired.lifecycle is not Lifecycle.RUNNING and change.is_complete:
        return ReconcileResult(observed, None)
    if _lacks_entry(inputs):
        revoke_all_tokens(inputs.row.audience_id, names_credentials=True)
        return ReconcileResult(observed, Wait(StepKind.DELIVER_REVOCATION))
    if change.action is not None and _waits_for_restart(inputs, observed, change):
        return ReconcileResult(
            observed,
            change.action,
            executed=change.executed,
            error_code=change.error_code,
            error_message=change.error_message,
            waits_for=change.waits_for,
            due_in_seconds=change.due_in_seconds,
        )
    if _is_enforced(inputs, observed):
        return ReconcileResult(observed, None)
    waits_for = f"{_UNDELIVERED} {observed.management_failure or observed.waits_for}".rstrip()
    return ReconcileResult(observed, Wait(StepKind.DELIVER_REVOCATION), waits_for=waits_for)


def _lacks_entry(inputs: read.ReconcileInput) -> bool:
    """Return whether Flowplane 0.4.0 has accepted the revocation. It counted on a restart, and left nothing to send."""
    operation = next(it for it in inputs.side_operations if it.kind == OperationKind.REVOKE_ACCESS)
    _, version = operation.changes["access_epoch"]
    return version > inputs.desired.revocation.version and supports(inputs.row.release_id, Feature.LIVE_REVOCATION)


def _is_enforced(inputs: read.ReconcileInput, observed: ObservedCluster) -> bool:
    """Return whether every reachable node has revoked. A node that does not run gets the version with its start."""
    desired = inputs.desired
    revoked = {node.node_id for node in observed.nodes if node.running and has_revoked(desired, node)}
    others = [node for node in observed.nodes if node.running and node.node_id not in revoked]
    if any(node.responds or node.healthy for node in others):
        return False
    return not others or is_majority_of_each_cell(desired.size, revoked)


def _waits_for_restart(inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult) -> bool:
    """Return whether an older engine is restarting for the revocation. A restart that a fault holds up comes later."""
    if all(supports(node.release, Feature.LIVE_REVOCATION) for node in observed.nodes if node.release):
        return False
    health = inputs.assess(observed)
    is_short = isinstance(change.action, Wait) and bool(health.list_nodes(NodeState.SHORT))
    if health.serves and (health.down_nodes or is_short) and _is_enforced(inputs, observed):
        return False
    is_outdated = any(node.running and not has_token_version(inputs.desired, node) for node in observed.nodes)
    return is_outdated or not health.can_spare_node


_ADVANCE = {
    OperationKind.BACK_UP: _advance_backup,
    OperationKind.REVOKE_ACCESS: _advance_revocation,
    OperationKind.EXPAND_DISK: expanding.advance,
}
