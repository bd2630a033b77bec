"""Deletion reports say what a deletion removes, what store and region still keep, and when the last of that was gone.

A report is written before the removal, and is accurate once that has succeeded. Each cleanup of the store updates it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from provisioning import selectors as read
from provisioning.backends.engine.stores.expiry import RETENTION_MARGIN
from provisioning.backends.engine.stores.store import LOCKED
from provisioning.domain.enums import BackupState, OperationKind, OperationState, StepKind
from provisioning.domain.placement import format_minute
from provisioning.models import Backup, Cluster, Operation, OperationStep
from tenants.db_time import database_now
from tenants.models import Closure, ClosureState

ARCHIVE = "Log archive"
# An entry of `kept` is a name, which may be followed by this and a remark.
SEPARATOR = ", "
BEING_DELETED = f"{SEPARATOR}being deleted"
VOLUME = "PersistentVolume "
_RETAINED = f"{SEPARATOR}with its data: the region retains it, and only an operator can delete it"
_MAYBE_RETAINED = f"{SEPARATOR}if the region retains volumes: Flowplane is not allowed to check that"

EMPTY_REPORT: Mapping[str, Any] = {
    "removed": [],
    "kept": [],
    "archive_kept_until": None,
    "store_emptied_at": None,
    "store_error": "",
}


def record_deletion_report(inputs: read.ReconcileInput, resources: Sequence[str]) -> None:
    """Store the cluster's resources and backups on its delete operation, if it has one. Three statements.

    Call this just before removing the cluster. Only the first call writes, because later lists may be incomplete.
    """
    row, operation_id = inputs.row, inputs.open_operation_id
    if operation_id is None:
        return
    steps = OperationStep.objects.filter(operation=operation_id, kind=StepKind.UNDO_WINDOW)
    is_kept = row.drill_of_id is not None or steps.exists()
    # The cleanup corrects this from the last restore point, which is usually earlier.
    until = archive_expires_at(row, inputs.now) if is_kept and row.archive_days else None
    kept = [*_describe_backups(row, is_purged=not is_kept), *([_describe_archive(until)] if row.archive_days else [])]
    report = {**EMPTY_REPORT, "removed": list(resources), "kept": kept, "archive_kept_until": _iso(until)}
    Operation.objects.filter(pk=operation_id, deletion_report__isnull=True).update(deletion_report=report)


@transaction.atomic
def update_deletion_report(
    row: Cluster,
    *,
    has_archive: bool | None = None,
    archive_kept_until: datetime | None = None,
    is_store_empty: bool = False,
    error_message: str = "",
) -> None:
    """Update a deleted cluster's report with what a cleanup has seen. What is no longer kept moves to `removed`.

    With `has_archive=None`, the store could not be read, and the report's statement about it stays.
    """
    operation = _deletion_of(row).select_for_update(no_key=True).first()
    if operation is None:
        return
    # A forced deletion may have no report, and one from an earlier release lacks keys.
    before = {**EMPTY_REPORT, **(operation.deletion_report or {})}
    report = before | {"store_error": _for_team(error_message)}
    if has_archive is None:
        if before["store_emptied_at"]:
            return
        archive = [entry for entry in before["kept"] if _name_of(entry) == ARCHIVE]
    else:
        archive = [_describe_archive(archive_kept_until)] if has_archive else []
        report["archive_kept_until"] = _iso(archive_kept_until)
        report["store_emptied_at"] = (before["store_emptied_at"] or _iso(database_now())) if is_store_empty else None
    volumes = [entry for entry in before["kept"] if entry.startswith(VOLUME)]
    report["kept"] = volumes if is_store_empty else [*_describe_backups(row), *archive, *volumes]
    names = dict.fromkeys([*before["removed"], *map(_name_of, before["kept"])])
    still_kept = set(map(_name_of, report["kept"]))
    report["removed"] = [name for name in names if name not in still_kept]
    if report != operation.deletion_report:
        Operation.objects.filter(pk=operation.pk).update(deletion_report=report)


@transaction.atomic
def update_volumes(
    cluster_id: UUID, *, kept: Collection[str], unknown: Collection[str] = (), gone: Collection[str] = ()
) -> None:
    """Move volumes between the two lists of a cluster's report, if it has one."""
    reported = Operation.objects.filter(cluster=cluster_id, kind=OperationKind.DELETE, deletion_report__isnull=False)
    operation = reported.order_by("-created_at").select_for_update(no_key=True).first()
    if operation is None:
        return
    report = dict(operation.deletion_report or EMPTY_REPORT)
    for name in sorted({*kept, *unknown, *gone}):
        title = VOLUME + name
        # The entry of a deleted claim names its volume too.
        removed = [entry.removesuffix(f"{SEPARATOR}volume {name}") for entry in report["removed"] if entry != title]
        still_kept = [entry for entry in report["kept"] if _name_of(entry) != title]
        if name in gone:
            removed.append(title)
        else:
            still_kept.append(title + (_RETAINED if name in kept else _MAYBE_RETAINED))
        report |= {"removed": removed, "kept": still_kept}
    Operation.objects.filter(pk=operation.pk).update(deletion_report=report)


def may_keep_volumes(organization_id: UUID) -> bool:
    """Return whether any of an organization's reports lists a volume as kept."""
    return Operation.objects.for_organization(organization_id).filter(deletion_report__kept__icontains=VOLUME).exists()


def is_purged(row: Cluster) -> bool:
    """Return whether a deleted cluster loses its backups: it had no undo window, or its organization is closed."""
    if Closure.objects.filter(organization=row.organization_id, state=ClosureState.DELETING).exists():
        return True
    operation = _deletion_of(row).first()
    if operation is None or row.drill_of_id is not None:
        return False
    return not operation.steps.filter(kind=StepKind.UNDO_WINDOW).exists()


def archive_expires_at(row: Cluster, last_point_at: datetime) -> datetime:
    """Return when the last restore point of a deleted cluster expires. The next cleanup then deletes the archive."""
    return last_point_at + timedelta(days=row.archive_days) + RETENTION_MARGIN


def _for_team(store_error: str) -> str:
    """A lock concerns the team, whose data it keeps. Operators read other causes on the cluster's or orphan's page."""
    if not store_error or store_error.startswith(LOCKED.partition("{}")[0]):
        return store_error
    return "The backup store has not deleted everything yet. Flowplane keeps trying."


def _deletion_of(row: Cluster) -> QuerySet[Operation]:
    rows = Operation.objects.filter(cluster=row, kind=OperationKind.DELETE, state=OperationState.SUCCEEDED)
    return rows.order_by("-created_at")


def _describe_backups(row: Cluster, *, is_purged: bool = False) -> list[str]:
    states = (BackupState.COMPLETED, BackupState.FAILED, BackupState.REMOVING)
    return [
        f"Backup {backup.number} of {format_minute(backup.taken_at)}"
        + (BEING_DELETED if is_purged or backup.state == BackupState.REMOVING else "")
        for backup in Backup.objects.filter(cluster=row, state__in=states).order_by("number")
    ]


def _describe_archive(until: datetime | None) -> str:
    return ARCHIVE + (f"{SEPARATOR}until {format_minute(until)}" if until else BEING_DELETED)


def _name_of(entry: str) -> str:
    return entry.partition(SEPARATOR)[0]


def _iso(at: datetime | None) -> str | None:
    return f"{at.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}" if at else None
