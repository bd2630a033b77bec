"""Record again the backups that are in the store, but that a restored database has lost.

Without its row, nobody could restore or delete such a backup, and an erasure would count it as gone.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from typing import Any

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.manifests import Manifest
from provisioning.domain.enums import BackupReason, BackupState
from provisioning.domain.layouts import backup_numbers
from provisioning.models import LOST_RECORD, PINNED_NUMBERS, Backup, Cluster, ClusterKeys, Release, select_taken_numbers
from tenants import audit
from tenants.actor import SYSTEM
from tenants.db_time import database_now

_IS_PLACEHOLDER = Q(state=BackupState.FAILED, error_message=LOST_RECORD)


def record_lost(row: Cluster, archive: LogArchive, stored_numbers: Collection[int]) -> None:
    """Record those of a live cluster's stored backups that have no row, or only a placeholder that a restore has left.

    A pinned backup without either is left to the cleanup, which deletes it. Raises what `LogArchive` raises.
    """
    if row.deleted_at is not None or not stored_numbers:
        return
    backups = Backup.objects.filter(cluster=row, number__in=stored_numbers)
    unknown = set(stored_numbers) - set(backups.values_list("number", flat=True))
    lost = set(backups.filter(_IS_PLACEHOLDER).values_list("number", flat=True))
    lost |= select_taken_numbers(unknown, database_now())
    if not lost:
        return
    # An engine writes the manifest last, so a backup without one is unfinished or deleted.
    for number in sorted(lost & archive.list_backups()):
        _record(row, number, _describe(row, number, archive.find_backup(number)))


def _describe(row: Cluster, number: int, manifest: Manifest | None) -> dict[str, Any]:
    """Return the fields of a complete backup. The check for damage finds an unreadable manifest."""
    fields: dict[str, Any] = {"state": BackupState.COMPLETED.value, "error_message": "", "release_id": row.release_id}
    fields |= backup_numbers(row.size, manifest.partitions if manifest else row.partitions)
    if manifest and Release.objects.filter(pk=manifest.release).exists():
        fields["release_id"] = manifest.release
    if number not in PINNED_NUMBERS:
        requested_at = datetime.fromtimestamp(number, UTC)
        fields["created_at"] = requested_at
        fields["finished_at"] = max(manifest.taken_at, requested_at) if manifest else requested_at
    elif manifest and manifest.until:
        fields["as_of"] = manifest.until
    return fields


@transaction.atomic
def _record(row: Cluster, number: int, fields: dict[str, Any]) -> None:
    """A new row counts as manual, so that only a person deletes it."""
    # A purge that has begun would miss the new row.
    if not Cluster.objects.filter(pk=row.pk, deleted_at=None).select_for_update(no_key=True).exists():
        return
    backup, is_new = Backup.objects.get_or_create(
        organization_id=row.organization_id,
        cluster=row,
        number=number,
        defaults={"reason": BackupReason.MANUAL.value, **fields},
    )
    if is_new or Backup.objects.filter(_IS_PLACEHOLDER, pk=backup.pk).update(**fields):
        # The last check of keys has not seen this backup, which may need a key that seems unused.
        ClusterKeys.objects.filter(cluster=row).update(checked_at=None, due_at=Now())
        audit.record(SYSTEM, action="backup.found", target=backup)
