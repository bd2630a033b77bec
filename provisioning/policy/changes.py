"""Which changes a cluster accepts in its situation."""

from __future__ import annotations

from enum import StrEnum, auto

from common.errors import ControlPlaneError
from provisioning.domain.enums import OperationKind
from provisioning.domain.former import FormerHook
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.situation import Deletion, Situation
from provisioning.errors import (
    AlreadyDeleting,
    OperationInProgress,
    ScopesNotSupported,
    SuspendedByOperator,
    TemporaryCluster,
    Unmanaged,
)
from provisioning.policy.declaration import Declaration, Rank
from provisioning.policy.kinds import declaration_of, title_of_kind
from provisioning.policy.needs import health_refusal
from provisioning.policy.ranks import rank_refusal
from tenants.roles import Permission


class OtherChange(StrEnum):
    """The requests that have no kind of operation of their own."""

    SCHEDULE = auto()
    GRANT_ACCESS = auto()
    ROLL_BACK = auto()


# What a user can request for an existing cluster.
Change = OperationKind | OtherChange

_OTHER_CHANGES = {
    OtherChange.SCHEDULE: Declaration(rank=Rank.BESIDE, despite_suspension=True),
    OtherChange.GRANT_ACCESS: Declaration(
        rank=Rank.BESIDE, permission=Permission.CREDENTIALS_WRITE, needs_own_engine=False
    ),
    OtherChange.ROLL_BACK: Declaration(rank=Rank.URGENT, despite_suspension=True),
}


def declaration_for(change: Change) -> Declaration:
    """Return the declaration of a request."""
    return _OTHER_CHANGES[change] if isinstance(change, OtherChange) else declaration_of(change)


def permission_for_change(change: Change) -> Permission:
    """Return the permission that a change requires."""
    return declaration_for(change).permission


def change_refusal(change: Change, situation: Situation, *, release: str = "") -> ControlPlaneError | None:
    """Return why the cluster refuses this change now, or None.

    A request for the state that the cluster already has is accepted, so that tools can repeat it. For an upgrade or
    downgrade, that depends on the requested `release`.
    """
    refusal = _excluded(change, situation) or FormerHook.REFUSAL(change, situation)
    declared = declaration_for(change)
    if refusal and not (declared.deletes_cluster and isinstance(refusal, AlreadyDeleting)):
        return refusal
    if situation.is_suspended_by_operator and not declared.despite_suspension:
        return SuspendedByOperator("An operator has suspended this cluster, and only an operator can lift that.")
    is_changing_release = situation.rollout is not None and bool(situation.rollout.previous_release)
    if declared.backup_first and release == situation.release and not is_changing_release:
        return None
    # A former engine's rollout never continues.
    refusal = rank_refusal(declared, situation) if situation.is_managed else None
    refusal = refusal or next(filter(None, (rule(situation) for rule in declared.rules)), None)
    if not refusal and declared.needs_idle_cluster and situation.operation is not None:
        title = title_of_kind(situation.operation).lower()
        return OperationInProgress(f"Another operation ({title}) is in progress. Wait for it to finish.")
    if refusal or declared.may_cure_node:
        return refusal
    return health_refusal(declared, situation)


def scopes_refusal(situation: Situation) -> ScopesNotSupported | None:
    """Return why the cluster's credentials cannot have scopes now, or None. A rollback would lock them out."""
    return _refuse_unenforced(situation, Feature.SCOPES, "scopes")


def job_types_refusal(situation: Situation) -> ScopesNotSupported | None:
    """Return why the cluster's credentials cannot be limited to job types now, or None."""
    return _refuse_unenforced(situation, Feature.JOB_TYPE_LISTS, "lists of job types")


def _refuse_unenforced(situation: Situation, feature: Feature, noun: str) -> ScopesNotSupported | None:
    first, rollout = FIRST_RELEASE_WITH[feature], situation.rollout
    if not supports(situation.release, feature):
        reason = f"Engine release {situation.release} cannot enforce {noun}. Upgrade the cluster to {first} or later."
    elif rollout and not rollout.is_committed and not supports(rollout.previous_release or first, feature):
        reason = f"{noun.capitalize()} can be enforced once the upgrade to {situation.release} has finished."
    else:
        return None
    return ScopesNotSupported(reason, field="scopes")


def is_change_relevant(change: Change, situation: Situation) -> bool:
    """Return whether a change makes sense for this cluster, even if it is refused for now. Only these get a button."""
    if _excluded(change, situation) or not FormerHook.IS_RELEVANT(change, situation):
        return False
    return declaration_for(change).is_relevant(situation)


def _excluded(change: Change, situation: Situation) -> ControlPlaneError | None:
    """Refuse what this kind of cluster never accepts: one on a former engine, a temporary one, or a deleted one."""
    if not situation.is_managed and declaration_for(change).needs_own_engine:
        return Unmanaged.of(situation.release)
    if situation.is_temporary and change is OtherChange.GRANT_ACCESS:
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
    declared = declaration_for(change)
    if deletion is Deletion.NONE or declared.undoes_deletion:
        return None
    if deletion is Deletion.FINAL:
        return AlreadyDeleting("This cluster is being deleted, and that can no longer be undone.")
    if change is OtherChange.GRANT_ACCESS:
        return AlreadyDeleting("This cluster is being deleted. Undo the deletion before you grant access.")
    if deletion is Deletion.UNDOABLE:
        return AlreadyDeleting(
            "This cluster is being deleted. You can undo the deletion while its undo window is open."
        )
    if declared.deletes_cluster:
        return None
    return AlreadyDeleting("This cluster’s deletion is paused. Undo the deletion first, or delete the cluster again.")
