"""List the volumes that still hold a cluster's data after a deletion, a move or the replacement of a node.

Each cluster has one entry in a region's orphan list, which ends when an operator has deleted the volumes.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from provisioning.backends.base import FoundVolume
from provisioning.domain.enums import OrphanKind, OrphanState
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Orphan, Region
from provisioning.services import deletion_reports

_REASON = "These volumes outlast their claims, and still hold the cluster’s data."


def record_at_deletion(row: Cluster, volumes: Sequence[FoundVolume]) -> None:
    """Record which volumes a deletion will leave. Call this after its report was written."""
    if retained := {volume.name for volume in volumes if volume.is_retained}:
        entry = _open_entry(row.region_id, row.pk)
        Orphan.objects.filter(pk=entry.pk).update(found=sorted(retained.union(entry.found)))
    entries = Orphan.objects.filter(kind=OrphanKind.VOLUMES, cluster_id=row.pk, ended_at=None)
    kept = {name for entry in entries for name in entry.found}
    unknown = {volume.name for volume in volumes if volume.is_retained is None}
    if kept or unknown:
        deletion_reports.update_volumes(row.pk, kept=kept, unknown=unknown)


def record_found(region: Region, volumes: Sequence[FoundVolume]) -> None:
    """Update the orphan list and the deletion reports from a list of all the region's volumes."""
    entries = Orphan.objects.filter(region=region, kind=OrphanKind.VOLUMES, ended_at=None)
    listed = {entry.cluster_id: set(entry.found) for entry in entries}
    owners = {name: cluster_id for cluster_id, names in listed.items() for name in names}
    live = Cluster.objects.live().filter(pk__in=listed, region=region).exclude(lifecycle=Lifecycle.DELETED)
    live_ids = set(live.values_list("pk", flat=True))
    remaining: defaultdict[UUID, set[str]] = defaultdict(set)
    for volume in volumes:
        is_used_again = not volume.is_released and volume.cluster_id in live_ids
        if volume.name in owners and not is_used_again:
            # The data is still there if an operator has only removed the volume's claim reference.
            remaining[owners[volume.name]].add(volume.name)
        elif volume.cluster_id and volume.is_released and volume.is_retained:
            remaining[volume.cluster_id].add(volume.name)
    for cluster_id in listed.keys() | remaining.keys():
        if remaining[cluster_id] != listed.get(cluster_id):
            _replace_names(region, cluster_id, remaining[cluster_id])


@transaction.atomic
def _replace_names(region: Region, cluster_id: UUID, names: set[str]) -> None:
    entry = _open_entry(region.pk, cluster_id)
    if names:
        Orphan.objects.filter(pk=entry.pk).update(found=sorted(names))
    else:
        Orphan.objects.filter(pk=entry.pk).update(state=OrphanState.GONE, ended_at=Now())
    deletion_reports.update_volumes(cluster_id, kept=names, gone=set(entry.found) - names)


def _open_entry(region_id: str, cluster_id: UUID) -> Orphan:
    organization_id = Cluster.objects.filter(pk=cluster_id).values_list("organization", flat=True).first()
    entry: Orphan = Orphan.objects.get_or_create(
        region_id=region_id,
        kind=OrphanKind.VOLUMES.value,
        cluster_id=cluster_id,
        ended_at=None,
        defaults={"organization_id": organization_id, "state": OrphanState.FOUND.value, "reason": _REASON},
    )[0]
    return entry
