"""Cancel, force or retry an operation."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from common.errors import NotFound
from provisioning import policy, workqueue
from provisioning import selectors as read
from provisioning.domain.enums import BackupReason, OperationKind, OperationState, StepKind, StepState
from provisioning.models import Cluster, Operation
from provisioning.policy import Control, OtherChange
from provisioning.policy.declaration import Rank, Undo
from provisioning.policy.kinds import ROLLOUT_TIMEOUT, declaration_of
from provisioning.services import drills, orphans
from provisioning.services.backups import purge_backups, request_backup
from provisioning.services.changes import apply_change
from provisioning.services.cluster.undo import (
    soft_delete_cluster,
    validate_rollback,
)
from provisioning.services.notifications.webhook_events import announce_operation
from provisioning.services.operations import make_due, make_due_beside, reopen_operation, supersede_operations
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission


@transaction.atomic
def cancel_operation(*, actor: Actor, operation_id: UUID) -> Operation:
    """Cancel an operation by requesting the opposite change.

    Returns the operation that undoes it, or the cancelled operation if there is nothing to undo.

    Raises:
        NotCancellable: the operation has finished, or is past the point where it can be rolled back.
    """
    operation = _lock_operation(actor, operation_id, Control.CANCEL)
    kind, cluster_id = OperationKind(operation.kind), operation.cluster_id
    if operation.cluster.drill_of_id is not None:
        audit.record(actor, action="operation.cancelled", target=operation)
        return drills.delete_copy(operation.cluster, error_code="cancelled", message="The restore test was cancelled.")
    declared = declaration_of(kind)
    if declared.request_undo:
        opposite: Operation = declared.request_undo(actor=actor, cluster_id=cluster_id)
        return opposite
    if declared.undo is Undo.ROLL_BACK:
        validator = validate_rollback(operation, read.operation_situation_of(operation).started_steps)
        return apply_change(actor, cluster_id, None, OtherChange.ROLL_BACK, validator)
    return _abandon(actor, operation)


def _make_due_for(operation: Operation) -> None:
    """Have a worker take up an operation again. A side operation leaves the open change's attempts as they are."""
    row = operation.cluster
    if declaration_of(operation.kind).rank is Rank.BESIDE:
        make_due_beside(row)
    else:
        make_due(row)
        if row.rollout_deadline is not None:
            Cluster.objects.filter(pk=row.pk).update(rollout_deadline=Now() + ROLLOUT_TIMEOUT)
    workqueue.notify_on_commit(row.pk)


def _abandon(actor: Actor, operation: Operation) -> Operation:
    """Cancel an operation that has not changed the desired state. The clock process removes its partial results."""
    _make_due_for(operation)
    message = f"The {declaration_of(operation.kind).noun} was cancelled."
    supersede_operations(operation.cluster, error_code="cancelled", message=message, only=Q(pk=operation.pk))
    audit.record(actor, action="operation.cancelled", target=operation)
    operation.refresh_from_db()
    return operation


@transaction.atomic
def force_operation(*, actor: Actor, operation_id: UUID) -> Operation:
    """Finish a deletion without the region's confirmation. Any remaining resources go on the orphan list.

    Raises:
        NotForceable: the operation is not a deletion, or is still making progress.
    """
    actor.require(Permission.CLUSTERS_DELETE)
    operation = _lock_operation(actor, operation_id, Control.FORCE)
    row = operation.cluster
    orphans.record_force_delete(row, by=actor.label)
    # This locks the region row to update its cluster count. Lock it before the backups, as cluster creation does.
    soft_delete_cluster(row)
    supersede_operations(row, error_code="superseded", message="The cluster was deleted.", only=~Q(pk=operation.pk))
    if row.drill_of_id is None and not operation.steps.filter(kind=StepKind.UNDO_WINDOW).exists():
        purge_backups(row)
    message = "Force deleted. Any remaining resources are recorded, and removed when the region allows."
    operation.steps.exclude(state=StepState.DONE).update(state=StepState.SKIPPED, waits_for="")
    operation.state = OperationState.SUCCEEDED
    operation.finished_at = Now()
    operation.error_code, operation.error_message = "forced", message
    operation.save()
    announce_operation(row, operation)
    audit.record(actor, action="cluster.deletion_forced", target=row)
    operation.refresh_from_db()
    return operation


@transaction.atomic
def retry_operation(*, actor: Actor, operation_id: UUID) -> Operation:
    """Retry a failed operation, or skip the backoff of one that is waiting to retry.

    Raises:
        NotRetryable: the operation did not fail, or a later change superseded it.
    """
    operation = _lock_operation(actor, operation_id, Control.RETRY)
    row = operation.cluster
    declared = declaration_of(operation.kind)
    if operation.state == OperationState.FAILED and declared.check_retry:
        declared.check_retry(actor, operation)
    if operation.state == OperationState.FAILED and _lacks_backup(operation):
        request_backup(row, declared.backup_first or BackupReason.MANUAL)
    _make_due_for(operation)
    reopen_operation(operation)
    audit.record(
        actor, action="operation.retry_requested", target=operation, changes={"attempts": [None, operation.attempts]}
    )
    return operation


def _lacks_backup(operation: Operation) -> bool:
    """Return whether the operation has a backup step that did not complete."""
    return operation.steps.filter(kind=StepKind.TAKE_BACKUP).exclude(state=StepState.DONE).exists()


def _lock_operation(actor: Actor, operation_id: UUID, control: Control) -> Operation:
    """Lock and return an operation on which the actor may use this control now.

    Its cluster is locked first, in the same order as changes and reconciliations.

    Raises:
        NotFound: no such operation in the organization.
    """
    actor.require(Permission.CLUSTERS_WRITE)
    rows = Operation.objects.for_actor(actor).filter(pk=operation_id)
    clusters = Cluster.objects.for_actor(actor).filter(pk__in=rows.values("cluster_id"))
    if not clusters.select_for_update(of=("self",), no_key=True).values_list("pk", flat=True):
        raise NotFound("There is no such operation in this organization.")
    locked = rows.select_for_update(of=("self",), no_key=True)
    operation = locked.select_related("cluster__audience", "cluster__region").get()
    progress, situation = read.operation_situation_of(operation), read.load_situation(operation.cluster)
    actor.require(policy.permission_for_control(control, progress, situation))
    policy.enforce(policy.control_refusal(control, progress, situation))
    return operation
