"""Which clusters each store should have, and the rows that schedule the work on their folders."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from common.errors import ControlPlaneError
from provisioning import executor
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.domain.enums import OPEN_STATES, BackupState
from provisioning.models import IS_RESTORING, Backup, Cluster, Move, Region
from provisioning.models.stores import FolderRole, StoredFolder
from tenants.periodic import claim, isolating
from tenants.periodic.progress import Outcome

# Time to correct a setting, and for all processes to get it.
SURPLUS_GRACE = timedelta(hours=1)
ROWS_PER_PASS = 2000

_HAS_BACKUPS = Exists(
    Backup.objects.filter(cluster=OuterRef("pk"), state__in=(BackupState.COMPLETED, BackupState.REMOVING))
)
HAS_DATA = Q(archive_days__gt=0) | Q(_HAS_BACKUPS)
_IS_KEPT = Q(deleted_at=None) | HAS_DATA
_NEEDS_HOME = _IS_KEPT | Q(cleanup_due_at__isnull=False)
_RESET = ("role", "region_slug", "source", "since", "complete_at", "current_at", "last_point", "poll_at", "due_at")


@dataclass(frozen=True, slots=True)
class _Duty:
    """A store's role for those clusters of one region that meet `condition`."""

    store: BackupStore
    role: FolderRole
    region_slug: str
    source: BackupStore | None
    condition: Q

    @property
    def clusters(self) -> Q:
        return Q(self.condition, region=self.region_slug)

    @property
    def fields(self) -> dict[str, Any]:
        source = self.source.location if self.source else ""
        return {"location": self.store.location, "role": self.role, "region_slug": self.region_slug, "source": source}


def _duties_of(slug: str) -> Iterator[_Duty]:
    if home := executor.store_of(slug):
        yield _Duty(home, FolderRole.HOME, slug, executor.previous_store_of(slug), _NEEDS_HOME)
    if home and (site := executor.second_site_of(slug)) and site.location != home.location:
        condition = Q(_IS_KEPT, drill_of=None, required_labels__contained_by=list(site.labels))
        yield _Duty(site, FolderRole.SECOND_SITE, slug, home, condition)


def _all_duties() -> list[_Duty]:
    return [duty for slug in Region.objects.values_list("pk", flat=True) for duty in _duties_of(slug)]


def clusters_of(store: BackupStore) -> QuerySet[Cluster]:
    """Return the clusters whose folders a store should have. Any other folder that Flowplane wrote there is deleted."""
    moving = Move.objects.filter(Q(operation__state__in=OPEN_STATES) | Q(needs_copy=True))
    wanted = Q(pk__in=moving.values("cluster"))
    for duty in _all_duties():
        if duty.store.location == store.location:
            readers = Cluster.objects.live().filter(IS_RESTORING, region=duty.region_slug).exclude(data_source=None)
            wanted |= duty.clusters | Q(pk__in=readers.values("data_source__cluster"))
    return Cluster.objects.filter(wanted | is_changing_store())


def is_changing_store() -> Q:
    """Return the filter for clusters whose region's store may still lack what its previous one has."""
    home_duties = (next(_duties_of(slug)) for slug in settings.REGION_STORES)
    duties = [duty for duty in home_duties if duty.source]
    if not duties:
        return Q(pk__in=())
    is_filled = _match_fields(duties) & Q(complete_at__isnull=False)
    # A cluster that comes from another region brings its backups along.
    is_done = is_filled | ~Q(region_slug=OuterRef("region"))
    homes = StoredFolder.objects.filter(is_done, cluster=OuterRef("pk"), role=FolderRole.HOME)
    return Q(~Exists(homes), _NEEDS_HOME, region__in=[duty.region_slug for duty in duties])


def _match_fields(duties: list[_Duty]) -> Q:
    """Return the filter for folders that were planned for one of these duties."""
    return Q(*(Q(**duty.fields) for duty in duties), _connector=Q.OR)


def _match_current_folders(duties: list[_Duty]) -> Q:
    """Return the filter for folders that one of these duties still asks for.

    Duties with the same condition share a subquery. One for each region would take Django long to build.
    """
    by_condition: dict[Q, list[_Duty]] = defaultdict(list)
    for duty in duties:
        by_condition[duty.condition].append(duty)
    is_current = Q(pk__in=())
    for condition, alike in by_condition.items():
        clusters = Cluster.objects.filter(condition, pk=OuterRef("cluster"), region=OuterRef("region_slug"))
        is_current |= Q(_match_fields(alike), Exists(clusters))
    return is_current


def plan_folders() -> None:
    """Give each folder the role that the settings give it now. Two statements for each store of a region."""
    duties = _all_duties()
    with transaction.atomic():
        # An outdated home shows where its cluster came from, so it stays until the new one is there.
        if max(map(_assign, duties), default=0) == ROWS_PER_PASS:
            return
        outdated = StoredFolder.objects.exclude(role=FolderRole.SURPLUS).exclude(_match_current_folders(duties))
        homes = StoredFolder.objects.filter(
            cluster=OuterRef("cluster"), role=FolderRole.HOME, region_slug=OuterRef("cluster__region")
        )
        outdated.filter(Q(Exists(homes)) | ~Q(role=FolderRole.HOME) | Q(cluster__deleted_at__isnull=False)).update(
            role=FolderRole.SURPLUS, since=Now(), due_at=Now(), poll_at=None, poll_error="", error=""
        )


def _assign(duty: _Duty) -> int:
    folders = StoredFolder.objects.filter(cluster=OuterRef("pk"))
    has_moved = Exists(folders.filter(role=FolderRole.HOME).exclude(region_slug=duty.region_slug))
    lacking = Cluster.objects.filter(duty.clusters, ~Exists(folders.filter(**duty.fields))).order_by("pk")
    rows = []
    for cluster_id, is_moved in lacking.values_list("pk", has_moved)[:ROWS_PER_PASS]:
        is_complete = duty.role is FolderRole.HOME and (duty.store.is_shared or is_moved)
        state = {"complete_at" if is_complete else "due_at": Now()}
        rows.append(StoredFolder(cluster_id=cluster_id, poll_at=Now(), **state, **duty.fields))
    StoredFolder.objects.bulk_create(
        rows,
        update_conflicts=True,
        unique_fields=["cluster", "location"],
        update_fields=[*_RESET, "last_erasures", "error", "poll_error"],
    )
    return len(rows)


def record_surplus(row: Cluster, store: BackupStore) -> None:
    """Have a cluster's folder in another store deleted, as soon as nothing needs it there."""
    fields = {"role": FolderRole.SURPLUS, "region_slug": row.region_id}
    folder, _ = StoredFolder.objects.get_or_create(cluster=row, location=store.location, defaults=fields)
    StoredFolder.objects.filter(pk=folder.pk, role=FolderRole.SURPLUS).update(since=Now(), due_at=Now())


def record_cleanup(row: Cluster) -> list[StoredFolder]:
    """Pass a cleanup on to the cluster's folders in other stores, and return those."""
    home = executor.store_of(row.region_id)
    locations = executor.all_stores().keys() - {home and home.location}
    others = StoredFolder.objects.filter(cluster=row, location__in=locations)
    others.filter(Q(due_at=None) | Q(due_at__gt=Now()) | Q(claimed_until__gt=Now())).update(due_at=Now())
    return list(others)


def has_former_folder(row: Cluster) -> bool:
    """Return whether the cluster has a folder from earlier settings, even in a store that they no longer name."""
    home = executor.store_of(row.region_id)
    return row.folders.exclude(role=FolderRole.SECOND_SITE).exclude(location=home.location if home else "").exists()


def unclaimed() -> QuerySet[StoredFolder]:
    """Return the folders in known stores on which no clock process is working."""
    return StoredFolder.objects.filter(location__in=executor.all_stores()).exclude(claimed_until__gt=Now())


def claim_folders(rows: QuerySet[StoredFolder], limit: int, ttl: timedelta) -> list[StoredFolder]:
    """Claim the first of these folders, with their clusters and regions."""
    return claim(rows.select_related("cluster__region"), "claimed_until", ttl, limit=limit)


@transaction.atomic
def release(folders: list[StoredFolder], *fields: str) -> None:
    """End these claims, and save the fields of the folders that still have the same role."""
    rows = StoredFolder.objects.filter(pk__in=[it.pk for it in folders])
    rows.update(claimed_until=None)
    since = dict(rows.values_list("pk", "since"))
    StoredFolder.objects.bulk_update([it for it in folders if since.get(it.pk) == it.since], fields)


@contextmanager
def noting_error(folder: StoredFolder, field: str) -> Iterator[Outcome]:
    """Put the block's error into a field of the folder and into the outcome, or clear the field."""
    setattr(folder, field, "")
    noted = Outcome()
    with isolating(folder.cluster) as outcome:
        try:
            yield noted
        except ControlPlaneError as error:
            noted.error = error
            setattr(folder, field, error.message)
    if outcome.error:
        noted.error = outcome.error
        setattr(folder, field, "An unexpected error occurred. See the clock process’s log.")
