"""Whether an operation can be cancelled, retried or forced."""

from __future__ import annotations

from enum import StrEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import OperationKind, OperationState
from provisioning.domain.situation import Deletion, OperationSituation, Situation
from provisioning.errors import InMaintenance, NotCancellable, NotForceable, NotRetryable, Unmanaged
from provisioning.policy.changes import OtherChange, change_refusal
from provisioning.policy.declaration import Undo
from provisioning.policy.kinds import declaration_of
from tenants.roles import Permission


class Control(StrEnum):
    """What a user can do to an operation."""

    RETRY = auto()
    CANCEL = auto()
    FORCE = auto()


def permission_for_control(control: Control, operation: OperationSituation, situation: Situation) -> Permission:
    """Return the permission that a control requires: the same as starting the operation, or as deleting the cluster."""
    if control is Control.FORCE:
        return Permission.CLUSTERS_DELETE
    if situation.is_temporary:
        return Permission.CLUSTERS_WRITE
    declared = declaration_of(operation.kind)
    if control is Control.CANCEL and isinstance(declared.undo, OperationKind):
        return declaration_of(declared.undo).permission
    return declared.permission


def control_refusal(control: Control, operation: OperationSituation, situation: Situation) -> ControlPlaneError | None:
    """Return why the operation cannot be retried, cancelled or forced now, or None."""
    if situation.is_observe_only:
        return Unmanaged.of(situation.release)
    if control is Control.CANCEL:
        return _cancel_refusal(operation, situation)
    if control is Control.FORCE:
        return _force_refusal(operation, situation)
    if operation.is_latest and operation.is_failing:
        return None
    return NotRetryable("There is nothing to retry: this operation did not fail, or a later change replaced it.")


def is_control_relevant(control: Control, operation: OperationSituation, situation: Situation) -> bool:
    """Return whether a control makes sense for this operation, even if it is refused for now."""
    if situation.is_observe_only or not operation.is_latest:
        return False
    if control is Control.CANCEL:
        return declaration_of(operation.kind).undo is not None and _is_unfinished(operation)
    # An operation that waits for the end of maintenance continues by itself.
    needs_help = operation.is_failing and not (operation.is_open and operation.error_code == InMaintenance.code)
    return needs_help and (control is Control.RETRY or declaration_of(operation.kind).deletes_cluster)


def can_undo(operation: OperationSituation) -> bool:
    """Return whether this kind of operation can be undone, and it has not reached its point of no return."""
    declared = declaration_of(operation.kind)
    is_final = operation.is_final or not operation.started_steps.isdisjoint(declared.point_of_no_return)
    return declared.undo is not None and not is_final


def _is_unfinished(operation: OperationSituation) -> bool:
    """Return whether it is open, or has failed and left a change behind that cancelling would undo."""
    declared = declaration_of(operation.kind)
    leaves_change = declared.creates_cluster or declared.is_rollout
    return operation.is_open or (operation.state is OperationState.FAILED and leaves_change)


def _cancel_refusal(operation: OperationSituation, situation: Situation) -> ControlPlaneError | None:
    if reason := _why_not_cancellable(operation, situation):
        return NotCancellable(reason)
    undo = declaration_of(operation.kind).undo
    # Flowplane itself deletes a restore test's copy.
    if undo is None or undo is Undo.ABANDON or situation.is_temporary:
        return None
    return change_refusal(undo if isinstance(undo, OperationKind) else OtherChange.ROLL_BACK, situation)


def _why_not_cancellable(operation: OperationSituation, situation: Situation) -> str:
    if not operation.is_latest or not _is_unfinished(operation):
        return "This operation can no longer be cancelled: it has finished, or a later change replaced it."
    declared = declaration_of(operation.kind)
    if declared.undo is None:
        return "This kind of operation cannot be cancelled."
    if situation.is_temporary and not declared.creates_cluster:
        return "The restore test has ended, and its temporary copy is being deleted."
    if declared.deletes_cluster and situation.deletion is Deletion.FINAL:
        return "This deletion can no longer be cancelled: there is no undo window left."
    # A rollback has the kind of the operation that it undoes, and no rollout.
    is_final = declared.is_rollout and (situation.rollout is None or situation.rollout.is_committed)
    if is_final or not can_undo(operation):
        return "This operation can no longer be cancelled: there is no previous state to return to."
    return ""


def _force_refusal(operation: OperationSituation, situation: Situation) -> NotForceable | None:
    if not declaration_of(operation.kind).deletes_cluster or not operation.is_latest or not operation.is_failing:
        return NotForceable("Only a stuck or failed deletion can be forced. Cancel or retry other operations.")
    if situation.pause_reason:
        return NotForceable("This deletion cannot be forced until an operator has reviewed the paused cluster.")
    if operation.error_code == InMaintenance.code:
        return NotForceable("This deletion continues by itself when the region’s maintenance ends.")
    if situation.deletion is Deletion.UNDOABLE:
        return NotForceable("This deletion cannot be forced until its undo window has closed.")
    return None
