"""Track backups in the database: requests, results, retention, deletion and restore test results."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import CharField, Exists, OuterRef, QuerySet
from django.db.models.functions import Cast, Now

from common.errors import NotFound
from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.enums import BackupReason, BackupState, OrphanKind
from provisioning.domain.layouts import backup_numbers
from provisioning.domain.releases import is_managed, version_order
from provisioning.models import IS_RESTORING, Backup, Cluster, Orphan, Release
from provisioning.selectors.backups import surplus_backups
from provisioning.services import orphans, store_usage
from provisioning.services.notifications.webhook_events import announce_backup
from provisioning.services.validating.validation import next_backup_number
from tenants import audit
from tenants.actor import Actor


def request_backup(row: Cluster, reason: BackupReason, number: int | None = None) -> Backup:
    """Create a pending backup for the reconciler to take. `row` must be locked."""
    pending = Backup.objects.filter(cluster=row, state=BackupState.PENDING)
    policy.enforce(policy.second_backup_refusal(is_backing_up=pending.exists()))
    release = row.previous_release or row.release
    return Backup.objects.create(
        organization_id=row.organization_id,
        cluster=row,
        number=number or next_backup_number(row),
        reason=reason.value,
        release=release,
        **backup_numbers(row.size, row.partitions),
    )


def complete_pending(row: Cluster, releases: Collection[str] = ()) -> None:
    """Mark the pending backup as completed, and mark scheduled backups beyond the retention count for removal.

    An upgrade or a growth may have gone on since the request. The backup then needs the latest of the `releases` that
    the nodes run, and the new layout.
    """
    known = Release.objects.filter(pk__in=releases).values_list("pk", flat=True)
    for backup in Backup.objects.filter(cluster=row, state=BackupState.PENDING):
        backup.state = BackupState.COMPLETED
        fields: dict[str, Any] = {"release": max([backup.release_id, *known], key=version_order)}
        if row.partitions > backup.partitions:
            fields |= backup_numbers(row.size, row.partitions)
        pending = Backup.objects.filter(pk=backup.pk, state=BackupState.PENDING)
        if pending.update(state=backup.state, finished_at=Now(), **fields):
            announce_backup(row, backup)
    store_usage.request_measurement(row.pk, has_archive=bool(row.archive_days))
    surplus = surplus_backups(row, kept=row.backups_kept)
    Backup.objects.filter(pk__in=surplus).update(state=BackupState.REMOVING)


def fail_pending(row: Cluster, message: str, *, is_cancelled: bool = False) -> None:
    """Mark the pending backup as failed, and schedule the removal of its partial data from the store."""
    for backup in Backup.objects.filter(cluster=row, state=BackupState.PENDING):
        backup.state, backup.finished_at, backup.error_message = BackupState.FAILED, Now(), message
        backup.save(update_fields=["state", "finished_at", "error_message"])
        if not is_cancelled:
            announce_backup(row, backup)
        # A former engine may have completed the backup, and only the owner may delete a former engine's data.
        if is_managed(backup.release_id):
            orphans.record_failed_backup(row, backup.number)


@transaction.atomic
def delete_backup(*, actor: Actor, backup_id: UUID) -> Backup:
    """Mark a backup for removal from the store.

    Raises:
        NotFound: no such backup in the actor's organization.
        BackupNotUsable: the backup is pending, is being restored, or is already deleted.
    """
    actor.require(policy.permission_for_backup(policy.BackupUse.DELETE))
    rows = Backup.objects.for_actor(actor).select_for_update(of=("self",), no_key=True)
    backup = rows.select_related("cluster__region").filter(pk=backup_id).first()
    if backup is None:
        raise NotFound("There is no such backup in this organization.")
    policy.enforce(policy.backup_refusal(policy.BackupUse.DELETE, read.load_backup_situation(backup)))
    backup.state = BackupState.REMOVING
    backup.save(update_fields=["state"])
    audit.record(actor, action="backup.deletion_requested", target=backup)
    return backup


def _readers_of(backup: Any) -> QuerySet[Cluster]:
    """Return the clusters that are still restoring data from a backup."""
    return Cluster.objects.managed().filter(IS_RESTORING, data_source=backup)


def purge_backups(row: Cluster) -> None:
    """Remove every backup and the archive of a cluster that was deleted without an undo window."""
    Cluster.objects.filter(pk=row.pk).update(archive_days=0, cleanup_due_at=Now())
    kept = Backup.objects.filter(cluster=row, state__in=(BackupState.COMPLETED, BackupState.FAILED))
    kept.update(state=BackupState.REMOVING)


def due_removals(limit: int, *, excluded_regions: Collection[str] = ()) -> list[Backup]:
    """Return the backups due for their first removal attempt, skipping the given regions. One query.

    A backup that is being restored always waits. Further attempts are scheduled through the orphan list.
    """
    queued = Orphan.objects.filter(
        kind=OrphanKind.BACKUP,
        cluster_id=OuterRef("cluster_id"),
        reference=Cast(OuterRef("number"), CharField()),
        ended_at=None,
    )
    rows = Backup.objects.filter(~Exists(queued), ~Exists(_readers_of(OuterRef("pk"))), state=BackupState.REMOVING)
    rows = rows.exclude(cluster__region__in=excluded_regions).select_related("cluster__region")
    return list(rows.order_by("created_at")[:limit])


@transaction.atomic
def record_removed(backup: Backup) -> None:
    """Record that the backup's folder has been removed from the store. The cleanup then deletes its unused segments."""
    orphans.request_cleanup(backup.cluster_id)
    Backup.objects.filter(pk=backup.pk, state=BackupState.REMOVING).update(state=BackupState.REMOVED)


def record_drill(backup_id: UUID, *, recovery_seconds: float, loss_seconds: float) -> None:
    """Record a successful restore test of a backup."""
    Backup.objects.filter(pk=backup_id).update(
        verified_at=Now(),
        recovery_seconds=recovery_seconds,
        loss_seconds=loss_seconds,
        error_message="",
    )
