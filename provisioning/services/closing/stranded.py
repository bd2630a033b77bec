"""A lost region may never confirm a deletion. A closure goes on without it, and empties the stores itself."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.db.models import Q
from django.db.models.functions import Now

from common.errors import Permanent, Temporary
from provisioning import executor
from provisioning.backends.engine.stores.cleanup import MAX_EXPIRED, StoreFolder
from provisioning.backends.engine.stores.store import StoreClient
from provisioning.models import Cluster
from provisioning.services.backups import purge_backups
from provisioning.services.cluster.undo import soft_delete_cluster
from provisioning.services.operations import supersede_operations
from provisioning.services.orphans import record_force_delete

MAX_REGION_WAIT = timedelta(days=7)
# For clusters and orphans.
IS_STRANDED = Q(region__lost_since__lt=Now() - MAX_REGION_WAIT, region__unreachable_since__lt=Now() - MAX_REGION_WAIT)


def force_deletions(organization_id: UUID) -> None:
    """Finish the requested deletions of an organization's stranded clusters, which must be locked."""
    for row in Cluster.objects.for_organization(organization_id).live().filter(IS_STRANDED):
        record_force_delete(row, by="its organization’s closure")
        supersede_operations(row, error_code="forced", message="Force deleted, because the region is lost.")
        soft_delete_cluster(row)
        purge_backups(row)


def empty_folders(organization_id: UUID) -> bool:
    """Delete what the stores have of those clusters, and return whether that is done. Calls the stores."""
    stores = executor.all_stores()
    unfinished: set[str] = set()
    for row in Cluster.objects.for_organization(organization_id).filter(IS_STRANDED):
        own = {it.location for it in (executor.store_of(row.region_id), executor.second_site_of(row.region_id)) if it}
        for location in (own.union(row.folders.values_list("location", flat=True)) & stores.keys()) - unfinished:
            try:
                folder = StoreFolder(StoreClient(stores[location]), row.pk)
                is_done = folder.delete_all(MAX_EXPIRED) and folder.is_empty()
            except Permanent, Temporary:
                is_done = False
            if not is_done:
                unfinished.add(location)
    return not unfinished
