"""Record again the backups that are in the store, but that a restored database has lost.

Without its row, nobody could restore or delete such a backup, and an erasure would count it as gone.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from django.db import transaction

from provisioning.backends.engine.stores.archive import LogArchive
from provisioning.backends.engine.stores.manifests import Manifest
from provisioning.domain.enums import BackupReason, BackupState
from provisioning.domain.layouts import backup_numbers
from provisioning.models import Backup, Cluster, Release, select_taken_numbers
from provisioning.services.orphans import LOST_RECORD
from tenants import audit
from tenants.actor import SYSTEM
from tenants.db_time import database_now


def record_lost(row: Cluster, archive: LogArchive, stored_numbers: Collection[int]) -> None:
    """Record those of a live cluster's stored backups that have no row. Raises what `LogArchive` raises."""
    if row.deleted_at is not None or not stored_numbers:
        return
    known = Backup.objects.filter(cluster=row).exclude(state=BackupState.FAILED, error_message=LOST_RECORD)
    unknown = set(stored_numbers) - set(known.values_list("number", flat=True))
    if not (lost := select_taken_numbers(unknown, database_now())):
        return
    # An engine writes the manifest last, so a backup without one is unfinished or deleted.
    for number in sorted(lost & archive.list_backups()):
        _record(row, number, archive.find_backup(number))


@transaction.atomic
def _record(row: Cluster, number: int, manifest: Manifest | None) -> None:
    """It counts as manual, so that only a person deletes it. The check for damage finds an unreadable manifest."""
    # A purge that has begun would miss the new row.
    if not Cluster.objects.filter(pk=row.pk, deleted_at=None).select_for_update(no_key=True).exists():
        return
    release_id = row.release_id
    if manifest and Release.objects.filter(pk=manifest.release).exists():
        release_id = manifest.release
    requested_at = datetime.fromtimestamp(number, UTC)
    fields = {
        "state": BackupState.COMPLETED.value,
        "release_id": release_id,
        "created_at": requested_at,
        "finished_at": max(manifest.taken_at, requested_at) if manifest else requested_at,
        "error_message": "",
        **backup_numbers(row.size, manifest.partitions if manifest else row.partitions),
    }
    backup, is_new = Backup.objects.get_or_create(
        organization_id=row.organization_id,
        cluster=row,
        number=number,
        defaults={"reason": BackupReason.MANUAL.value, **fields},
    )
    placeholder = Backup.objects.filter(pk=backup.pk, state=BackupState.FAILED, error_message=LOST_RECORD)
    if is_new or placeholder.update(**fields):
        audit.record(SYSTEM, action="backup.found", target=backup)
