"""The long work on clusters' folders: fill a region's new store, check and clean a second site, delete a surplus.

Nothing is deleted because another store lacks it. Only the database says what has expired.
"""

from __future__ import annotations

from datetime import timedelta
from itertools import islice
from uuid import uuid4

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from common.errors import Permanent
from provisioning import executor
from provisioning.backends.engine.cleanup import MAX_EXPIRED, StoreFolder
from provisioning.backends.engine.copying import CopyUnfinished, FolderCopy
from provisioning.backends.engine.manifests import parse_point
from provisioning.backends.engine.store import BackupStore, StoreClient, require_store
from provisioning.domain.enums import OPEN_STATES, BackupState, OperationKind
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.services import clusters, orphans, stale_database, store_cleanup, store_folders
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.roles import Permission

FOLDERS_PER_PASS = 200
COPY_SECONDS = 10.0
CLAIM_TTL = timedelta(minutes=3)
CHECK_INTERVAL = timedelta(days=1)
SOON = timedelta(seconds=10)
RETRY_AFTER = timedelta(minutes=1)
PARALLEL_RESTARTS = 5
RESTART_INTERVAL = timedelta(minutes=30)
# Operations and the audit trail name this as the actor, and so say why.
ACTOR_LABEL = "Flowplane (new backup store)"


def _due() -> QuerySet[StoredFolder]:
    has_role = Q(role=FolderRole.SURPLUS) | Q(cluster__region=F("region_slug"))
    return store_folders.unclaimed().filter(has_role, due_at__lte=Now(), cluster__pause_reason="")


def has_due() -> bool:
    """Return whether any folder has such work. One query."""
    return _due().exists()


def work_due() -> None:
    """Do the next piece of each due folder's work. A store that fails is skipped for the rest of the pass."""
    failed: set[str] = set()
    work = {FolderRole.HOME: _fill_home, FolderRole.SECOND_SITE: _check_site, FolderRole.SURPLUS: _delete_surplus}
    for _ in range(FOLDERS_PER_PASS):
        due = _due().exclude(location__in=failed).order_by("due_at")
        if stale_database.is_stale() or not (claimed := store_folders.claim(due, 1, CLAIM_TTL)):
            return
        folder = claimed[0]
        delay: timedelta | None = RETRY_AFTER
        with store_folders.noting_error(folder, "error"):
            try:
                delay = work[FolderRole(folder.role)](folder, executor.all_stores()[folder.location])
            except CopyUnfinished:
                delay = timedelta(seconds=1)
        if folder.error:
            failed.add(folder.location)
        with transaction.atomic():
            # Work that was requested meanwhile stays due.
            unchanged = StoredFolder.objects.filter(pk=folder.pk, due_at=folder.due_at)
            unchanged.update(due_at=None if delay is None else Now() + delay)
            store_folders.release(claimed, "error", "complete_at")


def _fill_home(folder: StoredFolder, store: BackupStore) -> timedelta | None:
    """Copy, restart the engine, and copy what it wrote until then. The engine continues the copied chain."""
    row, previous = folder.cluster, executor.all_stores().get(folder.source)
    access = executor.backend_of(row.region_id, row.region.backend).store_access
    has_engine = row.deleted_at is None and is_managed(row.release_id)
    # The backups of an unreachable region are needed most, so they are copied all the same.
    is_unknown = has_engine and row.region.unreachable_since is not None
    if is_outdated := has_engine and not is_unknown and access.uses_other_store(row.pk):
        folder.complete_at = None
    elif folder.complete_at and not is_unknown:
        return None
    target = StoreClient(store)
    target.ensure_bucket()
    has_copied = False
    if previous and not StoreFolder(source := StoreClient(previous), row.pk).is_empty():
        store_folders.record_surplus(row, previous)
        copy, has_copied = FolderCopy(source, target, row.pk, COPY_SECONDS), True
        copy.copy_later_erasures()
        copy.copy_data()
    if is_outdated:
        access.require_usable(row.release_id)
    if is_outdated or is_unknown:
        return SOON if is_outdated and _request_restart(row) else RETRY_AFTER
    if has_copied:
        orphans.request_cleanup(row.pk)
        row.folders.filter(role=FolderRole.SECOND_SITE).update(since=Now(), complete_at=None, due_at=Now())
    row.folders.filter(pk=folder.pk).update(poll_at=Now())
    folder.complete_at = database_now()
    # A worker that still had the earlier settings may yet start a node with them.
    return store_folders.SURPLUS_GRACE / 2


@transaction.atomic
def _request_restart(row: Cluster) -> bool:
    """Restart a cluster that is not changing. Another operation would be superseded."""
    row = Cluster.objects.select_for_update(no_key=True).get(pk=row.pk)
    is_ours = Q(kind=OperationKind.RESTART, actor_label=ACTOR_LABEL)
    is_open, is_recent = Q(state__in=OPEN_STATES), Q(created_at__gt=Now() - RESTART_INTERVAL)
    if (
        row.lifecycle != Lifecycle.RUNNING
        or row.operations.filter(is_open | (is_ours & is_recent)).exists()
        or Operation.objects.filter(is_ours, is_open, cluster__region=row.region_id).count() >= PARALLEL_RESTARTS
    ):
        return False
    permissions = frozenset({Permission.CLUSTERS_READ, Permission.CLUSTERS_WRITE})
    actor = Actor(PrincipalKind.SYSTEM, "", ACTOR_LABEL, row.organization_id, permissions)
    clusters.restart_cluster(actor=actor, cluster_id=row.pk)
    return True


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
    return SOON if plan.has_more else folder.complete_at + CHECK_INTERVAL - now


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
            _require_copied(row, bucket, StoreClient(home))
        StoreFolder(bucket, row.pk).delete(batch)
        return timedelta()
    bucket.abort_uploads(f"{row.pk}/")
    if StoreFolder(bucket, row.pk).is_empty():
        with transaction.atomic():
            if row.deleted_at:
                orphans.request_cleanup(row.pk)  # for the deletion report
            same_row.delete()
    return None


def _require_copied(row: Cluster, surplus: StoreClient, home: StoreClient) -> None:
    """Refuse to delete what may be the only copy."""
    marks = f"probes/{uuid4().hex}/"
    surplus.write(f"{marks}object", b"probe")
    try:
        is_same = any(home.keys(marks))
    finally:
        surplus.delete(list(surplus.versions(marks)))
    if is_same:
        raise Permanent("This is the region’s bucket under another address, so nothing is deleted. Use one address.")
    rules = store_cleanup.load_input(row).rules
    numbers = row.backups.filter(state=BackupState.COMPLETED).values_list("number", flat=True)
    kept = tuple(f"{row.pk}/1/{number}/" for number in numbers)
    # After a recovery from the second site, later points in the first store belong to the abandoned engine.
    cuts = row.moves.filter(reads_second_site=True).exclude(switched_at=None).select_related("backup")
    cut = max((it.backup.taken_at for it in cuts if it.backup and it.number == row.placement), default=rules.now)
    for path in ("1/", *(f"points/{day}/" for day in surplus.folders(f"{row.pk}/points/"))):
        for key in set(surplus.keys(f"{row.pk}/{path}")) - set(home.keys(f"{row.pk}/{path}")):
            if key.startswith(kept) or (
                (point := parse_point(key)) and rules.keeps_point(point) and point.taken_at <= cut
            ):
                raise Permanent("The region’s store lacks backups or restore points that this one has, so they stay.")
