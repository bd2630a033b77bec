"""Record the result of a reconciliation: the cluster's observed state and its operation's progress."""

from __future__ import annotations

from django.db import transaction

from provisioning import selectors as read
from provisioning.conditions import (
    from_json,
)
from provisioning.domain.enums import (
    ConditionType,
    OperationState,
    StepKind,
    is_true,
)
from provisioning.domain.spec import RestoreFault, TaskState
from provisioning.models import Cluster, Operation
from provisioning.policy.kinds import declaration_of
from provisioning.services import backups, drills, requested_disks
from provisioning.services.observed_state import write_observed
from provisioning.services.older_data import reopen_departures_for
from provisioning.services.operation_progress import reopen_late, write_progress
from provisioning.services.outcomes import ReconcileResult
from provisioning.services.stores import backup_damage, locked_backups, restored_history
from tenants import services as tenancy


def record_reconciliation(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """Save a reconciliation's result and release its lease. One statement when no operation is open.

    Raises:
        Fenced: another reconciliation has taken the lease, and nothing was written.
    """
    result = locked_backups.check_keys(inputs, result)
    result = restored_history.check_history(inputs, result)
    _mark_damaged_backups(inputs, result)
    # The data can arrive although its operation is cancelled. No settlement can finish while a cluster awaits it.
    if inputs.row.is_loading_backup:
        reopen_departures_for(inputs.row)
    has_caught_up = _has_caught_up(inputs, result)
    if inputs.open_operation_id is None and not (result.finishes_deletion or result.side_results or has_caught_up):
        write_observed(inputs, result)
        requested_disks.adopt_late_disks(inputs, result)
        return
    with transaction.atomic():
        write_observed(inputs, result)
        requested_disks.adopt_late_disks(inputs, result)
        for side_operation, side_result in result.side_results.items():
            _write_side_operation(side_operation, inputs, side_result)
        if inputs.desired_by_change.backup is not None:
            _write_backup(inputs, result)
        if has_caught_up:
            reopen_late(inputs.row, is_on_all_nodes=result.action is None)
        operation = None
        if inputs.open_operation_id is not None:
            operation = write_progress(inputs.open_operation_id, inputs, result)
        if result.finishes_deletion:
            _finish_deletion(inputs, operation)
        if operation is not None and operation.state == OperationState.SUCCEEDED:
            _handle_success(inputs, operation)


def _write_side_operation(operation: Operation, inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    declared = declaration_of(operation.kind)
    if declared.only_backs_up:
        _write_backup(inputs, result)
    written = write_progress(operation.pk, inputs, result)
    if written and written.state == OperationState.SUCCEEDED and declared.on_success:
        declared.on_success(inputs, written)


def _has_caught_up(inputs: read.ReconcileInput, result: ReconcileResult) -> bool:
    """Return whether a cluster without an open change was out of date, and has nothing left to do."""
    if inputs.open_operation_id is not None or not result.is_complete:
        return False
    previous = from_json(inputs.row.conditions)
    return bool(previous) and not is_true(previous, ConditionType.UP_TO_DATE)


def _mark_damaged_backups(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """This needs no lease, because a backup is damaged whichever worker has learned of it."""
    if result.observed is not None:
        backup_damage.record_reported(inputs.row, result.observed.damaged_backups)
    is_unusable = result.restore_fault is RestoreFault.BACKUP_UNUSABLE
    if is_unusable and inputs.declared.reads_backup and inputs.row.data_source_id is not None:
        backup_damage.record_unusable(inputs.row.data_source_id)


def _write_backup(inputs: read.ReconcileInput, result: ReconcileResult) -> None:
    """Update the pending backup's row from the state that the engine reports."""
    if result.observed is not None and result.observed.backup is TaskState.DONE:
        backups.complete_pending(inputs.row, [node.release for node in result.observed.nodes if node.responds])
    elif result.has_failed:
        backups.fail_pending(inputs.row, result.late_message or result.error_message)


def _finish_deletion(inputs: read.ReconcileInput, operation: Operation | None) -> None:
    tenancy.close_audience(inputs.row.audience_id)
    has_window = operation is None or operation.steps.filter(kind=StepKind.UNDO_WINDOW).exists()
    if not has_window and inputs.row.drill_of_id is None:
        backups.purge_backups(inputs.row)


def _handle_success(inputs: read.ReconcileInput, operation: Operation) -> None:
    """Finish the rollout or restore test of an operation that succeeded."""
    row = inputs.row
    if row.is_rolling_out or row.previous_release_id is not None:
        Cluster.objects.filter(pk=row.pk).update(previous_release=None, is_rolling_out=False, rollout_deadline=None)
    declared = declaration_of(operation.kind)
    if declared.reads_backup and row.data_source_id is not None:
        backup_damage.record_restored(row.data_source_id)
    if declared.on_success:
        declared.on_success(inputs, operation)
    # During maintenance the recovery time is unknown. The test is cancelled when the maintenance ends.
    is_measured = row.drill_of_id is not None and row.region.maintenance_since is None
    if declared.creates_cluster and is_measured:
        drills.record_success(row, inputs.now)
