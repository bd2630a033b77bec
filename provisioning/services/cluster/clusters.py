"""Change a cluster's desired state.

Each change is one transaction: validate it, update the row, create an operation and an audit event, and enqueue the
cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from uuid import UUID

from django.db import transaction

from provisioning.domain.enums import (
    BackupReason,
    OperationKind,
    StepKind,
)
from provisioning.domain.former import FormerHook
from provisioning.domain.situation import Deletion
from provisioning.domain.sizing import CEILINGS
from provisioning.domain.spec import ClusterRequest
from provisioning.errors import AlreadyDeleting
from provisioning.models import Operation, SuspensionSchedule
from provisioning.policy import OtherChange
from provisioning.policy.confirmations import voids_confirmation
from provisioning.services.changes import apply_change, lock_for_change, record_operation, save_change
from provisioning.services.cluster.cluster_settings import Schedule, validate_update
from provisioning.services.notifications.alert_mails import set_alert_mails
from provisioning.services.validating.release_changes import validate_release_change
from provisioning.services.validating.resizes import validate_resize
from provisioning.services.validating.revocations import validate_revoke_access
from provisioning.services.validating.sleep_settings import SleepSettings
from provisioning.services.validating.validation import (
    describe_time,
    simulate_creation,
    validate_backup,
    validate_creation,
    validate_deletion,
    validate_restart,
    validate_restore,
    validate_resume,
    validate_suspend,
    validate_undo_deletion,
)
from provisioning.sql import insert
from tenants import audit
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.tags import (
    format_tags,
)


@transaction.atomic
def create_cluster(*, actor: Actor, request: ClusterRequest, archive_days: int | None = None) -> Operation:
    """Save a new cluster and return its create operation. The reconciler provisions it.

    Without `archive_days`, a production cluster gets point-in-time recovery if it can have that.

    Raises:
        InvalidName, NameTaken, InvalidSpec: the name cannot be used, or a requested option is not available.
        LimitReached: the plan has no room for it.
        NoRegionAvailable: the region is full, or no region matches.
        NotPermitted: a program asks for alert mails.
    """
    row = validate_creation(actor, request, archive_days)
    row.audience = tenancy.open_audience(
        organization_id=row.organization_id, audience_id=row.pk, token_version=row.first_token_version
    )
    insert(row)
    visible = ("name", "stage", "region", "size", "release")
    changes = {audit.key_of(row, name): [None, row.serializable_value(name)] for name in visible}
    if row.required_labels:
        changes["required_labels"] = [None, row.required_labels]
    if row.tags:
        changes["tags"] = [None, format_tags(row.tags)]
    if row.archive_days:
        changes["archive_days"] = [None, row.archive_days]
    if row.expanded_disk_mib:
        changes["disk_mib"] = [None, row.disk_mib]
    changes |= {name: [None, value] for name in CEILINGS if (value := row.serializable_value(name))}
    for flag in ("is_protected", "sleeps_when_unused", "sleeps_with_webhooks"):
        if getattr(row, flag):
            changes[flag] = [None, True]
    if row.data_source is not None:
        changes |= {"data_source": [None, str(row.data_source_id)], **describe_time(row.data_source)}
    operation = record_operation(actor, row, OperationKind.CREATE, simulate_creation(row), changes)
    if request.alerts_creator:
        set_alert_mails(actor=actor, cluster_id=row.pk, is_subscribed=True)
    return operation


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
    recovers_automatically: bool | None = None,
    tags: Mapping[str, str] | None = None,
    max_disk_gib: int | None = None,
    max_size: str | None = None,
    sleeps_when_unused: bool | None = None,
    sleeps_with_webhooks: bool | None = None,
    is_sleep_confirmed: bool = False,
) -> Operation:
    """Change a cluster's name, stage, tags, deletion protection, backup schedule or days of point-in-time recovery.

    Only turning point-in-time recovery on or off restarts the engine.

    Raises:
        NotPermitted: a setting deletes something or lifts a guard, and the actor may not delete.
    """
    schedule = Schedule(backup_every_hours, backups_kept, drill_every_days)
    validator = validate_update(
        actor,
        name,
        stage,
        is_protected,
        schedule,
        archive_days,
        recovers_automatically=recovers_automatically,
        tags=tags,
        max_disk_gib=max_disk_gib,
        max_size=max_size,
        sleep=SleepSettings(sleeps_when_unused, sleeps_with_webhooks, is_sleep_confirmed),
    )
    change = OtherChange.SCHEDULE if backup_every_hours or drill_every_days else OperationKind.UPDATE
    operation = apply_change(actor, cluster_id, expected_generation, change, validator)
    if voids_confirmation(operation.changes):
        SuspensionSchedule.objects.for_organization(actor.organization).filter(cluster=cluster_id).update(
            confirmed_by=""
        )
    return operation


def suspend_cluster(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Stop the engine and keep its data."""
    return apply_change(actor, cluster_id, expected_generation, OperationKind.SUSPEND, validate_suspend)


def resume_cluster(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Start a suspended cluster's engine with its existing data."""
    return apply_change(actor, cluster_id, expected_generation, OperationKind.RESUME, validate_resume)


def restart_cluster(*, actor: Actor, cluster_id: UUID) -> Operation:
    """Restart the nodes with their data: one at a time, if they have replicas."""
    return apply_change(actor, cluster_id, None, OperationKind.RESTART, validate_restart)


def revoke_access(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Invalidate all tokens issued so far by raising the token version. An engine before 1.9.0 restarts for that."""
    return apply_change(actor, cluster_id, expected_generation, OperationKind.REVOKE_ACCESS, validate_revoke_access)


def resize_cluster(*, actor: Actor, cluster_id: UUID, size: str, expected_generation: int | None = None) -> Operation:
    """Change a cluster to another size.

    Raises:
        UnsupportedChange: the data cannot get that layout; see `layouts.resize_refusal`.
        LimitReached: the plan has no room for that much more memory or disk.
        OperationInProgress: an upgrade must finish first.
    """
    return apply_change(actor, cluster_id, expected_generation, OperationKind.RESIZE, validate_resize(size))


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
    return apply_change(actor, cluster_id, expected_generation, OperationKind.UPGRADE, validator, release=release)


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
    return apply_change(actor, cluster_id, expected_generation, OperationKind.DOWNGRADE, validator, release=release)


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
    return apply_change(actor, cluster_id, expected_generation, OperationKind.BACK_UP, validate_backup(reason))


def restore_backup(
    *, actor: Actor, cluster_id: UUID, backup_id: UUID, expected_generation: int | None = None
) -> Operation:
    """Replace a cluster's data with a backup. The current data is kept until the engine is healthy again.

    Raises:
        NotFound: no such backup in the organization.
        BackupNotUsable: the backup is not complete, or its partitions or release are incompatible.
    """
    return apply_change(
        actor, cluster_id, expected_generation, OperationKind.RESTORE_BACKUP, validate_restore(actor, backup_id)
    )


def purge_cluster(*, actor: Actor, cluster_id: UUID) -> Operation:
    """Delete a cluster without an undo window. A cancelled creation has nothing to keep."""
    return request_deletion(actor=actor, cluster_id=cluster_id, purge=True)


@transaction.atomic
def request_deletion(
    *, actor: Actor, cluster_id: UUID, expected_generation: int | None = None, purge: bool = False
) -> Operation:
    """Stop the engine now and remove everything when the undo window closes; `purge` skips or ends the window.

    A repeated request returns the deletion in progress.

    Raises:
        DeletionProtected: the protection must be turned off first.
        AlreadyDeleting: a purge comes after the undo window has closed.
    """
    row, situation = lock_for_change(actor, cluster_id, expected_generation, OperationKind.DELETE)
    if situation.deletion is Deletion.FINAL or (situation.deletion is Deletion.UNDOABLE and not purge):
        current = Operation.objects.filter(cluster=row, kind=OperationKind.DELETE).order_by("created_at").last()
        if current is None or (purge and current.steps.filter(kind=StepKind.UNDO_WINDOW).exists()):
            raise AlreadyDeleting("This cluster is already being removed. Its backups stay until you delete them.")
        return current
    validator = validate_deletion(purge) if situation.is_managed else FormerHook.VALIDATE_DELETION(purge)
    return save_change(actor, row, validator(row))


def undo_deletion(*, actor: Actor, cluster_id: UUID, expected_generation: int | None = None) -> Operation:
    """Undo a deletion while its undo window is open. The plan's limits are checked again."""
    validator, former_validator = validate_undo_deletion, FormerHook.VALIDATE_UNDO_DELETION
    return apply_change(
        actor,
        cluster_id,
        expected_generation,
        OperationKind.UNDO_DELETION,
        validator,
        former_validator=former_validator,
    )
