"""Bring the latest erasures, backups and restore points to the second sites. `store_upkeep` does the rest there."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime, timedelta

from django.conf import settings
from django.db.models import Max, QuerySet
from django.db.models.functions import Coalesce, Now

from provisioning import executor
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.backends.engine.stores.copying import CopyUnfinished, FolderCopy
from provisioning.backends.engine.stores.manifests import EPOCH, parse_point
from provisioning.backends.engine.stores.store import StoreClient, require_store
from provisioning.domain.enums import BackupState
from provisioning.domain.spec import ARCHIVE_INTERVAL_SECONDS, Lifecycle
from provisioning.models import Backup, Cluster
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.services import store_folders
from provisioning.services.fleet_pass import is_regions_failure
from tenants.db_time import database_now

BATCH = 64
# Each holds up to 32 MiB of large segments.
THREADS = 4
COPY_SECONDS = 2.0
CLAIM_TTL = timedelta(minutes=1)
INTERVAL = timedelta(seconds=ARCHIVE_INTERVAL_SECONDS)
# Since the last restore point. A busy engine stores the next after 45 to 51 s. The first look is for erasures.
LOOK_SECONDS = (25, 46, 49, 52, 55, 60)
# An idle engine's next point may come at any time.
IDLE_INTERVAL = timedelta(seconds=15)
RETRY_AFTER = timedelta(seconds=20)


def _due(*slugs: str) -> QuerySet[StoredFolder]:
    return store_folders.unclaimed().filter(role=FolderRole.SECOND_SITE, region_slug__in=slugs, poll_at__lte=Now())


def may_lack_copies() -> bool:
    """Return whether a second site may lack something. No query without second sites."""
    return bool(settings.SECOND_SITES) and _due(*settings.SECOND_SITES).exists()


def update_due() -> None:
    """Update the folders that are due, a batch of each region at a time. Several clock processes share the work."""
    while sum(map(_update_batch, settings.SECOND_SITES)):
        pass


def _update_batch(slug: str) -> int:
    store, site = require_store(executor.store_of(slug)), require_store(executor.second_site_of(slug))
    due = _due(slug).filter(location=site.location, source=store.location, cluster__region=slug)
    due = due.filter(cluster__required_labels__contained_by=list(site.labels))
    if (previous := executor.previous_store_of(slug)) and previous.location == site.location:
        # Their engines still write there, perhaps later erasures.
        due = due.exclude(cluster__in=Cluster.objects.filter(store_folders.is_changing_store()))
    if not (folders := store_folders.claim_folders(due.order_by("poll_at"), BATCH, CLAIM_TTL)):
        return 0
    source, target, now = StoreClient(store), StoreClient(site), database_now()
    backups = Backup.objects.filter(cluster__in=[it.cluster_id for it in folders], state=BackupState.COMPLETED)
    newest = dict(backups.values_list("cluster").annotate(at=Max(Coalesce("finished_at", "created_at"))))
    errors: list[str] = []

    def update(folder: StoredFolder) -> None:
        if len(errors) >= THREADS:
            return
        with store_folders.noting_error(folder, "poll_error") as outcome:
            _update_folder(folder, source, target, now, newest.get(folder.cluster_id))
        if is_regions_failure(outcome.error):
            errors.append(folder.poll_error)
        if outcome.error:
            # Behind the others, so that a few broken folders cannot keep those waiting.
            folder.poll_at = now + 2 * RETRY_AFTER

    with ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(update, folders))
    store_folders.release(folders, "poll_at", "poll_error", "current_at", "last_point", "last_erasures")
    if len(errors) >= THREADS:  # a store that hangs must not hold up other regions
        due.update(poll_at=Now() + RETRY_AFTER, poll_error=errors[0])
    return len(folders)


def _update_folder(
    folder: StoredFolder, source: Bucket, target: Bucket, now: datetime, backed_up_at: datetime | None
) -> None:
    copy, row = FolderCopy(source, target, folder.cluster_id, COPY_SECONDS), folder.cluster
    folder.poll_at = now
    with suppress(CopyUnfinished):
        if row.archive_days or backed_up_at:
            folder.last_erasures = copy.copy_changed_erasures(folder.last_erasures)
        if row.archive_days:
            folder.last_point = copy.copy_points_after(folder.last_point)
        # A backup's row becomes visible a moment after its time.
        if backed_up_at and backed_up_at > (folder.current_at or EPOCH) - INTERVAL:
            copy.copy_backups()
        folder.current_at, folder.poll_at = now, _next_look(folder, now)


def _next_look(folder: StoredFolder, now: datetime) -> datetime:
    row, point = folder.cluster, parse_point(folder.last_point)
    if row.deleted_at is not None:
        return now + timedelta(hours=1)
    if not row.archive_days or row.lifecycle != Lifecycle.RUNNING:
        return now + INTERVAL / 2
    looks = [point.taken_at + timedelta(seconds=seconds) for seconds in LOOK_SECONDS] if point else []
    # The engine's clock may be ahead.
    return min(next((at for at in looks if at > now), now + IDLE_INTERVAL), now + INTERVAL / 2)
