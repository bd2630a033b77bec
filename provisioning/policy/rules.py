"""The preconditions of changes. Each is named for what must hold, and returns the refusal if it does not."""

from __future__ import annotations

from collections.abc import Callable

from common.errors import ControlPlaneError
from provisioning.domain.enums import OperationKind
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import (
    AlreadyDeleting,
    DeletionProtected,
    NotAvailable,
    NotCancellable,
    OperationInProgress,
    UnsupportedChange,
)
from provisioning.policy.archives import archiving_refusal


def not_growing(situation: Situation) -> OperationInProgress | None:
    """Refuse a rollout while it is open which layout its data would have."""
    if not situation.is_growing:
        return None
    advice = "Wait for it to finish." if situation.lifecycle is Lifecycle.RUNNING else "Resume the cluster first."
    return OperationInProgress(f"A resize that adds partitions or replicas has not finished. {advice}")


def running(situation: Situation) -> NotAvailable | None:
    return None if situation.lifecycle is Lifecycle.RUNNING else NotAvailable("This cluster is suspended.")


def resumed(participle: str) -> Callable[[Situation], NotAvailable | None]:
    def rule(situation: Situation) -> NotAvailable | None:
        if situation.lifecycle is Lifecycle.RUNNING:
            return None
        return NotAvailable(f"Only a healthy cluster can be {participle}. Resume the cluster first.")

    return rule


def second_backup_refusal(*, is_backing_up: bool) -> OperationInProgress | None:
    """Return why a cluster cannot start another backup, or None. It takes one at a time."""
    if not is_backing_up:
        return None
    return OperationInProgress("A backup of this cluster is in progress. Wait for it to finish, or cancel it first.")


def no_other_backup(situation: Situation) -> OperationInProgress | None:
    """Refuse a backup beside another, or beside a move, which takes its own."""
    if situation.operation is OperationKind.MOVE and not situation.has_switched:
        return OperationInProgress("This cluster is moving to another region. Wait for that to finish.")
    is_backing_up = situation.has_pending_backup or situation.operation is OperationKind.BACK_UP
    return second_backup_refusal(is_backing_up=is_backing_up)


def expansion_refusal(release: str) -> UnsupportedChange | None:
    """Return why a cluster on this release can neither expand its disk nor grow by itself, or None."""
    if supports(release, Feature.DISK_EXPANSION):
        return None
    first = FIRST_RELEASE_WITH[Feature.DISK_EXPANSION]
    return UnsupportedChange(f"Release {release} grows only by a resize. Upgrade the cluster to {first} or later.")


def expandable(situation: Situation) -> ControlPlaneError | None:
    """Refuse to expand disks that are being created or left. A resize or a rollout may be waiting for that space."""
    is_leaving = situation.operation is OperationKind.MOVE and not situation.has_switched
    if is_leaving or situation.operation in (OperationKind.CREATE, OperationKind.RECOVER):
        return OperationInProgress("The disk can be expanded once the cluster’s current operation has finished.")
    return expansion_refusal(situation.release)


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
