"""Mark the backups that cannot be restored, as the store's listing, an engine or a failed restore shows.

A marked backup stays completed and may still be tried, because an operator can put its objects back.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from uuid import UUID

from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from provisioning import executor
from provisioning.backends.engine.stores.backup_check import BackupCheck
from provisioning.backends.engine.stores.manifests import EPOCH, MILLISECOND
from provisioning.domain.enums import BackupDamage, BackupState
from provisioning.models import IS_MANAGED, Backup, Cluster
from provisioning.services import store_folders
from provisioning.services.fleet_pass import FleetPass
from tenants.periodic import claim_each

CHECK_INTERVAL = timedelta(hours=6)
# For a damaged backup, and after a check that has failed.
RECHECK_INTERVAL = timedelta(minutes=10)
CLUSTERS_PER_PASS = 200


def record_reported(row: Cluster, damaged_backups: Iterable[tuple[int, int]]) -> None:
    """Mark the backups that the cluster's engine has found damaged. It repeats each report, which counts only once."""
    for number, found_at_ms in damaged_backups:
        found_at = EPOCH + found_at_ms * MILLISECOND
        is_new = Q(damage_found_at=None) | Q(damage_found_at__lt=found_at)
        backup = _completed().filter(is_new, cluster=row, number=number)
        backup.update(damage=BackupDamage.UNREADABLE, damage_found_at=found_at, check_due_at=Now())


def record_unusable(backup_id: UUID) -> None:
    """Mark a backup that an engine could not restore, and have those checked that may share its segments."""
    unmarked = _completed().filter(pk=backup_id, damage=BackupDamage.NONE)
    unmarked.update(damage=BackupDamage.UNREADABLE, damage_found_at=Now(), check_due_at=Now())


def record_restored(backup_id: UUID) -> None:
    """Remove the mark of a backup from which an engine has started."""
    Backup.objects.filter(pk=backup_id).exclude(damage=BackupDamage.NONE).update(damage=BackupDamage.NONE)


def check_due() -> None:
    """Check all backups of each cluster that has a due one. A region whose store fails is skipped in this pass."""
    fleet = FleetPass()

    def query_next() -> QuerySet[Backup]:
        due = query_due().exclude(cluster__region__in=fleet.paused_regions)
        return due.select_related("cluster__region").order_by("check_due_at")

    for backup in claim_each(query_next, "check_due_at", RECHECK_INTERVAL, limit=CLUSTERS_PER_PASS):
        with fleet.visit(backup.cluster):
            _check_cluster(backup.cluster)


def _check_cluster(row: Cluster) -> None:
    backups = _completed().filter(cluster=row)
    backups.update(check_due_at=Now() + RECHECK_INTERVAL)
    if not _has_settled_store(row):
        return
    check = BackupCheck(executor.backend_of(row.region_id, row.region.backend).bucket(), row.pk)
    numbers = set(backups.values_list("number", flat=True))
    complete = set(filter(check.is_complete, numbers))
    if not _has_settled_store(row):
        return
    incomplete = backups.filter(number__in=numbers - complete).exclude(damage=BackupDamage.INCOMPLETE)
    incomplete.update(damage=BackupDamage.INCOMPLETE, damage_found_at=Now())
    # A listing cannot show that an unreadable backup was repaired. Only a restore or a restore test does.
    backups.filter(number__in=complete, damage=BackupDamage.INCOMPLETE).update(damage=BackupDamage.NONE)
    backups.filter(number__in=complete).update(check_due_at=Now() + CHECK_INTERVAL)


def _has_settled_store(row: Cluster) -> bool:
    """Return whether the region's store must have all of the cluster's backups, because none is being copied there."""
    rows = Cluster.objects.filter(pk=row.pk, region=row.region_id, pause_reason="", region__maintenance_since=None)
    return rows.exclude(moves__needs_copy=True).exclude(store_folders.is_changing_store()).exists()


def _completed() -> QuerySet[Backup]:
    return Backup.objects.filter(IS_MANAGED, state=BackupState.COMPLETED)


def query_due() -> QuerySet[Backup]:
    """Return the backups that are due for a check."""
    return _completed().filter(check_due_at__lte=Now())
