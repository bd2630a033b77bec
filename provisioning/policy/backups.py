"""What a backup can be used for in its situation."""

from __future__ import annotations

from enum import StrEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import BackupState
from provisioning.domain.releases import is_managed
from provisioning.domain.situation import BackupSituation
from provisioning.errors import BackupNotUsable, InMaintenance, OperationInProgress, SuspendedByOperator
from provisioning.policy.actions import PAUSED_SECONDS
from tenants.roles import Permission


class BackupUse(StrEnum):
    """What a user can do with a backup. `COPY` creates a cluster from it. A restore is also a change to a cluster."""

    TEST = auto()
    COPY = auto()
    RESTORE = auto()
    DELETE = auto()


def permission_for_backup(use: BackupUse) -> Permission:
    """Return the permission that this use of a backup requires."""
    return Permission.CLUSTERS_DELETE if use in (BackupUse.RESTORE, BackupUse.DELETE) else Permission.CLUSTERS_WRITE


def backup_refusal(use: BackupUse, backup: BackupSituation) -> ControlPlaneError | None:
    """Return why the backup cannot be used like this now, or None."""
    if refusal := _excluded(use, backup):
        return refusal
    if backup.is_suspended_by_operator:
        refused = "be deleted" if use is BackupUse.DELETE else "run elsewhere"
        return SuspendedByOperator(f"An operator has suspended this backup’s cluster, so its data cannot {refused}.")
    if use is BackupUse.DELETE and backup.is_being_read:
        return BackupNotUsable("A cluster is being restored from this backup. Wait until it is healthy.")
    return _test_refusal(backup) if use is BackupUse.TEST else None


def is_backup_use_relevant(use: BackupUse, backup: BackupSituation) -> bool:
    """Return whether this use makes sense for the backup, even if it is refused for now."""
    return _excluded(use, backup) is None


def _excluded(use: BackupUse, backup: BackupSituation) -> BackupNotUsable | None:
    if use is BackupUse.DELETE:
        is_at_rest = backup.state in (BackupState.COMPLETED, BackupState.FAILED)
        return (
            None if is_at_rest else BackupNotUsable("This backup is being taken or deleted. Wait for that to finish.")
        )
    if backup.state is not BackupState.COMPLETED:
        return BackupNotUsable("This backup is not complete or was deleted. Choose another one.")
    if not is_managed(backup.release):
        return BackupNotUsable(
            f"The backup was taken with engine release {backup.release}, which Flowplane does not run any more. "
            "The new engine cannot read it. It stays in the store until you delete it."
        )
    return None


def _test_refusal(backup: BackupSituation) -> ControlPlaneError | None:
    """A restore test's copy does not count toward the plan's limit, so an organization runs one test at a time."""
    if backup.region.maintenance_since is not None:
        return InMaintenance(
            f"The region “{backup.region.name}” is in maintenance, so recovery time cannot be measured. Run the "
            "restore test after the maintenance.",
            retry_after_seconds=PAUSED_SECONDS,
        )
    if backup.is_being_tested:
        return OperationInProgress("A restore test of this backup is already in progress.")
    if backup.is_another_being_tested:
        return OperationInProgress(
            "Your organization can run only one restore test at a time. Wait until the current test has deleted its "
            "temporary copy, or cancel it."
        )
    return None
