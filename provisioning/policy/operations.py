"""Whether an operation can be cancelled, retried or forced."""

from __future__ import annotations

from enum import StrEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import OperationKind, OperationState, StepKind
from provisioning.domain.situation import Deletion, OperationSituation, Situation
from provisioning.errors import InMaintenance, NotCancellable, NotForceable, NotRetryable, Unmanaged
from provisioning.policy.changes import Change, change_refusal
from tenants.roles import Permission


class Control(StrEnum):
    """What a user can do to an operation."""

    RETRY = auto()
    CANCEL = auto()
    FORCE = auto()


# Operations that are rolled back unless the cluster becomes healthy.
ROLLOUT_KINDS = frozenset({OperationKind.UPGRADE, OperationKind.DOWNGRADE, OperationKind.RESTORE_BACKUP})

# The operations that can be cancelled, each with the change that does it. A backup or a move only has to stop.
_OPPOSITES: dict[OperationKind, Change | None] = {
    OperationKind.CREATE: Change.DELETE,
    OperationKind.SUSPEND: Change.RESUME,
    OperationKind.RESUME: Change.SUSPEND,
    OperationKind.DELETE: Change.UNDO_DELETION,
    OperationKind.RESIZE: Change.ROLL_BACK,
    OperationKind.UPGRADE: Change.ROLL_BACK,
    OperationKind.DOWNGRADE: Change.ROLL_BACK,
    OperationKind.RESTORE_BACKUP: Change.ROLL_BACK,
    OperationKind.BACK_UP: None,
    OperationKind.MOVE: None,
}

# The steps after whose start an operation can no longer be undone.
_POINTS_OF_NO_RETURN: dict[OperationKind, frozenset[StepKind]] = {
    OperationKind.DELETE: frozenset({StepKind.REMOVE, StepKind.FINISH_DELETION}),
    OperationKind.UPGRADE: frozenset({StepKind.DISCARD_PREVIOUS}),
    OperationKind.RESTORE_BACKUP: frozenset({StepKind.DISCARD_PREVIOUS}),
}

_DESTRUCTIVE_KINDS = frozenset(
    {
        OperationKind.DELETE,
        OperationKind.UNDO_DELETION,
        OperationKind.RESTORE_BACKUP,
        OperationKind.RECOVER,
        OperationKind.CONTINUE,
        OperationKind.START_NEW_ENGINE,
        OperationKind.STOP_FORMER,
        OperationKind.DELETE_FORMER,
    }
)


def permission_for_control(control: Control, operation: OperationSituation, situation: Situation) -> Permission:
    """Return the permission that a control requires: the same as starting the operation, or as deleting the cluster."""
    deletes_cluster = control is Control.CANCEL and operation.kind is OperationKind.CREATE
    is_destructive = (operation.kind in _DESTRUCTIVE_KINDS or deletes_cluster) and not situation.is_temporary
    return Permission.CLUSTERS_DELETE if is_destructive or control is Control.FORCE else Permission.CLUSTERS_WRITE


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
        return operation.kind in _OPPOSITES and _is_unfinished(operation)
    # An operation that waits for the end of maintenance continues by itself.
    needs_help = operation.is_failing and not (operation.is_open and operation.error_code == InMaintenance.code)
    return needs_help and (control is Control.RETRY or operation.kind is OperationKind.DELETE)


def can_undo(operation: OperationSituation) -> bool:
    """Return whether this kind of operation can be undone, and it has not reached its point of no return."""
    points = _POINTS_OF_NO_RETURN.get(operation.kind, frozenset())
    return operation.kind in _OPPOSITES and not operation.is_final and points.isdisjoint(operation.started_steps)


def _is_unfinished(operation: OperationSituation) -> bool:
    """Return whether it is open, or has failed and left a change behind that cancelling would undo."""
    leaves_change = operation.kind is OperationKind.CREATE or operation.kind in ROLLOUT_KINDS
    return operation.is_open or (operation.state is OperationState.FAILED and leaves_change)


def _cancel_refusal(operation: OperationSituation, situation: Situation) -> ControlPlaneError | None:
    if reason := _why_not_cancellable(operation, situation):
        return NotCancellable(reason)
    opposite = _OPPOSITES[operation.kind]
    # Flowplane itself deletes a restore test's copy.
    return None if opposite is None or situation.is_temporary else change_refusal(opposite, situation)


def _why_not_cancellable(operation: OperationSituation, situation: Situation) -> str:
    if not operation.is_latest or not _is_unfinished(operation):
        return "This operation can no longer be cancelled: it has finished, or a later change replaced it."
    if operation.kind not in _OPPOSITES:
        return "This kind of operation cannot be cancelled."
    if situation.is_temporary and operation.kind is not OperationKind.CREATE:
        return "The restore test has ended, and its temporary copy is being deleted."
    if operation.kind is OperationKind.DELETE and situation.deletion is Deletion.FINAL:
        return "This deletion can no longer be cancelled: there is no undo window left."
    # A rollback has the kind of the operation that it undoes, and no rollout.
    is_final = operation.kind in ROLLOUT_KINDS and (situation.rollout is None or situation.rollout.is_committed)
    if is_final or not can_undo(operation):
        return "This operation can no longer be cancelled: there is no previous state to return to."
    return ""


def _force_refusal(operation: OperationSituation, situation: Situation) -> NotForceable | None:
    if operation.kind is not OperationKind.DELETE or not operation.is_latest or not operation.is_failing:
        return NotForceable("Only a stuck or failed deletion can be forced. Cancel or retry other operations.")
    if situation.pause_reason:
        return NotForceable("This deletion cannot be forced until an operator has reviewed the paused cluster.")
    if operation.error_code == InMaintenance.code:
        return NotForceable("This deletion continues by itself when the region’s maintenance ends.")
    if situation.deletion is Deletion.UNDOABLE:
        return NotForceable("This deletion cannot be forced until its undo window has closed.")
    return None
