"""The orphan list: record, adopt and remove resources that belong to no known cluster, and track missing clusters."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Greatest, Now

from common.errors import Conflict, NotFound
from provisioning import policy
from provisioning.backends.base import FoundCluster
from provisioning.domain.enums import BackupReason, BackupState, OrphanKind, OrphanState, PauseReason, Stage
from provisioning.domain.layouts import backup_numbers
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Lifecycle
from provisioning.errors import Unmanaged
from provisioning.models import (
    IS_MANAGED,
    LOST_RECORD,
    PINNED_NUMBERS,
    Backup,
    Channel,
    Cluster,
    Installation,
    Move,
    Orphan,
    Region,
    Release,
    SelfTest,
    Size,
    select_taken_numbers,
)
from provisioning.services.older_data import reopen_departures_for
from tenants import audit
from tenants import services as tenancy
from tenants.actor import SYSTEM, Actor
from tenants.db_time import database_now
from tenants.models import Audience, Closure, ClosureState, Organization
from tenants.periodic import claim
from tenants.services.organizations import lock_organization
from tenants.services.revocations import raise_token_version

# The engine may keep writing an abandoned backup for 15 minutes. Data written after the removal would leak.
FAILED_BACKUP_GRACE = timedelta(minutes=20)
MAX_BACKOFF_SECONDS = 3600

# A running inventory can miss a cluster that was created after it started.
NEW_CLUSTER_GRACE = timedelta(minutes=2)

# The delay between checks of a removal that is making progress.
PROGRESS_POLL_INTERVAL = timedelta(seconds=5)

IN_PROGRESS = "Removal is in progress."

# The reason of an entry that an inventory made. It is stored in orphan rows, so it must not change.
FOUND_REASON = "These resources were found in the region but belong to no known cluster."

# The text that inventories report for backups and archives. It is also stored in orphan rows, so it must not change.
IN_STORE = "Backups in the region's store."


def request_cleanup(cluster_id: UUID) -> None:
    """Make the cleanup of a cluster's folder in the store due. It locks the row: call it before changing backups."""
    Cluster.objects.filter(pk=cluster_id).update(cleanup_due_at=Now())


def record_force_delete(row: Cluster, *, by: str) -> None:
    """Schedule the cleanup of a cluster that was force deleted before the region confirmed its removal."""
    _schedule_removal(row, OrphanKind.CLUSTER, reason=f"The cluster was force deleted by {by}.")


def record_failed_backup(row: Cluster, number: int) -> None:
    """Schedule the cleanup of a failed or cancelled backup, which the engine may have partly written."""
    _schedule_removal(
        row,
        OrphanKind.BACKUP,
        reason="The backup failed or was cancelled.",
        reference=str(number),
        due_at=Now() + FAILED_BACKUP_GRACE,
    )


def queue_backup_removal(backup: Backup, message: str = "") -> None:
    """Add a backup to the orphan list after its first removal attempt, so that the removal is retried with backoff.

    An empty `message` means that the attempt did not fail: the removal is still in progress.
    """
    _schedule_removal(
        backup.cluster,
        OrphanKind.BACKUP,
        reason="The backup was deleted or has expired.",
        reference=str(backup.number),
        due_at=Now() + (_backoff(1) if message else PROGRESS_POLL_INTERVAL),
        error_message=message,
        attempts=1 if message else 0,
    )
    if message and backup.cluster.deleted_at is not None:
        request_cleanup(backup.cluster_id)  # to show the error in the deletion report


def _schedule_removal(
    row: Cluster, kind: OrphanKind, *, reason: str, reference: str = "", due_at: Any = None, **fields: Any
) -> None:
    _create_entry(
        row.region_id,
        kind,
        row.pk,
        reference,
        organization_id=row.organization_id,
        state=OrphanState.REMOVING.value,
        reason=reason,
        due_at=due_at or Now(),
        **fields,
    )


def _create_entry(region_id: str, kind: OrphanKind, cluster_id: UUID, reference: str = "", **content: Any) -> bool:
    """Create an entry unless an open one exists for the same resource. Return whether it was created."""
    _, is_new = Orphan.objects.get_or_create(
        region_id=region_id,
        kind=kind.value,
        cluster_id=cluster_id,
        reference=reference,
        ended_at=None,
        defaults=content,
    )
    return is_new


def add_stored(region: Region, inventory: Iterable[FoundCluster], stored: set[UUID] | None) -> list[FoundCluster]:
    """Add the clusters in the region's store to its inventory. Without a listing, orphans keep their backups."""
    if stored is None:
        stored = {entry.cluster_id for entry in _open_entries(region, OrphanKind.CLUSTER) if IN_STORE in entry.found}
    found = {cluster_id: FoundCluster(cluster_id) for cluster_id in stored} | {it.cluster_id: it for it in inventory}
    return [replace(it, parts=(*it.parts, IN_STORE)) if key in stored else it for key, it in sorted(found.items())]


def record_missing(region: Region, inventory: Iterable[FoundCluster]) -> int:
    """Record clusters that were once healthy and should exist but were not found, and resolve outdated entries.

    Returns the number of new entries. Three statements when nothing is missing.
    """
    present = {item.cluster_id for item in inventory if set(item.parts) != {IN_STORE}}
    expected = (
        Cluster.objects.managed()
        .filter(
            region=region,
            was_healthy=True,
            is_recovering=False,
            lifecycle__in=(Lifecycle.RUNNING, Lifecycle.SUSPENDED),
            created_at__lt=Now() - NEW_CLUSTER_GRACE,
        )
        .exclude(moves__switched_at__gt=Now() - NEW_CLUSTER_GRACE)
    )
    organizations = dict(expected.exclude(pk__in=present).values_list("pk", "organization_id"))
    entries = Orphan.objects.filter(region=region, kind=OrphanKind.MISSING_CLUSTER, ended_at=None)
    entries.exclude(cluster_id__in=organizations).update(state=OrphanState.RESOLVED, ended_at=Now())
    known = set(entries.values_list("cluster_id", flat=True))
    return sum(
        _create_entry(
            region.pk,
            OrphanKind.MISSING_CLUSTER,
            cluster_id,
            organization_id=organizations[cluster_id],
            state=OrphanState.MISSING.value,
            reason="The cluster has run in this region and should still exist, but none of its resources were found.",
        )
        for cluster_id in organizations.keys() - known
    )


def record_found(region: Region, inventory: Iterable[FoundCluster], *, began_at: datetime | None = None) -> int:
    """Update a region's orphan list from an inventory that began at this time. Return the number of new entries."""
    found = {item.cluster_id: item for item in inventory}
    # The inventory may have begun before a move's remains were deleted.
    remains = Move.objects.filter(Q(has_old_engine=True) | Q(due_at__gt=Now() - NEW_CLUSTER_GRACE), old_region=region)
    belongs_here = Q(deleted_at=None, region=region) | Q(pk__in=remains.values("cluster"))
    expected = set(Cluster.objects.filter(belongs_here, pk__in=found).values_list("pk", flat=True))
    if found.keys() - expected:
        expected |= _list_self_test_ids()
        if began_at:
            ended_since = Orphan.objects.filter(region=region, kind=OrphanKind.CLUSTER, ended_at__gte=began_at)
            expected.update(ended_since.values_list("cluster_id", flat=True))
    stored = _with_known_backups(cluster_id for cluster_id, item in found.items() if set(item.parts) == {IN_STORE})
    found = {cluster_id: item for cluster_id, item in found.items() if cluster_id not in expected | stored}
    entries = {entry.cluster_id: entry for entry in _open_entries(region, OrphanKind.CLUSTER)}
    created = 0
    for cluster_id, item in found.items():
        # An unreadable manifest is reported as empty, and the stored one may be its last copy.
        manifest = item.manifest or (entries[cluster_id].manifest if cluster_id in entries else {})
        content: dict[str, Any] = {
            "manifest": dict(manifest) | {"epoch": str(item.fencing_token)},
            "found": list(item.parts),
            "since": item.since,
        }
        if cluster_id in entries:
            Orphan.objects.filter(pk=entries[cluster_id].pk, ended_at=None).update(**content)
            continue
        created += _create_entry(
            region.pk,
            OrphanKind.CLUSTER,
            cluster_id,
            organization_id=_known_organization_id(item.manifest),
            state=OrphanState.FOUND.value,
            reason=FOUND_REASON,
            **content,
        )
    vanished = Orphan.objects.filter(pk__in=[entry.pk for key, entry in entries.items() if key not in found])
    vanished.filter(state=OrphanState.FOUND).update(state=OrphanState.GONE, ended_at=Now(), due_at=None)
    # Only the removal call may close these entries, because it also fences the cluster off permanently.
    vanished.filter(state=OrphanState.REMOVING).exclude(found=[]).update(found=[], due_at=Now())
    return created


def _list_self_test_ids() -> set[UUID]:
    """Return the cluster ids that self-tests clean up themselves. All regions count, because they may share a store."""
    tests = SelfTest.objects.exclude(cleanup_ended_at__lt=Now() - NEW_CLUSTER_GRACE)
    return {cluster_id for test in tests for cluster_id in (test.pk, test.neighbor_id)}


def _is_unmanaged(manifest: Mapping[str, Any]) -> bool:
    """Return whether a manifest names a release that Flowplane does not manage."""
    return "release" in manifest and not is_managed(str(manifest["release"]))


def has_former_engine(entry: Orphan) -> bool:
    """Return whether an orphan may include a former engine, which must be stopped before the rest is removed."""
    rows = Cluster.objects.filter(~IS_MANAGED | ~Q(former_engine_release=""), pk=entry.cluster_id)
    return _is_unmanaged(entry.manifest) or rows.exists()


def _with_known_backups(cluster_ids: Iterable[UUID]) -> set[UUID]:
    """Return the ids of those clusters whose folder in the store is accounted for. Three queries.

    They are live, or have a backup, an archive, or a removal or cleanup that has not finished.
    """
    ids = list(cluster_ids)
    kept = Backup.objects.filter(cluster__in=ids).exclude(state=BackupState.REMOVED)
    removing = Orphan.objects.filter(kind=OrphanKind.BACKUP, cluster_id__in=ids, ended_at=None)
    in_use = Q(deleted_at=None) | Q(archive_days__gt=0) | Q(cleanup_due_at__isnull=False)
    return {
        *kept.values_list("cluster_id", flat=True),
        *removing.values_list("cluster_id", flat=True),
        *Cluster.objects.filter(in_use, pk__in=ids).values_list("pk", flat=True),
    }


def has_unknown_backups(entry: Orphan) -> bool:
    """Return whether deleting this orphan also deletes its folder in the store: backups and archive that no row names.

    Only an operator may decide that. What a forced deletion leaves in the store gets an entry of its own.
    """
    is_found = entry.kind == OrphanKind.CLUSTER and entry.reason == FOUND_REASON
    return is_found and IN_STORE in entry.found and not _with_known_backups([entry.cluster_id])


def region_of_adoptable(entry: Orphan) -> str | None:
    """Return another region in which this orphan has more than backups and may still be adopted, or None.

    All regions share the store, so each lists an unknown cluster's backups.
    """
    others = Orphan.objects.filter(kind=OrphanKind.CLUSTER, cluster_id=entry.cluster_id, state=OrphanState.FOUND)
    return next((other.region_id for other in others if set(other.found) - {IN_STORE}), None)


def _open_entries(region: Region, kind: OrphanKind) -> list[Orphan]:
    return list(Orphan.objects.filter(region=region, kind=kind, ended_at=None))


def _known_organization_id(manifest: Mapping[str, Any]) -> UUID | None:
    try:
        organization_id = UUID(str(manifest.get("organization", "")))
    except ValueError:
        return None
    return organization_id if Organization.objects.filter(pk=organization_id).exists() else None


def query_due() -> QuerySet[Orphan]:
    """Return the orphans whose removal is due, the most overdue first."""
    return Orphan.objects.filter(state=OrphanState.REMOVING, due_at__lte=Now()).order_by("due_at")


def claim_due(limit: int, *, ttl: timedelta, excluded_regions: Collection[str] = ()) -> list[Orphan]:
    """Claim due removals for `ttl`, skipping the given regions. Safe to call from several clock processes."""
    due = query_due().exclude(region__in=excluded_regions).select_related("region")
    return claim(due, "due_at", ttl, limit=limit)


@transaction.atomic
def record_removed(entry: Orphan) -> None:
    """Close an entry after the region has confirmed its removal."""
    request_cleanup(entry.cluster_id)
    if entry.kind == OrphanKind.BACKUP:
        removed = Backup.objects.filter(cluster=entry.cluster_id, number=int(entry.reference))
        removed.filter(state=BackupState.REMOVING).update(state=BackupState.REMOVED)
    Orphan.objects.filter(pk=entry.pk).update(
        state=OrphanState.GONE, ended_at=Now(), due_at=None, error_message="", attempts=F("attempts") + 1
    )


def record_removal_failure(entry: Orphan, message: str) -> None:
    """Record a failed removal attempt, and schedule a retry with backoff."""
    wait = _backoff(entry.attempts + 1)
    Orphan.objects.filter(pk=entry.pk).update(due_at=Now() + wait, error_message=message, attempts=F("attempts") + 1)


def record_removal_progress(entry: Orphan) -> None:
    """Record a partial removal, and schedule the next check soon."""
    Orphan.objects.filter(pk=entry.pk).update(due_at=Now() + PROGRESS_POLL_INTERVAL, error_message=IN_PROGRESS)


def _backoff(attempts: int) -> timedelta:
    return timedelta(seconds=min(MAX_BACKOFF_SECONDS, 2 ** min(attempts, 12)))


@transaction.atomic
def remove(*, actor: Actor, orphan_id: UUID) -> Orphan:
    """Schedule an orphan's removal, which stops its engine and permanently deletes its data. For operators.

    Raises:
        NotFound, Conflict: the orphan no longer exists, or is already being removed.
    """
    entry = _lock_found_orphan(orphan_id)
    entry.state, entry.due_at = OrphanState.REMOVING.value, Now()
    entry.save(update_fields=["state", "due_at"])
    audit.record(actor, action="operator.leftover.removal_requested", target=entry)
    return entry


@transaction.atomic
def adopt(*, actor: Actor, orphan_id: UUID) -> Cluster:
    """Recreate an orphaned cluster's row from its manifest, without touching the engine. For operators.

    The manifest dates from the engine's last start and may be outdated. The cluster is therefore paused until a
    reconciliation finds nothing to do, or an operator unpauses it.

    Raises:
        NotFound, Conflict: the orphan no longer exists, its manifest is incomplete, or the cluster was deleted.
    """
    entry = _lock_found_orphan(orphan_id)
    if organization_id := _known_organization_id(entry.manifest):
        lock_organization(organization_id)  # a suspension either sees the new row, or is seen here
    row = _build_cluster(entry)
    if Cluster.objects.filter(pk=row.pk).exists():
        _follow_move(row, _token_version_of(entry.manifest))
    else:
        row.audience = tenancy.open_audience(
            organization_id=row.organization_id, audience_id=row.pk, token_version=_token_version_of(entry.manifest)
        )
        tenancy.set_audience_suspended(row.audience_id, is_suspended=bool(row.suspension_reason))
        # The cleanup also finds the cluster's backups.
        row.cleanup_due_at = Now() if row.archive_days or IN_STORE in entry.found else None
        # A manifest has neither setting, and the team may rely on both.
        row.is_protected = row.stage == Stage.PROD
        if IN_STORE in entry.found:
            row.backup_every_hours = 24
            row.backup_due_at = Now()
        row.save(force_insert=True)
    if row.data_source is not None:
        _save_source(row.data_source)
        reopen_departures_for(Cluster.objects.get(pk=row.pk))
    entry.state, entry.ended_at, entry.due_at = OrphanState.ADOPTED.value, Now(), None
    entry.organization_id = row.organization_id
    entry.save(update_fields=["state", "ended_at", "due_at", "organization_id"])
    audit.record(actor, action="operator.leftover.adopted", target=row)
    return row


def _follow_move(found: Cluster, token_version: int) -> None:
    """Point a known cluster's row to the region that it has moved to since the database's copy was made."""
    names = ("region_id", "placement", "home_domain", "timeline", "data_source_id", "pause_reason")
    Cluster.objects.filter(pk=found.pk).update(
        **{name: getattr(found, name) for name in names},
        **{name: Greatest(F(name) + 1, getattr(found, name)) for name in ("spec_generation", "fencing_token")},
        due_at=Now(),
    )
    Audience.objects.filter(pk=found.pk, token_version__lt=token_version).update(token_version=token_version)


def follow_manifest(row: Cluster, manifest: Mapping[str, Any]) -> None:
    """Take a later token version or timeline from a locked cluster's manifest. Raises `Conflict`."""
    raise_token_version(row.audience_id, _token_version_of(manifest))
    timeline = int(manifest.get("data_epoch", 0))
    # A restore that this database knows is being rolled back.
    if timeline <= row.timeline or row.operations.filter(changes__data_epoch__1=timeline).exists():
        return
    source = _source_backup(manifest, row)
    _save_source(source)
    Cluster.objects.filter(pk=row.pk).update(
        timeline=timeline,
        data_source=source,
        spec_generation=max(row.spec_generation, timeline, int(manifest.get("spec_generation", 0))) + 1,
        due_at=Now(),
    )
    reopen_departures_for(Cluster.objects.get(pk=row.pk))
    audit.record(SYSTEM, action="cluster.restore_found", target=row, changes={"data_epoch": (row.timeline, timeline)})


def preview_adoption(entry: Orphan) -> tuple[Cluster | None, str]:
    """Return the unsaved row that adoption would create, or the reason it would fail. A few queries, no writes."""
    try:
        return _build_cluster(entry), ""
    except Conflict as error:
        return None, error.message


def _lock_found_orphan(orphan_id: UUID) -> Orphan:
    entry = Orphan.objects.select_for_update(of=("self",), no_key=True).filter(pk=orphan_id).first()
    if entry is None:
        raise NotFound("There is no such entry in the orphan list.")
    if entry.state == OrphanState.MISSING:
        raise Conflict("This cluster is missing from its region, so there is nothing to adopt or delete.")
    if entry.kind == OrphanKind.VOLUMES:
        raise Conflict("Flowplane cannot adopt or delete volumes. Delete them in the region, and this entry closes.")
    if entry.state != OrphanState.FOUND:
        raise Conflict("This orphan has already been handled: it is being deleted, was adopted, or no longer exists.")
    return entry


def _build_cluster(entry: Orphan) -> Cluster:
    manifest = entry.manifest
    known = Cluster.objects.filter(pk=entry.cluster_id).first()
    if known and known.deleted_at:
        raise Conflict("The cluster with this id was deleted. Its remaining resources cannot be adopted, only deleted.")
    if known and int(manifest.get("placement", 0)) < max(known.placement, 1):
        raise Conflict(f"This cluster runs in the region “{known.region_id}”. What is left here can only be deleted.")
    if _is_unmanaged(manifest):
        raise Unmanaged.of(manifest["release"])
    if manifest.get("drill"):
        raise Conflict("This is a temporary copy from a restore test. It can only be deleted.")
    organization_id = _known_organization_id(manifest)
    organization = Organization.objects.filter(pk=organization_id).first() if organization_id else None
    if organization is None:
        raise Conflict("The manifest names no known organization. This orphan can only be deleted.")
    if Closure.objects.filter(organization=organization).exclude(state=ClosureState.SCHEDULED).exists():
        raise Conflict("Its organization was closed. This orphan can only be deleted.")
    if not entry.region.admits(organization.pk):
        raise Conflict(
            f"Its organization may not use the region “{entry.region_id}”. On the organization’s page, first reserve "
            "that region for it, or add the region to its confinement."
        )
    try:
        size = Size.objects.get(pk=manifest["plan_type"])
        row = Cluster(
            pk=entry.cluster_id,
            organization=organization,
            name=_free_name(organization, str(manifest["name"])),
            stage=manifest["stage"],
            region_id=entry.region_id,
            required_labels=str(manifest.get("labels", "")).split(),
            size=size,
            expanded_disk_mib=int(manifest.get("disk_mib", 0)),
            # A manifest does not say whether a new cell has got data since, so none may start empty.
            cells_with_data=size.cells,
            channel=Channel.objects.get(pk=manifest["channel"]),
            release=Release.objects.get(pk=manifest["release"]),
            partitions=int(manifest["partitions"]),
            original_partitions=int(manifest.get("message_partitions", 0)) or None,
            timeline=int(manifest["data_epoch"]),
            spec_generation=int(manifest.get("spec_generation", 0)) + 1,
            fencing_token=int(manifest.get("epoch", 0)) + 1,
            # The owner may have raised the days since the manifest was written, and too few would delete points.
            archive_days=policy.MAX_ARCHIVE_DAYS if int(manifest.get("archive_days", 0)) else 0,
            requested_restarts=int(manifest.get("restarts", 0)),
            placement=int(manifest.get("placement", 0)),
            home_domain=str(manifest.get("domain", "")),
            was_healthy=True,
            lifecycle=_adopted_lifecycle(manifest),
            pause_reason=PauseReason.STALE_DATABASE.value,
        )
    except (KeyError, ValueError, Size.DoesNotExist, Channel.DoesNotExist, Release.DoesNotExist) as error:
        raise Conflict(
            f"The cluster cannot be adopted because its manifest is incomplete or invalid ({error!r})."
        ) from error
    row.data_source = _source_backup(manifest, row) if row.timeline else None
    _keep_suspension(row, manifest)
    return row


def _keep_suspension(row: Cluster, manifest: Mapping[str, Any]) -> None:
    """Apply the organization's suspension. One that only the manifest remembers becomes the cluster's own."""
    row.is_organization_suspended = bool(row.organization.suspension_reason or row.organization.closes_at)
    scope = manifest.get("suspended")
    if scope == "cluster" or (scope and not row.is_organization_suspended):
        row.suspension_reason = "It was suspended before Flowplane’s database was restored."
    if row.is_suspended_by_operator:
        row.resumes_when_lifted = row.lifecycle == Lifecycle.RUNNING or "resumes" in manifest
        row.lifecycle = Lifecycle.SUSPENDED.value


def _adopted_lifecycle(manifest: Mapping[str, Any]) -> str:
    """Return the lifecycle to adopt with. A deleted cluster becomes suspended: its deletion must be requested again."""
    is_stopped = manifest.get("lifecycle") in (Lifecycle.SUSPENDED, Lifecycle.DELETED)
    return Lifecycle.SUSPENDED.value if is_stopped else Lifecycle.RUNNING.value


def _source_backup(manifest: Mapping[str, Any], row: Cluster) -> Backup:
    """Return the backup that the cluster's data came from. With any other, the data would not match the desired state.

    If the backup's row was lost too, return an unsaved replacement marked as failed, because it may be incomplete.

    Raises:
        Conflict: the manifest names no backup, or the backup belongs to a cluster that may still be adopted.
    """
    try:
        source_id, number = str(manifest.get("data_source", "")).split("/")
        cluster_id, backup_number = UUID(source_id), int(number)
    except ValueError as error:
        raise Conflict(
            "The manifest does not name the backup that the data was restored from, so the data cannot be "
            "identified. The engine is not affected."
        ) from error
    rows = Backup.objects.for_organization(row.organization_id)
    known = rows.filter(cluster=cluster_id, number=backup_number).first()
    if known is not None:
        return known
    clusters = Cluster.objects.for_organization(row.organization_id)
    cluster = row if cluster_id == row.pk else clusters.filter(pk=cluster_id).first()
    if cluster is None:
        cluster = _build_placeholder(cluster_id, row)
    # Whatever a placeholder has left in the store must stay in the orphan list.
    is_placeholder = cluster.deleted_at is not None and not cluster.was_healthy
    backup = Backup(
        organization_id=row.organization_id,
        cluster=cluster,
        number=backup_number,
        reason=BackupReason.MANUAL.value,
        state=(BackupState.REMOVED if is_placeholder else BackupState.FAILED).value,
        release=row.release,
        **backup_numbers(row.size, row.partitions),
        finished_at=Now(),
        error_message=LOST_RECORD,
    )
    if backup_number in PINNED_NUMBERS:
        # Only its manifest has its time. Until the cleanup has read that, every erasure and departure counts as later.
        backup.reason = BackupReason.POINT_IN_TIME.value
        backup.as_of = row.organization.created_at
    elif select_taken_numbers([backup_number], database_now()):
        backup.created_at = datetime.fromtimestamp(backup_number, UTC)
    return backup


def _build_placeholder(cluster_id: UUID, reader: Cluster) -> Cluster:
    """Return an unsaved, deleted row for a cluster that is gone, and whose backup `reader` was restored from.

    Raises:
        Conflict: the cluster may still exist. This row would prevent its adoption.
    """
    origin = f"The data was restored from a backup of the unknown cluster {cluster_id}."
    if Cluster.objects.filter(pk=cluster_id).exists():
        raise Conflict(f"{origin} That id belongs to another organization. The engine is not affected.")
    entries = Orphan.objects.filter(kind=OrphanKind.CLUSTER, cluster_id=cluster_id, state=OrphanState.FOUND)
    if any(set(entry.found) - {IN_STORE} for entry in entries):
        raise Conflict(f"{origin} Adopt that cluster first, or delete its orphan. The engine is not affected.")
    report = Installation.objects.values_list("report", flat=True).first() or {}
    unread = [slug for slug, obstacles in report.get("unknown_data", {}).items() if obstacles is None]
    is_uncertain = Q(pk__in=unread) | Q(maintenance_since__isnull=False) | Q(unreachable_since__isnull=False)
    if region := Region.objects.filter(is_uncertain, lost_since=None).first():
        raise Conflict(
            f"{origin} It may be in the region “{region.pk}”. Wait until that region responds and is out of "
            "maintenance, or declare it lost. The engine is not affected."
        )
    copied = ("organization_id", "stage", "region_id", "size_id", "channel_id", "release_id", "partitions")
    return Cluster(
        pk=cluster_id,
        name="Unknown cluster",
        lifecycle=Lifecycle.DELETED.value,
        deleted_at=Now(),
        due_at=None,
        **{name: getattr(reader, name) for name in copied},
    )


def _save_source(backup: Backup) -> None:
    """Store what `_source_backup` has built."""
    if not backup._state.adding:
        return
    cluster = backup.cluster
    if not Cluster.objects.filter(pk=cluster.pk).exists():
        cluster.audience = tenancy.open_audience(organization_id=cluster.organization_id, audience_id=cluster.pk)
        tenancy.close_audience(cluster.pk)
        cluster.save(force_insert=True)
    backup.save(force_insert=True)


def _free_name(organization: Organization, name: str) -> str:
    taken = Cluster.objects.for_organization(organization.pk).named().filter(name=name).exists()
    return f"{name[:40]} (adopted)" if taken else name


def _token_version_of(manifest: Mapping[str, Any]) -> int:
    return int(str(manifest.get("audience", "/1")).rpartition("/")[2] or 1)
