"""Change a cluster's desired state.

Each change is one transaction: validate it, update the row, create an operation and an audit event, and enqueue the
cluster.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from common.errors import NotFound
from provisioning import policy, workqueue
from provisioning import selectors as read
from provisioning.domain.enums import (
    OPEN_STATES,
    RELEASE_CHANGES,
    BackupReason,
    OperationKind,
    OperationState,
    StepKind,
    StepState,
    label_of,
)
from provisioning.domain.situation import Situation
from provisioning.domain.spec import ClusterRequest
from provisioning.errors import (
    StaleGeneration,
)
from provisioning.models import Cluster, Operation, SleepCalendar
from provisioning.policy import Change, Control
from provisioning.policy.sleep import voids_confirmation
from provisioning.services import drills, former_validation, orphans
from provisioning.services.backups import purge_backups, request_backup
from provisioning.services.cluster_settings import Schedule, validate_update
from provisioning.services.operations import Changes, make_due, open_operation, supersede_operations
from provisioning.services.release_changes import validate_release_change
from provisioning.services.rollouts import ROLLOUT_TIMEOUT
from provisioning.services.undo import (
    REVERTIBLE_KINDS,
    soft_delete_cluster,
    validate_rollback,
)
from provisioning.services.validation import (
    ChangeValidator,
    describe_time,
    now_of,
    simulate_creation,
    validate_backup,
    validate_creation,
    validate_deletion,
    validate_resize,
    validate_restore,
    validate_resume,
    validate_revoke_access,
    validate_suspend,
    validate_undo_deletion,
)
from provisioning.sql import insert
from tenants import audit
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.roles import Permission


@transaction.atomic
def create_cluster(*, actor: Actor, request: ClusterRequest, archive_days: int | None = None) -> Operation:
    """Save a new cluster and return its create operation. The reconciler provisions it.

    Without `archive_days`, a production cluster gets point-in-time recovery if it can have that.

    Raises:
        InvalidName, NameTaken, InvalidSpec: the name cannot be used, or a requested option is not available.
        LimitReached: the plan has no room for it.
        NoRegionAvailable: the region is full, or no region matches.
    """
    row = validate_creation(actor, request, archive_days)
    row.audience = tenancy.open_audience(organization_id=row.organization_id, audience_id=row.pk)
    insert(row)
    visible = ("name", "stage", "region", "size", "release")
    changes = {audit.key_of(row, name): [None, row.serializable_value(name)] for name in visible}
    if row.required_labels:
        changes["required_labels"] = [None, row.required_labels]
    if row.archive_days:
        changes["archive_days"] = [None, row.archive_days]
    if row.data_source is not None:
        changes |= {"data_source": [None, str(row.data_source_id)], **describe_time(row.data_source)}
    return _record_operation(actor, row, OperationKind.CREATE, simulate_creation(row), changes)


@transaction.atomic
def update_cluster(
    *,
    actor: Actor,
    cluster_id: UUID,
    expected_generation: int | None = None,
    name: str | None = None,
    stage: str | None = None,
    is_protected: bool | None = None,
    backup_every_hours: int | None = None,
    backups_kept: int | None = None,
    drill_every_days: int | None = None,
    archive_days: int | None = None,
) -> Operation:
    """Change a cluster's name, stage, deletion protection, backup schedule or days of point-in-time recovery.

    Only turning point-in-time recovery on or off restarts the engine.

    Raises:
        NotPermitted: a setting deletes something or lifts a guard, and the actor may not delete.
    """
    schedule = Schedule(backup_every_hours, backups_kept, drill_every_days)
    validator = validate_update(actor, name, stage, is_protected, schedule, archive_days)
    change = Change.SCHEDULE if backup_every_hours or drill_every_days else Change.UPDATE
    operation = _apply_change(actor, cluster_id, expected_generation, change, validator)
    if voids_confirmation(operation.changes):
        SleepCalendar.objects.for_organization(actor.organization).filter(cluster=cluster_id).update(confirmed_by="")
    return operation


def suspend_cluster(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Stop the engine and keep its data."""
    return _apply_change(actor, cluster_id, expected_generation, Change.SUSPEND, validate_suspend)


def resume_cluster(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Start a suspended cluster's engine with its existing data."""
    return _apply_change(actor, cluster_id, expected_generation, Change.RESUME, validate_resume)


def revoke_access(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Invalidate all tokens issued so far by changing the audience. The engine restarts to pick it up."""
    return _apply_change(actor, cluster_id, expected_generation, Change.REVOKE_ACCESS, validate_revoke_access)


def resize_cluster(*, actor: Actor, cluster_id: UUID, size: str, expected_generation: int | None = None) -> Operation:
    """Change a cluster to another size with the same partitions.

    Raises:
        UnsupportedChange: the size has different partitions, which are fixed at creation.
        LimitReached: the plan has no room for that much more memory or disk.
        OperationInProgress: an upgrade must finish first.
    """
    return _apply_change(actor, cluster_id, expected_generation, Change.RESIZE, validate_resize(size))


def upgrade_cluster(
    *,
    actor: Actor,
    cluster_id: UUID,
    release: str,
    expected_generation: int | None = None,
    without_backup: bool = False,
) -> Operation:
    """Back up a cluster and upgrade it. It rolls back if the new release does not become healthy.

    Raises:
        UnsupportedChange: the release does not support upgrades from the current one.
        NotAvailable: the engine is not healthy.
        OperationInProgress: an upgrade or restore must finish first.
    """
    validator = validate_release_change(OperationKind.UPGRADE, release, without_backup=without_backup)
    return _apply_change(actor, cluster_id, expected_generation, Change.UPGRADE, validator, release=release)


def downgrade_cluster(
    *,
    actor: Actor,
    cluster_id: UUID,
    release: str,
    expected_generation: int | None = None,
    without_backup: bool = False,
) -> Operation:
    """Back up a cluster and move it to an earlier release, with all its data. It rolls back like an upgrade.

    Raises:
        UnsupportedChange: the release may not be able to read the cluster's data.
        NotAvailable: the engine is not healthy.
        OperationInProgress: a rollout must finish first.
    """
    validator = validate_release_change(OperationKind.DOWNGRADE, release, without_backup=without_backup)
    return _apply_change(actor, cluster_id, expected_generation, Change.DOWNGRADE, validator, release=release)


def back_up_cluster(
    *,
    actor: Actor,
    cluster_id: UUID,
    expected_generation: int | None = None,
    reason: BackupReason = BackupReason.MANUAL,
) -> Operation:
    """Take a backup now.

    Raises:
        NotAvailable: the engine is not healthy.
        OperationInProgress: another operation must finish first.
    """
    return _apply_change(actor, cluster_id, expected_generation, Change.BACK_UP, validate_backup(reason))


def restore_backup(
    *, actor: Actor, cluster_id: UUID, backup_id: UUID, expected_generation: int | None = None
) -> Operation:
    """Replace a cluster's data with a backup. The current data is kept until the engine is healthy again.

    Raises:
        NotFound: no such backup in the organization.
        BackupNotUsable: the backup is not complete, or its partitions or release are incompatible.
    """
    return _apply_change(actor, cluster_id, expected_generation, Change.RESTORE_BACKUP, validate_restore(backup_id))


def request_deletion(
    *, actor: Actor, cluster_id: UUID, expected_generation: int | None = None, purge: bool = False
) -> Operation:
    """Stop the engine now and remove everything when the undo window closes; `purge` skips the window.

    Raises:
        DeletionProtected: the protection must be turned off first.
        AlreadyDeleting: the deletion was already requested.
    """
    validator, former_validator = validate_deletion(purge), former_validation.validate_deletion(purge)
    return _apply_change(
        actor, cluster_id, expected_generation, Change.DELETE, validator, former_validator=former_validator
    )


def undo_deletion(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Undo a deletion while its undo window is open. The plan's limits are checked again."""
    validator, former_validator = validate_undo_deletion, former_validation.validate_undo_deletion
    return _apply_change(
        actor, cluster_id, expected_generation, Change.UNDO_DELETION, validator, former_validator=former_validator
    )


def start_on_new_engine(
    *, actor: Actor, cluster_id: UUID, size: str = "", expected_generation: int | None = None
) -> Operation:
    """Stop the former engine permanently, and start an empty new engine at its endpoint. The old data is kept.

    Raises:
        NoFormerEngine: the cluster never had one.
        InvalidSpec: the new engine does not run this size.
        LimitReached: the plan has no room for it.
    """
    validator = former_validation.validate_new_engine_start(size)
    return _apply_change(actor, cluster_id, expected_generation, Change.START_NEW_ENGINE, validator)


def stop_former_engine(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Stop the former engine permanently and keep its data. Raises `NoFormerEngine` if the cluster never had one."""
    validator = former_validation.validate_stop
    return _apply_change(actor, cluster_id, expected_generation, Change.STOP_FORMER, validator)


def delete_former_data(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Delete the former engine's folder or volumes. The cluster and its backups are kept.

    Raises:
        NoFormerEngine: the cluster never had one.
        FormerEngineRunning: the former engine must be stopped first.
        DeletionProtected: the protection must be turned off first.
        OperationInProgress: an operation on the new engine must finish first.
    """
    validator = former_validation.validate_data_deletion
    return _apply_change(actor, cluster_id, expected_generation, Change.DELETE_FORMER, validator)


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
    if kind is OperationKind.CREATE:
        return request_deletion(actor=actor, cluster_id=cluster_id, purge=True)
    if kind is OperationKind.BACK_UP:
        return _cancel_backup(actor, operation)
    if kind in REVERTIBLE_KINDS:
        validator = validate_rollback(operation, read.operation_situation_of(operation).started_steps)
        return _apply_change(actor, cluster_id, None, Change.ROLL_BACK, validator)
    opposite = {
        OperationKind.SUSPEND: resume_cluster,
        OperationKind.RESUME: suspend_cluster,
        OperationKind.DELETE: undo_deletion,
    }[kind]
    return opposite(actor=actor, cluster_id=cluster_id)


def _cancel_backup(actor: Actor, operation: Operation) -> Operation:
    """Cancel a backup. The engine is unchanged, so only the partial backup has to be removed from the store."""
    supersede_operations(operation.cluster, error_code="cancelled", message="The backup was cancelled.")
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
    if row.drill_of_id is None and not operation.steps.filter(kind=StepKind.UNDO_WINDOW).exists():
        purge_backups(row)
    message = "Force deleted. Any remaining resources are recorded, and removed when the region allows."
    operation.steps.exclude(state=StepState.DONE).update(state=StepState.SKIPPED, waits_for="")
    operation.state = OperationState.SUCCEEDED
    operation.finished_at = Now()
    operation.error_code, operation.error_message = "forced", message
    operation.save()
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
    if operation.state == OperationState.FAILED and _lacks_backup(operation):
        request_backup(row, RELEASE_CHANGES.get(OperationKind(operation.kind), BackupReason.MANUAL))
    had_deadline = row.rollout_deadline is not None
    make_due(row)
    if had_deadline:
        Cluster.objects.filter(pk=row.pk).update(rollout_deadline=Now() + ROLLOUT_TIMEOUT)
    retried_steps = operation.steps.filter(state__in=(StepState.FAILED, StepState.RUNNING))
    # A rolling restart keeps its attempts: they say whether cancelling has a node to put back.
    retried_steps.exclude(kind=StepKind.ROLLING_RESTART).update(attempts=0)
    retried_steps.update(state=StepState.PENDING)
    operation.state = OperationState.RUNNING
    operation.attempts += 1
    operation.error_code = operation.error_message = ""
    operation.finished_at = None
    operation.save()
    audit.record(
        actor, action="operation.retry_requested", target=operation, changes={"attempts": [None, operation.attempts]}
    )
    workqueue.notify_on_commit(operation.cluster_id)
    return operation


def _lacks_backup(operation: Operation) -> bool:
    """Return whether the operation has a backup step that did not complete."""
    return operation.steps.filter(kind=StepKind.TAKE_BACKUP).exclude(state=StepState.DONE).exists()


@transaction.atomic
def _apply_change(
    actor: Actor,
    cluster_id: UUID,
    expected_generation: int | None,
    requested: Change,
    validator: ChangeValidator,
    *,
    former_validator: ChangeValidator | None = None,
    release: str = "",
) -> Operation:
    """Under the row lock, ask the policy, validate the change and save it.

    Args:
        former_validator: replaces `validator` for a cluster on a former engine.
        release: the target of an upgrade or downgrade.
    """
    row, situation = lock_for_change(actor, cluster_id, expected_generation, requested, release=release)
    change = former_validator(row) if former_validator and not situation.is_managed else validator(row)
    if not change.changes:
        return _operation_for_noop(actor, row, change.kind)
    for name, value in change.fields.items():
        setattr(row, name, value)
    row.spec_generation += 1
    if change.kind is OperationKind.UPDATE:
        # An update needs nothing from the region, so it neither clears a stall nor fences off a reconciliation.
        Cluster.objects.filter(pk=row.pk).update(due_at=Now())
    else:
        make_due(row)
    row.save(update_fields=[*change.fields, "spec_generation"])
    operation = _record_operation(actor, row, change.kind, change.steps, change.changes)
    if change.backup is not None:
        request_backup(row, change.backup)
    return operation


def _operation_for_noop(actor: Actor, row: Cluster, kind: OperationKind) -> Operation:
    """Return the unfinished operation that already targets the requested state, or a completed one without changes."""
    current = Operation.objects.filter(cluster=row, spec_generation=row.spec_generation).order_by("-created_at")
    unfinished = current.filter(state__in=(*OPEN_STATES, OperationState.FAILED)).exclude(kind=OperationKind.BACK_UP)
    if kind is not OperationKind.UPDATE and (found := unfinished.first()):
        return found
    # A tool that repeatedly applies the same state must not flood the history.
    earlier = current.filter(kind=OperationKind.UPDATE, changes={}, actor_label=actor.label).first()
    return earlier or open_operation(actor, row, OperationKind.UPDATE, (), {}, **_completion_fields())


def _completion_fields() -> dict[str, Any]:
    return {"state": OperationState.SUCCEEDED.value, "started_at": Now(), "finished_at": Now()}


def require_change(actor: Actor, cluster_id: UUID, expected_generation: int | None, requested: Change) -> None:
    """Raise what the change would raise whatever its arguments are. No lock is held afterwards."""
    with transaction.atomic():
        lock_for_change(actor, cluster_id, expected_generation, requested)
        transaction.set_rollback(True)


def lock_for_change(
    actor: Actor, cluster_id: UUID, expected_generation: int | None, requested: Change, *, release: str = ""
) -> tuple[Cluster, Situation]:
    """Lock a cluster for a change. Raises why the actor may not make that change now."""
    actor.require(policy.permission_for_change(requested))
    row = _lock_cluster(actor, cluster_id, expected_generation)
    situation = read.load_situation(row, now_of(row))
    policy.enforce(policy.change_refusal(requested, situation, release=release))
    return row, situation


def _lock_cluster(actor: Actor, cluster_id: UUID, expected_generation: int | None) -> Cluster:
    rows = Cluster.objects.for_organization(actor.organization).live().select_for_update(of=("self",), no_key=True)
    related = rows.select_related(
        "audience", "region", "size", "release", "previous_release", "channel", "data_source"
    ).annotate(now=Now())
    row = related.filter(pk=cluster_id).first()
    if row is None:
        raise NotFound("There is no such cluster in this organization.")
    if expected_generation is not None and expected_generation != row.spec_generation:
        raise StaleGeneration(
            f"The cluster has changed since you read it: it is at generation {row.spec_generation}, "
            f"not {expected_generation}. Read it again and repeat your change.",
            spec_generation=row.spec_generation,
        )
    return row


def _record_operation(
    actor: Actor, row: Cluster, kind: OperationKind, steps: Sequence[StepKind], changes: Changes
) -> Operation:
    """Create the operation and the audit event for an accepted change."""
    # An update needs nothing from the region. It completes immediately, and any open operation continues.
    completion = _completion_fields() if kind is OperationKind.UPDATE or row.is_observe_only else {}
    if kind is OperationKind.UPDATE:
        ongoing = Operation.objects.filter(cluster=row, spec_generation=row.spec_generation - 1)
        ongoing.filter(state__in=(*OPEN_STATES, OperationState.FAILED)).update(spec_generation=row.spec_generation)
    elif kind is not OperationKind.CREATE:  # a new cluster has no operations to supersede
        message = f"Superseded by a later change ({label_of(kind).lower()})."
        supersede_operations(row, error_code="superseded", message=message)
    operation = open_operation(actor, row, kind, steps, changes, **completion)
    audit.record(actor, action=f"cluster.{kind.value}_requested", target=row, changes=changes)
    return operation


def _lock_operation(actor: Actor, operation_id: UUID, control: Control) -> Operation:
    """Lock and return an operation on which the actor may use this control now.

    Its cluster is locked first, in the same order as changes and reconciliations.

    Raises:
        NotFound: no such operation in the organization.
    """
    actor.require(Permission.CLUSTERS_WRITE)
    rows = Operation.objects.for_organization(actor.organization).filter(pk=operation_id)
    clusters = Cluster.objects.for_organization(actor.organization).filter(pk__in=rows.values("cluster_id"))
    if not clusters.select_for_update(no_key=True).values_list("pk", flat=True):
        raise NotFound("There is no such operation in this organization.")
    locked = rows.select_for_update(of=("self",), no_key=True)
    operation = locked.select_related("cluster__audience", "cluster__region").get()
    progress, situation = read.operation_situation_of(operation), read.load_situation(operation.cluster)
    actor.require(policy.permission_for_control(control, progress, situation))
    policy.enforce(policy.control_refusal(control, progress, situation))
    return operation
