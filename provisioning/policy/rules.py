"""The preconditions of changes. Each is named for what must hold, and returns the refusal if it does not."""

from __future__ import annotations

from collections.abc import Callable

from common.errors import ControlPlaneError
from provisioning.domain.enums import OperationKind, label_of
from provisioning.domain.releases import version_order
from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import (
    AlreadyDeleting,
    DeletionProtected,
    NotAvailable,
    NotCancellable,
    OperationInProgress,
)
from provisioning.policy.archives import archiving_refusal


def no_rollout(situation: Situation) -> OperationInProgress | None:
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


def no_rollout_unless_failed(situation: Situation) -> OperationInProgress | None:
    return None if situation.rollout and situation.rollout.has_failed_irreversibly else no_rollout(situation)


def not_growing(situation: Situation) -> OperationInProgress | None:
    """Refuse a rollout while it is open which layout its data would have."""
    if not situation.is_growing:
        return None
    advice = "Wait for it to finish." if situation.lifecycle is Lifecycle.RUNNING else "Resume the cluster first."
    return OperationInProgress(f"A resize that adds partitions or replicas has not finished. {advice}")


def running(situation: Situation) -> NotAvailable | None:
    return None if situation.lifecycle is Lifecycle.RUNNING else NotAvailable("This cluster is suspended.")


def healthy(participle: str) -> Callable[[Situation], NotAvailable | None]:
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


def idle(situation: Situation) -> OperationInProgress | None:
    """Refuse a backup while an operation is open, because a backup must not supersede another change."""
    if situation.operation is None:
        return None
    if refusal := second_backup_refusal(is_backing_up=situation.operation is OperationKind.BACK_UP):
        return refusal
    return OperationInProgress(
        f"Another operation ({label_of(situation.operation).lower()}) is in progress. Take the backup when it has "
        "finished."
    )


def able_to_archive(situation: Situation) -> ControlPlaneError | None:
    if situation.is_archiving:
        return None
    return archiving_refusal(situation.release, has_store=situation.has_store, advice="Upgrade the cluster first.")


def unprotected(situation: Situation) -> DeletionProtected | None:
    if situation.is_protected:
        return DeletionProtected("This cluster is protected against deletion. Turn off the protection first.")
    return None


def undoable(situation: Situation) -> ControlPlaneError | None:
    if situation.deletion is Deletion.NONE:
        return NotCancellable("This cluster is not being deleted, so there is nothing to undo.")
    if situation.deletion is Deletion.FINAL:
        return AlreadyDeleting("This deletion can no longer be undone: there is no undo window left.")
    return None
