"""Deletion reports list what a deletion removes. They are written beforehand and accurate once it has succeeded."""

from __future__ import annotations

from collections.abc import Sequence

from provisioning import selectors as read
from provisioning.enums import BackupState, StepKind
from provisioning.models import Backup, Operation, OperationStep
from provisioning.placement import format_minute


def record_deletion_report(inputs: read.ReconcileInput, resources: Sequence[str]) -> None:
    """Store the cluster's resources and backups on its delete operation, if it has one. Three statements.

    Call this just before removing the cluster. Only the first call writes, because later lists may be incomplete.
    """
    row, operation_id = inputs.row, inputs.open_operation_id
    if operation_id is None:
        return
    steps = OperationStep.objects.filter(operation=operation_id, kind=StepKind.UNDO_WINDOW)
    stored = Backup.objects.filter(cluster=row, state__in=(BackupState.COMPLETED, BackupState.FAILED))
    backups = [f"Backup {backup.number} of {format_minute(backup.created_at)}" for backup in stored.order_by("number")]
    is_kept = row.drill_of_id is not None or steps.exists()
    report = {"removed": [*resources, *([] if is_kept else backups)], "kept": backups if is_kept else []}
    Operation.objects.filter(pk=operation_id, deletion_report__isnull=True).update(deletion_report=report)
