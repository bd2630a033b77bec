"""The long work on clusters' folders: fill a region's new store, check and clean a second site, delete a surplus.

Nothing is deleted because another store lacks it. Only the database says what has expired.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from itertools import islice
from uuid import uuid4

from django.conf import settings
from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from common.errors import Permanent
from provisioning import executor
from provisioning.backends.engine.stores.cleanup import MAX_EXPIRED, StoreFolder
from provisioning.backends.engine.stores.copying import MANIFEST, CopyUnfinished, FolderCopy, read_manifest
from provisioning.backends.engine.stores.manifests import (
    ERASURES_KEY,
    chain_of_folder,
    count_needed_segments,
    parse_point,
    parse_segment,
)
from provisioning.backends.engine.stores.store import BackupStore, StoreClient, require_store
from provisioning.domain.enums import OPEN_STATES, BackupState
from provisioning.domain.releases import is_managed
from provisioning.models import Cluster, Region
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.selectors.automatic_restarts import NEW_STORE
from provisioning.services import orphans, store_folders
from provisioning.services.cluster.automatic_restarts import RESTART_INTERVAL, has_free_slot, request_restart
from provisioning.services.fleet_pass import is_regions_failure
from provisioning.services.stores import store_cleanup
from tenants.db_time import database_now

FOLDERS_PER_PASS = 200
COPY_SECONDS = 10.0
CLAIM_TTL = timedelta(minutes=3)
CHECK_INTERVAL = timedelta(days=1)
SOON = timedelta(seconds=10)
RETRY_AFTER = timedelta(minutes=1)
REFUSED_RETRY_AFTER = timedelta(minutes=10)
_IS_OPEN = Q(state__in=OPEN_STATES)


def query_due() -> QuerySet[StoredFolder]:
    """Return the folders that have such work now."""
    has_role = Q(role=FolderRole.SURPLUS) | Q(cluster__region=F("region_slug"))
    return store_folders.unclaimed().filter(has_role, due_at__lte=Now(), cluster__pause_reason="")


def work_due() -> None:
    """Do the next piece of each due folder's work. A store that fails is skipped for the rest of the pass."""
    failed: set[str] = set()
    work = {FolderRole.HOME: _fill_home, FolderRole.SECOND_SITE: _check_site, FolderRole.SURPLUS: _delete_surplus}
    for _ in range(FOLDERS_PER_PASS):
        due = query_due().exclude(location__in=failed).order_by("due_at")
        if not (claimed := store_folders.claim_folders(due, 1, CLAIM_TTL)):
            return
        folder = claimed[0]
        delay: timedelta | None = RETRY_AFTER
        with store_folders.noting_error(folder, "error") as outcome:
            try:
                delay = work[FolderRole(folder.role)](folder, executor.all_stores()[folder.location])
            except CopyUnfinished:
                delay = timedelta(seconds=1)
            except Permanent:
                delay = REFUSED_RETRY_AFTER
                raise
        if is_regions_failure(outcome.error):
            failed.add(folder.location)
        with transaction.atomic():
            # Work that was requested meanwhile stays due.
            unchanged = StoredFolder.objects.filter(pk=folder.pk, due_at=folder.due_at)
            unchanged.update(due_at=None if delay is None else Now() + delay)
            store_folders.release(claimed, "error", "complete_at", "current_at", "last_erasures")


def _fill_home(folder: StoredFolder, store: BackupStore) -> timedelta | None:
    """Copy, restart the engine, and copy what it wrote until then.

    An idle engine continues the copied chain. A busy one may begin another, because the rest arrives after its start.
    """
    row, previous = folder.cluster, executor.all_stores().get(folder.source)
    access = executor.backend_of(row.region_id, row.region.backend).store_access
    has_engine = row.deleted_at is None and is_managed(row.release_id)
    # The backups of an unreachable region are needed most, so they are copied all the same.
    is_unknown = has_engine and row.region.unreachable_since is not None
    if is_outdated := has_engine and not is_unknown and access.uses_other_store(row.pk):
        folder.complete_at = None
        if _only_waits_for_restart(folder):
            access.require_usable(row.release_id)
            return RETRY_AFTER
    elif folder.complete_at and not is_unknown:
        return None
    target, began_at = StoreClient(store), database_now()
    target.ensure_bucket()
    has_copied = False
    if previous and not StoreFolder(source := StoreClient(previous), row.pk).is_empty():
        store_folders.record_surplus(row, previous)
        copy, has_copied = FolderCopy(source, target, row.pk, COPY_SECONDS), True
        folder.last_erasures = copy.copy_later_erasures(folder.last_erasures)
        copy.copy_data()
    folder.current_at = began_at
    if is_outdated:
        access.require_usable(row.release_id)
    if is_outdated or is_unknown:
        return SOON if is_outdated and request_restart(row, NEW_STORE) else RETRY_AFTER
    if has_copied:
        orphans.request_cleanup(row.pk)
        row.folders.filter(role=FolderRole.SECOND_SITE).update(since=Now(), complete_at=None, due_at=Now())
    row.folders.filter(pk=folder.pk).update(poll_at=Now())
    folder.complete_at = database_now()
    # A worker that still had the earlier settings may yet start a node with them.
    return store_folders.SURPLUS_GRACE / 2


def _only_waits_for_restart(folder: StoredFolder) -> bool:
    """Return whether another listing of both stores can wait. An operation may write a backup, or need one."""
    row, copied_at = folder.cluster, folder.current_at
    if copied_at is None or copied_at + RESTART_INTERVAL <= database_now() or has_free_slot(row):
        return False
    return not row.operations.filter(_IS_OPEN | Q(finished_at__gte=copied_at)).exists()


def _check_site(folder: StoredFolder, store: BackupStore) -> timedelta:
    """Compare the whole folder once a day, and apply the rules of the cluster's cleanup."""
    row, now, target = folder.cluster, database_now(), StoreClient(store)
    copy = FolderCopy(StoreClient(require_store(executor.store_of(row.region_id))), target, row.pk, COPY_SECONDS)
    if Cluster.objects.filter(store_folders.is_changing_store(), pk=row.pk).exists():
        return RETRY_AFTER
    if folder.complete_at is None or folder.complete_at + CHECK_INTERVAL <= now:
        target.ensure_bucket()
        copy.copy_erasures()
        copy.copy_data()
        if not copy.conflicts:  # otherwise the next try compares again, so that the error stays
            folder.complete_at = now
    inputs, objects = store_cleanup.load_input(row), StoreFolder(target, row.pk)
    # Their segments arrive first, and would look unused.
    copy.copy_backups()
    plan = objects.plan_cleanup(inputs.rules, completed=inputs.completed)
    if plan.expired and not store_cleanup.is_still_valid(inputs):
        return SOON
    objects.delete(plan.expired)
    objects.abort_uploads(before=now - CHECK_INTERVAL)
    if plan.error_message:
        raise Permanent(plan.error_message)
    if plan.has_more:
        return SOON
    if copy.conflicts or folder.complete_at is None:
        raise Permanent(
            "Objects differ from those in the region’s store, so they were not replaced. Compare the sizes in the "
            "cluster’s two folders, and copy the intact objects over the damaged ones."
        )
    return folder.complete_at + CHECK_INTERVAL - now


def _delete_surplus(folder: StoredFolder, store: BackupStore) -> timedelta | None:
    row, home = folder.cluster, require_store(executor.store_of(folder.cluster.region_id))
    same_row = StoredFolder.objects.filter(pk=folder.pk, since=folder.since)
    if home.location == store.location:  # the ordinary cleanup looks after this one
        same_row.delete()
        return None
    is_kept = row.deleted_at is None or Cluster.objects.filter(store_folders.HAS_DATA, pk=row.pk).exists()
    if is_kept and (left := folder.since + store_folders.SURPLUS_GRACE - database_now()) > timedelta():
        return left
    if store_folders.clusters_of(store).filter(pk=row.pk).exists():
        return RETRY_AFTER
    bucket, owner = StoreClient(store), f"{row.pk}/owner"
    # The owner record stops an old engine that still uses this store.
    versions = (it for it in bucket.versions(f"{row.pk}/") if row.deleted_at or it.key != owner)
    if batch := list(islice(versions, MAX_EXPIRED)):
        if is_kept:
            _require_known_regions()
            _require_copied(row, bucket, StoreClient(home), _find_cut(row, store))
        StoreFolder(bucket, row.pk).delete(batch)
        return timedelta()
    bucket.abort_uploads(f"{row.pk}/")
    if StoreFolder(bucket, row.pk).is_empty():
        with transaction.atomic():
            if row.deleted_at:
                orphans.request_cleanup(row.pk)  # for the deletion report
            same_row.delete()
    return None


def _require_known_regions() -> None:
    """A misspelt slug makes a region's real stores look like a surplus."""
    if unknown := {*settings.REGION_STORES, *settings.SECOND_SITES} - set(Region.objects.values_list("pk", flat=True)):
        raise Permanent(f"The settings of the stores name the unknown region {min(unknown)}, so nothing is deleted.")


def _find_cut(row: Cluster, store: BackupStore) -> datetime | None:
    """Return the recovered time, if the cluster last left this store by way of the second site.

    Later points in it belong to the abandoned engine.
    """
    for move in row.moves.exclude(switched_at=None).select_related("backup").order_by("-number"):
        if (old := executor.store_of(move.old_region_id)) and old.location == store.location:
            return move.backup.taken_at if move.reads_second_site and move.backup else None
    return None


def _require_copied(row: Cluster, surplus: StoreClient, home: StoreClient, cut: datetime | None) -> None:
    """Refuse to delete what may be the only copy."""
    marks = f"probes/{uuid4().hex}/"
    surplus.write(f"{marks}object", b"probe")
    try:
        is_same = any(home.keys(marks))
    finally:
        surplus.delete(list(surplus.versions(marks)))
    if is_same:
        raise Permanent("This is the region’s bucket under another address, so nothing is deleted. Use one address.")
    numbers = list(row.backups.filter(state=BackupState.COMPLETED).values_list("number", flat=True))
    if cut:  # the second site may have lacked the latest backups
        copy = FolderCopy(surplus, home, row.pk, COPY_SECONDS)
        lacking = set(surplus.keys(f"{row.pk}/1/")) - set(home.keys(f"{row.pk}/1/"))
        for number in (it for it in numbers if f"{row.pk}/1/{it}{MANIFEST}" in lacking):
            copy.copy_backup(number)
            orphans.request_cleanup(row.pk)
    sizes, present = (dict(bucket.sizes(f"{row.pk}/")) for bucket in (surplus, home))
    needed = _select_needed(row, surplus, sorted(sizes), numbers, cut)
    erasures = filter(ERASURES_KEY.fullmatch, sizes)
    if any(present.get(key, -1) < sizes[key] for key in needed):
        raise Permanent("The region’s store lacks backups or restore points that this one has, so they stay.")
    # An abandoned engine's erasures may be from after the cut.
    if needed and not cut and any(sizes[key] and not present.get(key) for key in erasures):
        raise Permanent("The region’s store lacks the erasures that this one has, so they stay.")


def _select_needed(
    row: Cluster, bucket: StoreClient, keys: list[str], numbers: list[int], cut: datetime | None
) -> list[str]:
    """Return those of the sorted keys that these backups and the kept restore points consist of."""
    rules, folders = store_cleanup.load_input(row).rules, tuple(f"{row.pk}/1/{number}/" for number in numbers)
    backups = [key for key in keys if key.startswith(folders)]
    points = [it for it in map(parse_point, keys) if it and rules.keeps_point(it) and it.taken_at <= (cut or rules.now)]
    newest = {chain: read_manifest(bucket, key) for chain, key in {it.chain: it.key for it in points}.items()}
    of_backups = [read_manifest(bucket, key) for key in backups if key.endswith(MANIFEST)]
    counts = count_needed_segments(filter(None, [*newest.values(), *of_backups]))
    unreadable = {chain for chain, manifest in newest.items() if manifest is None}

    def is_needed(folder: str, number: int) -> bool:
        return number < counts.get(folder, 0) or chain_of_folder(folder) in unreadable

    segments = [key for key in keys if (found := parse_segment(key)) and is_needed(*found)]
    return [*backups, *(it.key for it in points), *segments]
