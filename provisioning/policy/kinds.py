"""The declaration of each kind of operation. docs/develop/how-to-add.md says how to add one."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

from provisioning.domain.enums import BackupReason, OperationKind, Phase, StepKind, label_of
from provisioning.domain.health import RESIZE_WITHOUT_NODE
from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.domain.steps import declaration_of_step
from provisioning.policy import titles, undo_advice
from provisioning.policy.data_loss import able_to_continue
from provisioning.policy.declaration import Declaration, Need, Rank, RollbackData, Undo
from provisioning.policy.hooks import Hook
from provisioning.policy.moves import movable, recoverable
from provisioning.policy.rules import (
    able_to_archive,
    expandable,
    no_other_backup,
    not_growing,
    resumed,
    running,
    undoable,
    unprotected,
)
from provisioning.policy.undo_advice import UndoAdvice, UndoFacts
from tenants.roles import Permission

# Half a minute is typical for a start, but replaying a long log takes minutes.
ROLLOUT_TIMEOUT = timedelta(minutes=15)
_SHORT = timedelta(minutes=5)
# An engine gives up a transfer after 15 minutes, and its message names the cause.
_TRANSFER = timedelta(minutes=20)

_STOP = {StepKind.STOP_ENGINE: _SHORT}
_START = {
    StepKind.PREPARE_RELEASE: ROLLOUT_TIMEOUT,
    StepKind.START_ENGINE: ROLLOUT_TIMEOUT,
    StepKind.AWAIT_HEALTHY: ROLLOUT_TIMEOUT,
}
# A stop first waits until the region has room and an image for the next start. Each node of a rolling restart gets the
# full time.
_RESTART = {StepKind.STOP_ENGINE: ROLLOUT_TIMEOUT, StepKind.ROLLING_RESTART: ROLLOUT_TIMEOUT, **_START}
# A new node downloads its backup while it starts.
_START_FROM_BACKUP = {StepKind.RESTORE_DATA: _TRANSFER, **_START, StepKind.AWAIT_HEALTHY: _TRANSFER + ROLLOUT_TIMEOUT}
_CHANGE_REGION = {
    StepKind.CHECK_TARGET: ROLLOUT_TIMEOUT,
    StepKind.COPY_BACKUPS: timedelta(hours=12),
    StepKind.SWITCH_REGION: _SHORT,
}


def _needs_recovery(situation: Situation) -> bool:
    return situation.is_recovering or (situation.region.is_lost and situation.operation is not OperationKind.RECOVER)


_UPGRADE = Declaration(
    title="Upgrade",
    refine_title=titles.for_upgrade,
    needs=Need.FULL_HEALTH,
    participle="upgraded",
    rules=(not_growing, resumed("upgraded")),
    steps={StepKind.TAKE_BACKUP: _TRANSFER, **_RESTART, StepKind.DISCARD_PREVIOUS: _SHORT},
    undo=Undo.ROLL_BACK,
    point_of_no_return=(StepKind.DISCARD_PREVIOUS,),
    is_rollout=True,
    backup_first=BackupReason.BEFORE_UPGRADE,
    pause_notice="Restarting: this cluster is being upgraded.",
    refine_undo=undo_advice.for_upgrade,
    rollback_data=RollbackData.COPY_ON_SINGLE_NODE,
)
_OF_FORMER_ENGINE = Declaration(
    permission=Permission.CLUSTERS_DELETE, needs_own_engine=False, succeeds_with_majority=True, is_reversible=False
)

KINDS: dict[OperationKind, Declaration] = {
    OperationKind.CREATE: Declaration(
        title="Create",
        title_in_restore_test="Restore test",
        steps=_START_FROM_BACKUP,
        succeeds_with_majority=True,
        fails_when_late=True,
        undo=OperationKind.DELETE,
        how_to_undo="Delete the cluster.",
        places_engine=True,
        reads_backup=True,
        phase=Phase.CREATING,
        pause_notice="Starting: this cluster is being created.",
        creates_cluster=True,
        find_losses=Hook("services.cluster.losses:find_for_creation"),
        request_undo=Hook("services.cluster.clusters:purge_cluster"),
    ),
    OperationKind.UPDATE: Declaration(
        title="Update",
        rank=Rank.BESIDE,
        despite_suspension=True,
        needs_own_engine=False,
        how_to_undo="Change the settings back.",
        completes_at_once=True,
        refine_undo=undo_advice.for_settings,
        find_losses=Hook("services.cluster.losses:find_for_settings"),
    ),
    OperationKind.SUSPEND: Declaration(
        title="Suspend",
        rank=Rank.CURE,
        steps=_STOP,
        fails_when_late=True,
        undo=OperationKind.RESUME,
        how_to_undo="Resume the cluster. Its data is kept.",
        is_relevant=lambda situation: situation.lifecycle is Lifecycle.RUNNING,
        despite_costs=True,
        request_undo=Hook("services.cluster.clusters:resume_cluster"),
    ),
    OperationKind.RESUME: Declaration(
        title="Resume",
        ends_move=True,
        steps=_RESTART,
        succeeds_with_majority=True,
        fails_when_late=True,
        undo=OperationKind.SUSPEND,
        how_to_undo="Suspend the cluster again.",
        phase=Phase.RESUMING,
        pause_notice="Starting: this cluster is being resumed.",
        is_relevant=lambda situation: situation.lifecycle is Lifecycle.SUSPENDED,
        keeps_smaller_size=True,
        request_undo=Hook("services.cluster.clusters:suspend_cluster"),
    ),
    OperationKind.DELETE: Declaration(
        title="Delete",
        title_in_restore_test="Clean up restore test",
        permission=Permission.CLUSTERS_DELETE,
        rules=(unprotected,),
        rank=Rank.URGENT,
        needs_own_engine=False,
        steps={**_STOP, StepKind.UNDO_WINDOW: None, StepKind.REMOVE: ROLLOUT_TIMEOUT},
        undo=OperationKind.UNDO_DELETION,
        point_of_no_return=(StepKind.REMOVE, StepKind.FINISH_DELETION),
        how_to_undo="Undo the deletion while its undo window is open.",
        deletes_cluster=True,
        refine_undo=undo_advice.for_deletion,
        find_losses=Hook("services.cluster.losses:find_for_deletion"),
        request_undo=Hook("services.cluster.clusters:undo_deletion"),
    ),
    OperationKind.UNDO_DELETION: Declaration(
        title="Undo deletion",
        permission=Permission.CLUSTERS_DELETE,
        rules=(undoable,),
        rank=Rank.URGENT,
        despite_suspension=True,  # the cluster comes back suspended
        needs_own_engine=False,
        steps=_RESTART,
        succeeds_with_majority=True,
        fails_when_late=True,
        how_to_undo="Delete the cluster again.",
        phase=Phase.RESUMING,
        pause_notice="Starting: this cluster’s deletion is being undone.",
        undoes_deletion=True,
        is_relevant=lambda situation: situation.deletion is not Deletion.NONE,
    ),
    OperationKind.REVOKE_ACCESS: Declaration(
        title="Revoke access",
        rank=Rank.BESIDE,
        ends_move=True,  # the engine in the new region has started with the earlier tokens
        despite_suspension=True,
        steps={StepKind.DELIVER_REVOCATION: _SHORT, **_RESTART},
        is_reversible=False,
        how_to_undo="Revoked tokens stay invalid.",
        pause_notice="Restarting: this cluster’s tokens are being revoked.",  # only an engine before 1.9.0 restarts
        revokes_tokens=True,
        advance=Hook("reconciler.revoking:advance"),
        find_losses=Hook("services.cluster.losses:find_for_revocation"),
    ),
    OperationKind.RESTART: Declaration(
        title="Restart",
        needs=Need.NO_MISSING_NODE,
        participle="restarted",
        may_cure_node=True,
        rules=(running, not_growing),
        steps=_RESTART,
        fails_when_late=True,
        is_reversible=False,
        how_to_undo="There is nothing to undo: data and settings stay as they are.",
        pause_notice="Restarting: an operator has asked for that.",
    ),
    OperationKind.RESIZE: Declaration(
        title="Resize",
        needs=Need.NO_MISSING_NODE,
        participle="resized",
        way_out=RESIZE_WITHOUT_NODE,
        may_cure_node=True,
        rank=Rank.CURE,
        despite_suspension=True,
        steps={**_RESTART, StepKind.RETIRE_NODES: _SHORT},
        undo=Undo.ROLL_BACK,
        how_to_undo=(
            "Resize the cluster to its previous size. Its data is kept. A resize that fails is rolled back "
            "automatically."
        ),
        pause_notice="Restarting: this cluster is being resized.",
        changes_size=True,
        refine_undo=undo_advice.for_resize,
        find_losses=Hook("services.cluster.losses:find_for_resize"),
        on_accept=Hook("services.requested_disks:forget_refusals"),
        on_success=Hook("services.requested_disks:forget_smaller_requests"),
    ),
    OperationKind.UPGRADE: _UPGRADE,
    OperationKind.DOWNGRADE: replace(
        _UPGRADE,
        title="Downgrade",
        refine_title=titles.for_downgrade,
        participle="downgraded",
        rules=(not_growing, resumed("downgraded")),
        point_of_no_return=(),
        backup_first=BackupReason.BEFORE_DOWNGRADE,
        pause_notice="Restarting: this cluster is being downgraded.",
        refine_undo=undo_advice.for_downgrade,
        rollback_data=RollbackData.CURRENT,
    ),
    OperationKind.BACK_UP: Declaration(
        title="Back up",
        needs=Need.MAJORITY,
        participle="backed up",
        rules=(resumed("backed up"), no_other_backup),
        rank=Rank.BESIDE,
        steps={StepKind.TAKE_BACKUP: _TRANSFER},
        fails_when_late=True,
        undo=Undo.ABANDON,
        how_to_undo="Cancel the backup, or delete it later. The engine and its data are not affected.",
        noun="backup",
        defers_suspension=True,
        advance=Hook("reconciler.backing_up:advance"),
    ),
    OperationKind.EXPAND_DISK: Declaration(
        title="Expand disk",
        rules=(running, expandable),
        rank=Rank.BESIDE,
        steps={StepKind.EXPAND_DISK: ROLLOUT_TIMEOUT},
        fails_when_late=True,
        undo=Undo.ABANDON,
        is_reversible=False,
        how_to_undo=(
            "A disk never shrinks. For a smaller one, create a new cluster from a backup. Space that still arrives "
            "after you cancel is billed."
        ),
        noun="expansion",
        advance=Hook("reconciler.expanding:advance"),
        on_success=Hook("services.requested_disks:record_expansion"),
        check_retry=Hook("services.cluster.disks:check_retry"),
    ),
    OperationKind.RESTORE_BACKUP: Declaration(
        title="Restore backup",
        refine_title=titles.for_restore,
        permission=Permission.CLUSTERS_DELETE,
        needs=Need.NO_MISSING_NODE,
        participle="restored in place",
        way_out="To get the data without that node, create a new cluster from the backup.",
        rules=(not_growing,),
        rank=Rank.CURE,
        steps={StepKind.RESTORE_DATA: _TRANSFER, **_STOP, **_START, StepKind.DISCARD_PREVIOUS: _SHORT},
        succeeds_with_majority=True,
        undo=Undo.ROLL_BACK,
        point_of_no_return=(StepKind.DISCARD_PREVIOUS,),
        is_reversible=False,
        how_to_undo=(
            "The current data is kept until the engine is healthy on the backup’s data. Until then you can cancel the "
            "restore, and the cluster rolls back automatically if it is not healthy in time. Once the restore "
            "completes, everything since the backup is permanently lost."
        ),
        is_rollout=True,
        reads_backup=True,
        pause_notice="Restarting: this cluster’s data is being restored.",
        refine_undo=undo_advice.for_restore,
        rollback_data=RollbackData.COPY,
        find_losses=Hook("services.cluster.losses:find_for_restore"),
    ),
    OperationKind.SET_ARCHIVE: Declaration(
        title="Set point-in-time recovery",
        needs=Need.NO_MISSING_NODE,
        participle="restarted for this setting",
        rules=(able_to_archive,),
        steps=_RESTART,
        fails_when_late=True,
        how_to_undo="Turn point-in-time recovery off again. That restarts the engine once more.",
        pause_notice="Restarting: this cluster’s point-in-time recovery is being changed.",
        refine_undo=undo_advice.for_settings,
        find_losses=Hook("services.cluster.losses:find_for_settings"),
    ),
    OperationKind.MOVE: Declaration(
        title="Move",
        needs=Need.FULL_HEALTH,
        participle="moved",
        way_out="To leave the region without that node, take a backup, and create a new cluster from it.",
        rules=(movable,),
        needs_idle_cluster=True,
        despite_suspension=True,
        steps={
            **_CHANGE_REGION,
            StepKind.TAKE_BACKUP: ROLLOUT_TIMEOUT,
            StepKind.START_TARGET: ROLLOUT_TIMEOUT,
            # Clients wait during these three steps, so they share one limit.
            StepKind.FREEZE: _SHORT,
            StepKind.FINAL_BACKUP: _SHORT,
            StepKind.CATCH_UP: _SHORT,
            StepKind.UNFREEZE: _SHORT,
        },
        succeeds_with_majority=True,
        undo=Undo.ABANDON,
        point_of_no_return=(StepKind.SWITCH_REGION,),
        how_to_undo=(
            "You can cancel the move until it switches regions, and the cluster stays where it is if a step fails. "
            "After that, move it back."
        ),
        changes_region=True,
        places_engine=True,
        pause_notice="Restarting: this cluster is moving to another region.",
        noun="move",
        find_losses=Hook("services.cluster.losses:find_for_move"),
        on_success=Hook("services.requested_disks:forget_earlier_requests"),
    ),
    OperationKind.RECOVER: Declaration(
        title="Recover",
        permission=Permission.CLUSTERS_DELETE,
        rules=(recoverable,),
        rank=Rank.URGENT,
        despite_suspension=True,
        steps={**_CHANGE_REGION, StepKind.FENCE: _SHORT, **_START_FROM_BACKUP},
        succeeds_with_majority=True,
        is_reversible=False,
        how_to_undo=(
            "The old engine never serves again. If its region comes back, its files are kept for an operator for 7 "
            "days."
        ),
        changes_region=True,
        places_engine=True,
        pause_notice="Starting: this cluster is being recovered in another region.",
        is_relevant=_needs_recovery,
        despite_lost_region=True,
        find_losses=Hook("services.cluster.losses:find_for_move"),
        on_success=Hook("services.requested_disks:forget_earlier_requests"),
    ),
    OperationKind.CONTINUE: Declaration(
        title="Continue without the lost data",
        permission=Permission.CLUSTERS_DELETE,
        rules=(able_to_continue,),
        rank=Rank.CURE,
        steps={StepKind.CONTINUE: ROLLOUT_TIMEOUT, **_START, StepKind.DISCARD_PREVIOUS: _SHORT},
        succeeds_with_majority=True,
        is_reversible=False,
        how_to_undo="The lost disks’ data cannot be used afterwards. Backups can still be restored.",
        pause_notice="Starting: this cluster is continuing without its lost data.",
        is_relevant=lambda situation: situation.data_loss is not None,
        defers_suspension=True,
    ),
    OperationKind.START_NEW_ENGINE: replace(
        _OF_FORMER_ENGINE,
        title="Start on the new engine",
        steps={StepKind.STOP_FORMER: _SHORT, **_START},
        how_to_undo=(
            "Flowplane cannot start the former engine again. The new engine starts empty: running instances are not "
            "migrated, and you must redeploy your processes. The old data and backups are kept until you delete them."
        ),
        places_engine=True,
        pause_notice="Starting: this cluster is moving to the new engine.",
    ),
    OperationKind.STOP_FORMER: replace(
        _OF_FORMER_ENGINE,
        title="Stop the former engine",
        steps={StepKind.STOP_FORMER: _SHORT},
        how_to_undo=(
            "Flowplane cannot start the former engine again. Its data and backups are kept until you delete them."
        ),
    ),
    OperationKind.DELETE_FORMER: replace(
        _OF_FORMER_ENGINE,
        title="Delete old data",
        steps={StepKind.DELETE_FORMER: ROLLOUT_TIMEOUT},
        how_to_undo="The former engine’s data is permanently deleted. Its backups are kept until you delete them.",
    ),
}


def list_kinds(condition: Callable[[Declaration], bool]) -> tuple[OperationKind, ...]:
    """Return the kinds whose declaration meets a condition, for a query."""
    return tuple(kind for kind, declared in KINDS.items() if condition(declared))


ROLLOUT_KINDS = list_kinds(lambda declared: declared.is_rollout)
MOVE_KINDS = list_kinds(lambda declared: declared.changes_region)
SIDE_KINDS = list_kinds(lambda declared: declared.rank is Rank.BESIDE)
# A request that changes nothing is answered with an operation of this kind.
NO_OP_KIND = OperationKind.UPDATE
RELEASE_CHANGES = {kind: declared.backup_first for kind, declared in KINDS.items() if declared.backup_first}

_UNDECLARED = Declaration()


def declaration_of(kind: str | None) -> Declaration:
    """Return a kind's declaration. No kind, or one of a later release, has the defaults."""
    return KINDS.get(OperationKind(kind), _UNDECLARED) if kind else _UNDECLARED


def title_of_kind(kind: str) -> str:
    """Return what people call a kind, also one of a later release."""
    return declaration_of(kind).title or label_of(kind)


def advise_undo(kind: OperationKind, facts: UndoFacts) -> UndoAdvice:
    """Return how a requested change can be undone, and until when."""
    declared = declaration_of(kind)
    has_final_step = any(declaration_of_step(step).is_irreversible for step in facts.steps)
    advice = UndoAdvice(declared.how_to_undo, is_reversible=declared.is_reversible and not has_final_step)
    return declared.refine_undo(advice, facts)


def is_change(kind: str | None) -> bool:
    """Return whether there is an operation, and it is not of a kind that runs beside a change."""
    return kind is not None and kind not in SIDE_KINDS
