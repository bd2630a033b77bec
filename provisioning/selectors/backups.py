"""Read backups for display."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery

from common.errors import NotFound
from provisioning import policy
from provisioning.domain.enums import (
    OPEN_STATES,
    BackupDamage,
    BackupReason,
    BackupState,
    OperationKind,
    OperationState,
)
from provisioning.domain.operator_notes import without_notes
from provisioning.domain.releases import is_managed
from provisioning.domain.situation import BackupSituation
from provisioning.models import IS_MANAGED, Backup, Cluster, Operation
from tenants.actor import Actor
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission

_DAMAGE_CAUSES: dict[str, str] = {
    BackupDamage.INCOMPLETE: "the backup store lacks a part of it",
    BackupDamage.UNREADABLE: "an engine could not read it",
}


@dataclass(frozen=True, slots=True)
class BackupDetail:
    """A backup's row, with the values that are derived on read. `drill_id` is its restore test in progress."""

    row: Backup
    drill_id: UUID | None
    is_cancelled: bool = False

    @property
    def error_message(self) -> str:
        """Why it is damaged, or why it or its last restore test failed, as the team reads it."""
        message = without_notes(self.row.error_message)
        if not self.is_damaged:
            return message
        cause = _DAMAGE_CAUSES.get(self.row.damage, "a check has failed")
        return f"{message} This backup is damaged: {cause}. Use another one, and take a new backup.".lstrip()

    @property
    def is_damaged(self) -> bool:
        """Whether it was completed, but cannot be restored."""
        return bool(self.row.damage) and self.row.state == BackupState.COMPLETED

    @property
    def is_of_former_engine(self) -> bool:
        """Whether a former engine wrote it, so that it can only be kept or deleted."""
        return not is_managed(self.row.release_id)

    @property
    def is_testable(self) -> bool:
        """Whether a restore test applies to it at all."""
        situation = BackupSituation(self.row.release_id, BackupState(self.row.state))
        return policy.is_backup_use_relevant(policy.BackupUse.TEST, situation)

    @property
    def is_changing(self) -> bool:
        """Whether it is being created, tested or deleted."""
        return self.drill_id is not None or self.row.state in (BackupState.PENDING, BackupState.REMOVING)

    @property
    def is_cluster_gone(self) -> bool:
        """Whether it has outlived its cluster."""
        return self.row.cluster.deleted_at is not None


def backups_of(actor: Actor, page: Page, cluster_id: UUID | None = None) -> Slice[BackupDetail]:
    """Return the organization's backups, or one cluster's, newest first and without deleted ones. One query."""
    actor.require(Permission.CLUSTERS_READ)
    rows = annotated_backups(actor).exclude(state=BackupState.REMOVED)
    if cluster_id is not None:
        rows = rows.filter(cluster_id=cluster_id)
    found = slice_newest_first(rows, page)
    return Slice([_backup_detail(row) for row in found.items], found.next_cursor)


def backup(actor: Actor, backup_id: UUID) -> BackupDetail:
    """Return one backup, even if it or its cluster is deleted. One query.

    Raises:
        NotFound: no such backup in the actor's organization.
    """
    actor.require(Permission.CLUSTERS_READ)
    row = annotated_backups(actor).filter(pk=backup_id).first()
    if row is None:
        raise NotFound("There is no such backup in this organization.")
    return _backup_detail(row)


def annotated_backups(actor: Actor) -> QuerySet[Backup]:
    """Return the organization's backups with `drill_id` and `is_cancelled`."""
    copies = Operation.objects.filter(organization=OuterRef("organization"), cluster__drill_of=OuterRef("pk"))
    drills = copies.filter(kind=OperationKind.CREATE, state__in=OPEN_STATES)
    rows = Backup.objects.for_actor(actor).select_related("cluster__region")
    return rows.annotate(drill_id=Subquery(drills.values("pk")[:1]), is_cancelled=is_cancelled())


def is_cancelled() -> Q:
    """Select backups that were cancelled with their operation. They are stored as failed, with its message."""
    cancelled = Operation.objects.filter(
        cluster=OuterRef("cluster"), state=OperationState.CANCELLED, error_message=OuterRef("error_message")
    )
    return Q(Exists(cancelled), state=BackupState.FAILED)


def _backup_detail(row: Backup) -> BackupDetail:
    annotated: Any = row  # the annotations are invisible to the type checker
    return BackupDetail(row, annotated.drill_id, annotated.is_cancelled)


def surplus_backups(row: Cluster, *, kept: int) -> set[UUID]:
    """Return the scheduled backups beyond the newest `kept`.

    The backup that most recently passed a restore test is always kept, because it is known to work. A former engine's
    backups are neither counted nor removed. A damaged backup does not count, so it never replaces a whole one.
    """
    completed = Backup.objects.filter(IS_MANAGED, cluster=row, state=BackupState.COMPLETED).order_by("-number")
    verified = (
        completed.undamaged()
        .filter(verified_at__isnull=False)
        .order_by("-verified_at")
        .values_list("pk", flat=True)[:1]
    )
    surplus = set()
    newer_count = 0
    for backup_id, damage in completed.filter(reason=BackupReason.SCHEDULED).values_list("pk", "damage"):
        if newer_count >= kept:
            surplus.add(backup_id)
        elif not damage:
            newer_count += 1
    return surplus - set(verified)
