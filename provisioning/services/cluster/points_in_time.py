"""Restore a point in time, in place or as a new cluster. The time is pinned as a backup, which is then restored."""

from __future__ import annotations

import logging
import secrets
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from common.errors import ControlPlaneError
from provisioning import executor, policy
from provisioning import selectors as read
from provisioning.domain.enums import BackupReason, BackupState, OperationKind
from provisioning.domain.layouts import backup_numbers
from provisioning.domain.spec import BackupRef, ClusterRequest
from provisioning.errors import BackupNotUsable, OperationInProgress
from provisioning.models import PINNED_NUMBERS, Backup, Cluster, Operation, Release
from provisioning.services.changes import require_change
from provisioning.services.cluster import clusters
from provisioning.services.cluster.previews import is_previewing
from tenants.actor import Actor

logger = logging.getLogger(__name__)


def restore_to_time(
    *, actor: Actor, cluster_id: UUID, as_of: datetime, expected_generation: int | None = None
) -> Operation:
    """Replace a cluster's data with what it had at a time. Raises like `restore_backup` and `point_in_time`."""
    require_change(actor, cluster_id, expected_generation, OperationKind.RESTORE_BACKUP)

    def restore(backup_id: UUID) -> Operation:
        return clusters.restore_backup(
            actor=actor, cluster_id=cluster_id, backup_id=backup_id, expected_generation=expected_generation
        )

    return _pin_and_use(read.point_in_time(actor, cluster_id, as_of), restore)


def create_cluster_as_of(
    *, actor: Actor, request: ClusterRequest, source_id: UUID, as_of: datetime, archive_days: int | None = None
) -> Operation:
    """Create a cluster with the data that another one had at a time. The source may be in any state, or deleted.

    Raises like `create_cluster` and `point_in_time`.
    """
    actor.require(policy.permission_for_backup(policy.BackupUse.COPY))

    def create(backup_id: UUID) -> Operation:
        from_backup = replace(request, from_backup=backup_id)
        return clusters.create_cluster(actor=actor, request=from_backup, archive_days=archive_days)

    return _pin_and_use(read.point_in_time(actor, source_id, as_of), create)


def _pin_and_use(point: read.PointInTime, use: Callable[[UUID], Operation]) -> Operation:
    """Pin a time as a backup, and call `use` with its id.

    The change is first tried and rolled back, so a refused one writes nothing to the store. The rollback also releases
    its locks. The manifest is written next, so that no worker can see a row without one. If the transaction then fails,
    the manifest remains under a number that no row will get, until the cleanup deletes it.
    """
    number = choose_pinned_number(point.source.row)

    @transaction.atomic
    def apply() -> Operation:
        return use(_create_backup(point, number).pk)

    if is_previewing():
        return apply()
    with transaction.atomic():
        apply()
        transaction.set_rollback(True)
    with read.open_archive(point.source) as archive:
        archive.pin(point.stored, number)
    try:
        return apply()
    except ControlPlaneError:
        _delete_manifest(point.source.row, number)
        raise


def choose_pinned_number(source: Cluster) -> int:
    """Return a random number. The next in a sequence would be given out again after a rollback, and need a lock."""
    while True:
        number = secrets.choice(PINNED_NUMBERS)
        if not Backup.objects.filter(cluster=source, number=number).exists():
            return number


def _create_backup(point: read.PointInTime, number: int) -> Backup:
    """Create the pinned backup's row. The lock orders this with a purge, and with a change of the retention."""
    source = point.source.row
    locked = Cluster.objects.filter(pk=source.pk).select_for_update(no_key=True)
    if locked.values_list("archive_days", flat=True).get() < source.archive_days:
        raise OperationInProgress("The cluster’s log archive has just been shortened or deleted. Repeat the request.")
    release = Release.objects.filter(pk=point.release).first()
    if release is None:
        raise BackupNotUsable(
            f"At that time the cluster ran release {point.release}, which is not in the catalogue. Choose another "
            "time, or ask an operator to add the release.",
            field="as_of",
        )
    return Backup.objects.create(
        organization_id=source.organization_id,
        cluster=source,
        number=number,
        reason=BackupReason.POINT_IN_TIME.value,
        state=BackupState.COMPLETED.value,
        release=release,
        **backup_numbers(source.size, point.partitions),
        finished_at=Now(),
        as_of=point.as_of,
    )


def _delete_manifest(source: Cluster, number: int) -> None:
    try:
        executor.backend_of(source.region.slug, source.region.backend).delete_backup(BackupRef(source.pk, number))
    except ControlPlaneError as error:
        logger.warning("an unused manifest is left to the cleanup: %s", error.code, extra={"cluster_id": source.pk})
