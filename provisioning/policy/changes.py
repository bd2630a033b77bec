"""Which changes a cluster accepts in its situation."""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import FormerState, OperationKind, label_of
from provisioning.domain.releases import version_order
from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import (
    AlreadyDeleting,
    DeletionProtected,
    FormerEngineRunning,
    NoFormerEngine,
    NotAvailable,
    NotCancellable,
    OperationInProgress,
    TemporaryCluster,
    Unmanaged,
)
from provisioning.policy.archives import archiving_refusal
from tenants.roles import Permission


class Change(StrEnum):
    """What a user can request for an existing cluster.

    `UPDATE` covers name, stage and protection. `SET_ARCHIVE` turns point-in-time recovery on or off.
    """

    UPDATE = auto()
    SCHEDULE = auto()
    GRANT_ACCESS = auto()
    REVOKE_ACCESS = auto()
    SUSPEND = auto()
    RESUME = auto()
    RESIZE = auto()
    UPGRADE = auto()
    DOWNGRADE = auto()
    BACK_UP = auto()
    RESTORE_BACKUP = auto()
    SET_ARCHIVE = auto()
    ROLL_BACK = auto()
    DELETE = auto()
    UNDO_DELETION = auto()
    START_NEW_ENGINE = auto()
    STOP_FORMER = auto()
    DELETE_FORMER = auto()


_FORMER_ENGINE_CHANGES = frozenset({Change.START_NEW_ENGINE, Change.STOP_FORMER, Change.DELETE_FORMER})
_DESTRUCTIVE = _FORMER_ENGINE_CHANGES | {Change.RESTORE_BACKUP, Change.DELETE, Change.UNDO_DELETION}
_WITHOUT_OWN_ENGINE = _FORMER_ENGINE_CHANGES | {Change.UPDATE, Change.GRANT_ACCESS, Change.DELETE, Change.UNDO_DELETION}


def permission_for_change(change: Change) -> Permission:
    """Return the permission that a change requires."""
    if change is Change.GRANT_ACCESS:
        return Permission.CREDENTIALS_WRITE
    return Permission.CLUSTERS_DELETE if change in _DESTRUCTIVE else Permission.CLUSTERS_WRITE


def change_refusal(change: Change, situation: Situation, *, release: str = "") -> ControlPlaneError | None:
    """Return why the cluster refuses this change now, or None.

    A request for the state that the cluster already has is accepted, so that tools can repeat it. For an upgrade or
    downgrade, that depends on the requested `release`.
    """
    if refusal := _excluded(change, situation):
        return refusal
    is_changing_release = situation.rollout is not None and bool(situation.rollout.previous_release)
    if change in (Change.UPGRADE, Change.DOWNGRADE) and release == situation.release and not is_changing_release:
        return None
    return next(filter(None, (rule(situation) for rule in _RULES.get(change, ()))), None)


def is_change_relevant(change: Change, situation: Situation) -> bool:
    """Return whether a change makes sense for this cluster, even if it is refused for now. Only these get a button."""
    if _excluded(change, situation):
        return False
    former = situation.former_engine
    is_idle_with_data = former is not None and former.has_data and former.is_running is False
    return {
        Change.SUSPEND: situation.lifecycle is Lifecycle.RUNNING,
        Change.RESUME: situation.lifecycle is Lifecycle.SUSPENDED,
        Change.UNDO_DELETION: situation.deletion is not Deletion.NONE,
        Change.START_NEW_ENGINE: not situation.is_managed and not situation.is_temporary,
        Change.STOP_FORMER: situation.is_observe_only and (former is None or former.is_running is not False),
        Change.DELETE_FORMER: is_idle_with_data and not _is_former_data_deleted(situation),
    }.get(change, True)


def _excluded(change: Change, situation: Situation) -> ControlPlaneError | None:
    """Refuse what this kind of cluster never accepts: one on a former engine, a temporary one, or a deleted one."""
    if not situation.is_managed and change not in _WITHOUT_OWN_ENGINE:
        return Unmanaged.of(situation.release)
    if situation.is_temporary and change is Change.GRANT_ACCESS:
        return TemporaryCluster(
            "This is a temporary copy for a restore test. It cannot be accessed, and is deleted automatically."
        )
    if situation.is_temporary and situation.is_managed:
        return TemporaryCluster(
            "This is a temporary copy for a restore test and is deleted automatically. To delete it sooner, cancel "
            "the test."
        )
    return _being_deleted(change, situation.deletion)


def _being_deleted(change: Change, deletion: Deletion) -> AlreadyDeleting | None:
    if deletion is Deletion.NONE or change is Change.UNDO_DELETION:
        return None
    if deletion is Deletion.FINAL:
        return AlreadyDeleting("This cluster is being deleted, and that can no longer be undone.")
    if change is Change.GRANT_ACCESS:
        return AlreadyDeleting("This cluster is being deleted. Undo the deletion before you grant access.")
    if deletion is Deletion.UNDOABLE:
        return AlreadyDeleting(
            "This cluster is being deleted. You can undo the deletion while its undo window is open."
        )
    if change is Change.DELETE:
        return None
    return AlreadyDeleting("This cluster’s deletion is paused. Undo the deletion first, or delete the cluster again.")


def _no_rollout(situation: Situation) -> OperationInProgress | None:
    """Refuse a change during a rollout, so that the state to roll back to stays known."""
    rollout = situation.rollout
    if rollout is None:
        return None
    previous = rollout.previous_release
    direction = "upgrade" if version_order(previous) < version_order(situation.release) else "downgrade"
    what = f"The {direction} from {previous} to {situation.release}" if previous else "The restore of a backup"
    if situation.operation is not None:
        return OperationInProgress(f"{what} is in progress. Wait for it to finish, or cancel it while you still can.")
    last_resort = " If it cannot be cancelled, restore a backup." if previous else ""
    return OperationInProgress(f"{what} has failed. Retry or cancel it.{last_resort}")


def _no_rollout_unless_failed(situation: Situation) -> OperationInProgress | None:
    return None if situation.rollout and situation.rollout.has_failed_irreversibly else _no_rollout(situation)


def _healthy(participle: str) -> Callable[[Situation], NotAvailable | None]:
    def rule(situation: Situation) -> NotAvailable | None:
        if situation.lifecycle is not Lifecycle.RUNNING:
            advice = "Resume the cluster first."
        elif situation.is_available:
            return None
        elif situation.region.maintenance_since is not None:
            advice = "Try again when the region’s maintenance ends."
        else:
            advice = "This cluster’s conditions say what it is waiting for."
        return NotAvailable(f"Only a healthy cluster can be {participle}. {advice}")

    return rule


def second_backup_refusal(*, is_backing_up: bool) -> OperationInProgress | None:
    """Return why a cluster cannot start another backup, or None. It takes one at a time."""
    if not is_backing_up:
        return None
    return OperationInProgress("A backup of this cluster is in progress. Wait for it to finish, or cancel it first.")


def _idle(situation: Situation) -> OperationInProgress | None:
    """Refuse a backup while an operation is open, because a backup must not supersede another change."""
    if situation.operation is None:
        return None
    if refusal := second_backup_refusal(is_backing_up=situation.operation is OperationKind.BACK_UP):
        return refusal
    return OperationInProgress(
        f"Another operation ({label_of(situation.operation).lower()}) is in progress. Take the backup when it has "
        "finished."
    )


def _able_to_archive(situation: Situation) -> ControlPlaneError | None:
    if situation.is_archiving:
        return None
    return archiving_refusal(situation.release, has_store=situation.has_store, advice="Upgrade the cluster first.")


def _unprotected(situation: Situation) -> DeletionProtected | None:
    if situation.is_protected:
        return DeletionProtected("This cluster is protected against deletion. Turn off the protection first.")
    return None


def _undoable(situation: Situation) -> ControlPlaneError | None:
    if situation.deletion is Deletion.NONE:
        return NotCancellable("This cluster is not being deleted, so there is nothing to undo.")
    if situation.deletion is Deletion.FINAL:
        return AlreadyDeleting("This deletion can no longer be undone: there is no undo window left.")
    return None


def _former_engine_not_stopping(situation: Situation) -> OperationInProgress | None:
    if situation.former_state is FormerState.STOPPING:
        return OperationInProgress(
            "The former engine may still be serving. Complete the start on the new engine first."
        )
    return None


def _has_former_engine(situation: Situation) -> NoFormerEngine | None:
    if situation.former_engine is None:
        return NoFormerEngine("This cluster has always run on Flowplane’s own engine, so it has no former one.")
    return None


def _movable(situation: Situation) -> ControlPlaneError | None:
    if situation.is_managed:
        return None
    if situation.is_temporary:
        return TemporaryCluster("This is a temporary copy from a restore test. It can only be stopped or deleted.")
    if situation.former_state is FormerState.DELETING:
        return OperationInProgress("The former engine’s data is being deleted. Wait until that is completed.")
    return None


def _former_data_deletable(situation: Situation) -> ControlPlaneError | None:
    former = situation.former_engine
    if former is None or _is_former_data_deleted(situation):
        return None
    if former.is_running is not False or former.state is FormerState.STOPPING:
        return FormerEngineRunning("The former engine may still be running. Stop it, then delete its data.")
    if not situation.is_managed:
        return _unprotected(situation)
    # The new engine keeps starting regardless, and may be waiting for the disk space that this frees.
    is_busy = situation.operation not in (None, OperationKind.START_NEW_ENGINE)
    busy = OperationInProgress("The cluster is being changed. Wait until that is completed, then delete the old data.")
    return _unprotected(situation) or _no_rollout(situation) or (busy if is_busy else None)


def _is_former_data_deleted(situation: Situation) -> bool:
    return situation.former_state in (FormerState.DELETING, FormerState.DELETED)


# What each change needs. The first rule that objects gives the answer.
_RULES: dict[Change, tuple[Callable[[Situation], ControlPlaneError | None], ...]] = {
    Change.REVOKE_ACCESS: (_no_rollout,),
    Change.SUSPEND: (_former_engine_not_stopping, _no_rollout),
    Change.RESUME: (_no_rollout,),
    Change.RESIZE: (_no_rollout,),
    Change.UPGRADE: (_no_rollout, _healthy("upgraded")),
    Change.DOWNGRADE: (_no_rollout, _healthy("downgraded")),
    Change.BACK_UP: (_no_rollout, _healthy("backed up"), _idle),
    Change.RESTORE_BACKUP: (_no_rollout_unless_failed,),
    Change.SET_ARCHIVE: (_able_to_archive, _former_engine_not_stopping, _no_rollout),
    Change.DELETE: (_unprotected,),
    Change.UNDO_DELETION: (_undoable,),
    Change.START_NEW_ENGINE: (_has_former_engine, _movable),
    Change.STOP_FORMER: (_has_former_engine,),
    Change.DELETE_FORMER: (_has_former_engine, _former_data_deletable),
}
