"""Read where a cluster can move to, and from what it would be recovered."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.conf import settings
from django.db import connection
from django.db.models import Count

from common.errors import Temporary
from provisioning import executor
from provisioning.backends.engine.stores.archive import DamagedManifest, LogArchive, RestorePoint
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.store import RECONCILE_TIMEOUT, StoreClient, require_store
from provisioning.domain import placement
from provisioning.domain.enums import OPEN_STATES, BackupState, OperationKind
from provisioning.errors import NoRegionAvailable
from provisioning.models import IS_MANAGED, Backup, Cluster, Move, Region

NO_SUCH_REGION = "there is no such region"


def list_targets() -> list[Region]:
    """Return all regions. Their counts include the clusters on their way there, as far as this role sees them."""
    coming = Move.objects.filter(switched_at=None, operation__state__in=OPEN_STATES)
    counts = dict(coming.values_list("target").annotate(Count("pk")))
    regions = Region.list_with_access()
    for region in regions:
        region.cluster_count += counts.get(region.pk, 0)
    return regions


def target_refusal(row: Cluster, region: Region) -> str:
    """Return why a cluster cannot go to this region now, as a clause, or "" if it can."""
    if not region.admits(row.organization_id):
        return NO_SUCH_REGION
    reasons = {
        "the cluster is already there": region.pk == row.region_id,
        "it is another kind of region, where the address would not work": region.backend != row.region.backend,
        f"it does not have release {row.release_id}": not region.capacity.has_release(row.release_id),
        "it has no backup store": executor.store_of(region.pk) is None,
        "this installation has no DNS for moved clusters": changes_dns(row, region) and not settings.DNS_KUBECONFIG,
    }
    own = next((reason for reason, applies in reasons.items() if applies), "")
    return placement.exclusion_reason(region.capacity, row.required_labels) or own


def changes_dns(row: Cluster, target: Region) -> bool:
    """Return whether the cluster's host name needs another record there. Local clients use the machine's name."""
    return target.backend != "local" and target.domain != row.region.domain


def choose_target(row: Cluster, regions: Sequence[Region]) -> Region:
    """Return the least utilized of the regions that lack the fewest labels of the cluster's own. No query.

    Older clusters have not stored which labels they require. Raises `NoRegionAvailable`.
    """
    others = [region for region in regions if region.pk != row.region_id and region.admits(row.organization_id)]
    reasons = {region: target_refusal(row, region) for region in others}
    lacking = {region: len({*row.region.labels} - {*region.labels}) for region, reason in reasons.items() if not reason}
    best = placement.choose_region(it.capacity for it, count in lacking.items() if count == min(lacking.values()))
    if best is None:
        details = "".join(f" “{region.pk}”: {reason}." for region, reason in reasons.items())
        raise NoRegionAvailable(f"No other region can accept this cluster.{details}", field="region")
    return next(region for region in regions if region.pk == best.slug)


def shares_store(first: str, second: str) -> bool:
    """Return whether two regions keep their backups in the same bucket."""
    return len({store and store.location for store in map(executor.store_of, (first, second))}) == 1


def bucket_of(region: Region, *, is_second_site: bool = False) -> Bucket:
    """Return a region's bucket. It needs nothing of the region itself."""
    if is_second_site:
        return StoreClient(require_store(executor.second_site_of(region.pk)), RECONCILE_TIMEOUT)
    return executor.backend_of(region.pk, region.backend).bucket()


@dataclass(frozen=True, slots=True)
class RecoverySource:
    """The newest data of a cluster that a store has. `at` is the last time at which the cluster had that data."""

    at: datetime
    data: RestorePoint | Backup
    is_second_site: bool


def find_recovery_source(row: Cluster, target: str) -> RecoverySource | None:
    """Return what a recovery would restore, or None. Raises `Temporary` if no site answers."""
    with suppress(Temporary):  # one lost request must not choose older data
        return _find_newest(row, is_second_site=False)
    try:
        return _find_newest(row, is_second_site=False)
    except Temporary:
        # The target could not start without that store either.
        is_usable = executor.second_site_of(row.region_id) and not shares_store(row.region_id, target)
        if is_usable and (source := _find_newest(row, is_second_site=True)):
            return source
        raise


def _find_newest(row: Cluster, *, is_second_site: bool) -> RecoverySource | None:
    bucket = bucket_of(row.region, is_second_site=is_second_site)
    point = LogArchive(bucket, row.pk).find_last()
    # An earlier recovery's restore points may not have arrived yet.
    if row.is_recovering and row.data_source and (point is None or point.at <= row.data_source.taken_at):
        return RecoverySource(row.data_source.taken_at, row.data_source, is_second_site)
    backups = Backup.objects.taken().filter(IS_MANAGED, cluster=row, state=BackupState.COMPLETED).order_by("-number")
    if not is_second_site:  # its copy of a damaged backup may be whole
        backups = backups.undamaged()
    for backup in backups.filter(created_at__gt=point.at) if point else backups:
        if any(bucket.keys(f"{row.pk}/1/{backup.number}/manifest.json")):
            return RecoverySource(_extend_by_sleep(row, backup.taken_at), backup, is_second_site)
    if point is None:
        return None
    # The second site may lack the last restore points.
    if not is_second_site:
        point = _extend_last_point(row, LogArchive(bucket, row.pk), point)
    return RecoverySource(_extend_by_sleep(row, point.at), point, is_second_site)


def _extend_by_sleep(row: Cluster, at: datetime) -> datetime:
    """Return until when the data of a time is known to have stayed the same."""
    if row.unchanged_since and row.unchanged_until and row.unchanged_since <= at:
        return max(at, row.unchanged_until)
    return at


def _extend_last_point(row: Cluster, archive: LogArchive, point: RestorePoint) -> RestorePoint:
    """Return the point for when it was last seen asleep, because a node archives everything before it sleeps.

    That includes the commands from while the point was written, which a restore to its own time would leave out.
    """
    until = row.unchanged_until
    if until is None or until <= point.at or not row.archive_days:
        return point
    if row.operations.filter(kind=OperationKind.SET_ARCHIVE, created_at__gte=until).exists():
        return point
    with suppress(DamagedManifest):
        return archive.extend_last(until, ends=None) or point
    return point


def read_placement(cluster_id: UUID) -> int:
    """Return a cluster's placement to anybody: an engine has no credential. One query."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT provisioning_placement(%s)", [cluster_id])
        (number,) = cursor.fetchone()
    return int(number or 0)
