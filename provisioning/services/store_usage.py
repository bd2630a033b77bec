"""Meter what each cluster's folder in the backup store holds. A folder is listed only after it may have changed."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from billing.services.usage import backup_storage
from provisioning import executor
from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.backends.engine.stores.store import NoBackupStore
from provisioning.models import IS_MANAGED, Backup, Cluster, Region
from provisioning.services.fleet_pass import FleetPass

# A log archive changes every minute, and listing it may take a hundred requests.
ARCHIVE_INTERVAL = timedelta(hours=6)


def request_measurement(cluster_id: UUID, *, has_archive: bool) -> None:
    """Have a cluster's folder measured, because it may have changed."""
    backup_storage.request_measurement(resource_id=cluster_id, within=ARCHIVE_INTERVAL if has_archive else timedelta())


def measure_due_folders() -> None:
    """Measure folders until none is due. This may take minutes."""
    fleet = FleetPass()
    while resource := backup_storage.claim_due(excluded_regions=fleet.paused_regions):
        with fleet.visit(Cluster(pk=resource.pk, region_id=resource.region)):
            stored_bytes = _measure_bytes(resource.pk, Region.objects.get(pk=resource.region))
            backup_storage.record_measurement(claimed=resource, stored_bytes=stored_bytes)


def _measure_bytes(cluster_id: UUID, region: Region) -> int:
    try:
        bucket = executor.backend_of(region.slug, region.backend).bucket()
    except NoBackupStore:
        return 0
    former = Backup.objects.filter(cluster=cluster_id).exclude(IS_MANAGED).values_list("number", flat=True)
    return StoreFolder(bucket, cluster_id).measure_bytes(without_backups=list(former))
