"""Bring the backup that a cluster restores to where its engine can read it."""

from __future__ import annotations

from provisioning import executor
from provisioning.backends.base import ClusterBackend
from provisioning.backends.engine.stores.copying import CopyUnfinished, FolderCopy, copy_backup
from provisioning.backends.engine.stores.store import RECONCILE_TIMEOUT, BackupStore, StoreClient, require_store
from provisioning.domain.spec import BackupRef, DesiredCluster
from provisioning.models import Cluster
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.services import orphans, store_folders

# Well within a reconciliation's lease.
COPY_SECONDS = 5.0
COPYING = "The backup is being copied to where the engine can read it."


def provide_backup(row: Cluster, desired: DesiredCluster, backend: ClusterBackend) -> str:
    """Copy for a few seconds. Return what a restore must wait for, or "". Raises as `copy_backup`."""
    backup, store = desired.data.source, executor.store_of(row.region_id)
    if backup is None or store is None or desired.requires_data:
        return ""
    origin = row if backup.cluster_id == row.pk else Cluster.objects.get(pk=backup.cluster_id)
    source = require_store(executor.store_of(origin.region_id))
    try:
        _share_with_previous_store(origin, source, backup)
    except CopyUnfinished:
        return COPYING
    if origin is row:
        return ""
    has_key_file = backend.store_access.has_key_file(desired.release.version)
    if source.location == store.location and not (has_key_file and backend.store_access.find_scope().hours):
        return ""
    # An earlier release looks only in the original's folder, which its key can read.
    into = f"{row.pk}/imports/" if has_key_file else ""
    if not into:
        store_folders.record_surplus(origin, store)
    (target := _open(store)).ensure_bucket()
    try:
        return "" if copy_backup(_open(source), target, backup, seconds=COPY_SECONDS, into=into) else COPYING
    finally:
        orphans.request_cleanup(row.pk)


def _share_with_previous_store(origin: Cluster, store: BackupStore, backup: BackupRef) -> None:
    """While a region changes its store, a backup may be in either, and the engine may read either."""
    previous = executor.previous_store_of(origin.region_id)
    filling = StoredFolder.objects.filter(cluster=origin, role=FolderRole.HOME, complete_at=None)
    if previous is None or not (folder := filling.filter(location=store.location).first()):
        return
    old, new = _open(previous), _open(store)
    forth, back = FolderCopy(old, new, origin.pk, COPY_SECONDS), FolderCopy(new, old, origin.pk, COPY_SECONDS)
    filling.filter(pk=folder.pk).update(last_erasures=forth.copy_later_erasures(folder.last_erasures))
    (forth if any(old.keys(f"{origin.pk}/1/{backup.number}/manifest.json")) else back).copy_backup(backup.number)


def _open(store: BackupStore) -> StoreClient:
    return StoreClient(store, RECONCILE_TIMEOUT)
