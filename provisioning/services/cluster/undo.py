"""Roll back changes, describe how a change can be undone, and soft-delete clusters."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from django.db.models import F
from django.db.models.functions import Now

from provisioning import forecast
from provisioning import selectors as read
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.layouts import GROWING_NUMBERS
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation, Size
from provisioning.policy.kinds import RELEASE_CHANGES, declaration_of
from provisioning.services.rollouts import rolled_back_fields
from provisioning.services.validating.limits import require_capacity_to_resize
from provisioning.services.validating.resizes import plan_resize
from provisioning.services.validating.validation import Changes, ChangeValidator, ValidatedChange
from tenants import services as tenancy

_CONVERSION_UNDO_TEXT = (
    "Until the nodes have joined, you can cancel the resize, and it goes back by itself if it fails. After that, the "
    "cluster cannot go back to one node or to fewer partitions. Earlier backups can still be restored."
)
_GROWTH_UNDO_TEXT = (
    "You can cancel the resize until the region has reserved room for it. After that, partitions cannot be removed. "
    "Earlier backups can still be restored."
)
_ARCHIVED_RESTORE_UNDO_TEXT = (
    "The current data is kept until the engine is healthy on the restored data. Until then you can cancel the restore, "
    "and the cluster rolls back automatically if it is not healthy in time. After that, you can restore a time just "
    "before this restore, while the log archive keeps that time. Work that was not yet archived is permanently lost."
)
_SHORTER_ARCHIVE_UNDO_TEXT = (
    "You can change the setting back, but {} permanently deleted. Backups are kept, also those of a point in time."
)
_RELEASE_CANCEL_TEXT = (
    "You can cancel the {kind} until the engine is healthy on the new release. If it is not healthy in time, the "
    "cluster rolls back automatically to the previous release."
)
_ROLLING_CANCEL_TEXT = (
    "You can cancel the {kind} until all nodes are healthy on the new release. If one is not healthy in time, the "
    "cluster rolls back automatically, one node at a time, and keeps its data."
)
_UPGRADE_BACKUP_TEXT = " You can create a new cluster on the previous release from the backup taken before the upgrade."

DRILL_UNDO_TEXT = (
    "Cancel the restore test. The temporary copy is always deleted automatically, and nothing else is affected."
)

_ENGINE_CHANGING_STEPS = frozenset({StepKind.STOP_ENGINE, StepKind.START_ENGINE, StepKind.ROLLING_RESTART})


def validate_rollback(operation: Operation, started: Collection[StepKind]) -> ChangeValidator:
    """Return a validator that reverts an operation. The result has no steps if the engine is still untouched."""

    def validate(row: Cluster) -> ValidatedChange:
        if operation.kind == OperationKind.RESIZE:
            return _undo_resize(row, operation, started)
        before = read.last_observed(row)
        fields = rolled_back_fields(operation)
        changes = {name: [pair[1], pair[0]] for name, pair in operation.changes.items()}
        for name, value in fields.items():
            setattr(row, name, value)
        steps: tuple[StepKind, ...] = ()
        if not _ENGINE_CHANGING_STEPS.isdisjoint(started):
            steps = forecast.list_steps(read.desired_of(row, lifecycle=Lifecycle(row.lifecycle)), before)
        fields |= {"start_attempts": 0, "start_after": None}
        return ValidatedChange(OperationKind(operation.kind), fields, changes, steps)

    return validate


def _undo_resize(row: Cluster, operation: Operation, started: Collection[StepKind]) -> ValidatedChange:
    size = Size.objects.get(pk=row.previous_size_id if row.is_converting else operation.changes["plan_type"][0])
    # Another cluster may have taken the room that a smaller size left.
    require_capacity_to_resize(row, size)
    change = plan_resize(row, size)
    has_begun = row.is_converting or not (row.awaits_growth or _ENGINE_CHANGING_STEPS.isdisjoint(started))
    return change if has_begun else replace(change, steps=())


def is_reversible(kind: OperationKind, steps: Sequence[StepKind], changes: Changes, *, can_undo_release: bool) -> bool:
    """Return whether a change can be undone after it has completed. For a release, the catalogue decides."""
    if kind in RELEASE_CHANGES:
        return can_undo_release
    if kind is OperationKind.RESIZE:
        return changes.keys().isdisjoint(GROWING_NUMBERS)
    is_final = not declaration_of(kind).is_reversible or StepKind.STOP_FORMER in steps or _shortens_archive(changes)
    return not is_final and (kind is not OperationKind.DELETE or StepKind.UNDO_WINDOW in steps)


def is_partly_reversible(kind: OperationKind, *, is_archiving: bool) -> bool:
    """Return whether the log archive can undo a completed change, except for the work that it does not have yet."""
    return is_archiving and kind is OperationKind.RESTORE_BACKUP


def _shortens_archive(changes: Changes) -> bool:
    before, after = changes.get("archive_days", (0, 0))
    return bool(after < (before or 0))


def describe_undo(
    kind: OperationKind, steps: Sequence[StepKind], changes: Changes, *, is_archiving: bool, can_undo_release: bool
) -> str:
    """Return the user-facing text that explains how a change can be undone, and until when."""
    if kind in RELEASE_CHANGES:
        return _describe_release_undo(kind, steps, changes["release"][0], can_undo_release=can_undo_release)
    if kind is OperationKind.RESIZE and not changes.keys().isdisjoint(GROWING_NUMBERS):
        return _CONVERSION_UNDO_TEXT if "replication_factor" in changes else _GROWTH_UNDO_TEXT
    if _shortens_archive(changes):
        return _SHORTER_ARCHIVE_UNDO_TEXT.format(
            "the times before the new retention are" if is_archiving else "the log archive is"
        )
    if is_partly_reversible(kind, is_archiving=is_archiving):
        return _ARCHIVED_RESTORE_UNDO_TEXT
    if is_archiving and kind is OperationKind.DELETE and StepKind.UNDO_WINDOW not in steps:
        return "The cluster’s data, its log archive and all its backups are deleted immediately."
    return _describe_undo_by_kind(kind, steps)


def _describe_release_undo(
    kind: OperationKind, steps: Sequence[StepKind], previous: str, *, can_undo_release: bool
) -> str:
    text = (_ROLLING_CANCEL_TEXT if StepKind.ROLLING_RESTART in steps else _RELEASE_CANCEL_TEXT).format(kind=kind)
    if can_undo_release:
        opposite = OperationKind.DOWNGRADE if kind is OperationKind.UPGRADE else OperationKind.UPGRADE
        return f"{text} After that, you can {opposite} the cluster to {previous} with all its data."
    has_backup = kind is OperationKind.UPGRADE and StepKind.TAKE_BACKUP in steps
    return f"{text} A completed {kind} cannot be undone.{_UPGRADE_BACKUP_TEXT if has_backup else ''}"


def _describe_undo_by_kind(kind: OperationKind, steps: Sequence[StepKind]) -> str:
    match kind:
        case OperationKind.DELETE if StepKind.UNDO_WINDOW in steps and StepKind.STOP_FORMER in steps:
            return "Flowplane cannot start the former engine again. To keep its data, undo the deletion in time."
        case OperationKind.DELETE if StepKind.UNDO_WINDOW not in steps:
            return "The cluster’s data and all its backups are deleted immediately."
        case _:
            return declaration_of(kind).how_to_undo


def soft_delete_cluster(row: Cluster) -> None:
    """Mark a cluster's row as deleted, and fence off any reconciliation in progress."""
    tenancy.close_audience(row.audience_id)
    Cluster.objects.filter(pk=row.pk).update(
        deleted_at=Now(),
        cleanup_due_at=Now(),
        due_at=None,
        lease_expires_at=None,
        fencing_token=F("fencing_token") + 1,
        endpoint_grpc="",
        endpoint_rest="",
        pause_reason="",
    )
