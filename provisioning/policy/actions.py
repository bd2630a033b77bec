"""Which of the planner's actions the reconciler must not execute now."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from common.errors import ControlPlaneError, Permanent
from provisioning import planner
from provisioning.domain.availability import MAX_KNOWN_FAULT
from provisioning.domain.cells import cell_of
from provisioning.domain.enums import OperationKind, PauseReason, StepKind
from provisioning.domain.health import Health, NodeState, describe_missing
from provisioning.domain.placement import format_minute
from provisioning.domain.releases import data_format_of
from provisioning.domain.situation import Attempts, PendingResize, RegionStatus, Situation
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster, ReleaseState, TaskState
from provisioning.domain.start_backoff import CellStarts
from provisioning.errors import (
    BackupFailed,
    DataDamaged,
    DataMissing,
    DeletionLimitReached,
    EngineCrashLoop,
    Fenced,
    InMaintenance,
    ReconcilePaused,
    ReleaseUnavailable,
    RepairLimitReached,
    ResizeFailed,
    RestoreFailed,
    UpgradeFailed,
)
from provisioning.planner import (
    Action,
    PrepareRelease,
    RepairDrift,
    RestoreData,
    StartEngine,
    StopEngine,
    TakeBackup,
    Wait,
)
from provisioning.policy.cells import growth_refusal, unrecorded_cell, unrequested_removal
from provisioning.policy.declaration import RollbackData
from provisioning.policy.kinds import declaration_of

# A cluster that waits for an operator is checked this often, in case the cause has gone away.
PAUSED_SECONDS = 60.0

# A rollout is rolled back after this many failed starts.
MAX_ROLLOUT_STARTS = 3
# A restore is rolled back if the region has not launched a node this long after the others.
MAX_LAUNCH_SECONDS = 120.0
# It is also rolled back if a launched node stays silent this long, while others respond with the same data.
MAX_LOADING_SECONDS = 300.0


_PAUSE_MESSAGES = {
    PauseReason.STALE_DATABASE: (
        "Changes are paused: Flowplane’s database was restored from an older copy and may lack recent changes to "
        "this cluster. The engine is left as it is. An operator must review this."
    ),
    PauseReason.DELETION_LIMIT: DeletionLimitReached.default_message,
}
_EARLY_EXIT = "The engine exited soon after it started."
DISCARDED_WORK = "Any work that the engine has accepted since its restart is discarded."


@dataclass(frozen=True, slots=True)
class Reconciliation:
    """What one reconciliation knows about its cluster."""

    situation: Situation
    desired: DesiredCluster
    observed: ObservedCluster
    attempts: Attempts
    resize: PendingResize | None = None
    health: Health = field(default_factory=Health)

    @property
    def keeps_more_memory(self) -> bool:
        """Whether an unhealthy engine keeps its size. Less memory would not cure it, and may no longer suffice."""
        adds_memory = self.resize is not None and self.resize.added_memory_mib > 0
        has_arrived = planner.is_applied(self.desired, self.observed) and not self.observed.lacks_disk
        return adds_memory and has_arrived and not self.is_rollout

    @property
    def is_rollout(self) -> bool:
        """Whether the open operation is an upgrade, downgrade or restore that can still be rolled back."""
        rollout = self.situation.rollout
        if rollout is None or rollout.is_committed or self.has_lost_way_back:
            return False
        return declaration_of(self.situation.operation).is_rollout

    @property
    def has_lost_way_back(self) -> bool:
        """Whether an upgrade must become final, because the previous release can no longer read the data.

        Only a single node keeps a copy of its data from before the upgrade.
        """
        rollout = self.situation.rollout
        if rollout is None or rollout.is_committed or not rollout.previous_release or self.desired.size.nodes == 1:
            return False
        written = max((node.data_format for node in self.observed.nodes), default=0)
        # This Flowplane may not know which formats two later releases read.
        return data_format_of(rollout.previous_release) < min(written, data_format_of(self.situation.release))

    @property
    def has_outgrown_release(self) -> bool:
        """Whether the desired release cannot read the data, because its format rose as an upgrade was rolled back."""
        if self.situation.rollout is not None or self.situation.lifecycle is not Lifecycle.RUNNING:
            return False
        if any(found.has_newer_data for found in self.observed.exits):
            return True
        written = max((node.data_format for node in self.observed.nodes if node.has_desired_data), default=0)
        return self.desired.size.nodes > 1 and data_format_of(self.situation.release) < written


def waiting_reason(situation: Situation) -> str:
    """Return why an accepted change would not be carried out now, or "" if it would."""
    if declaration_of(situation.operation).despite_lost_region and situation.region.is_lost:
        situation = replace(situation, region=RegionStatus())
    region = situation.region
    if refusal := maintenance_refusal(situation):
        return refusal.message
    if region.unreachable_since is not None:
        return f"The region “{region.name}” is unreachable. This change waits until it responds again."
    return _pause_message(situation.pause_reason) if situation.pause_reason else ""


def maintenance_refusal(situation: Situation) -> InMaintenance | None:
    """Return the refusal of every action in a region that is in maintenance, or None."""
    region = situation.region
    if region.maintenance_since is None:
        return None
    note = f" Note: {region.maintenance_note}" if region.maintenance_note else ""
    return InMaintenance(
        f"The region “{region.name}” has been in maintenance since {format_minute(region.maintenance_since)}."
        f" Your changes will be applied when maintenance ends.{note}",
        retry_after_seconds=PAUSED_SECONDS,
    )


def action_refusal(action: Action, known: Reconciliation) -> ControlPlaneError | None:
    """Return why the action must not be executed: it was just tried and failed, or it would do harm. Otherwise None."""
    if action.step is StepKind.UNFREEZE:  # a maintenance that interrupts a move must not keep clients waiting
        return pause_refusal(known.situation)
    return (
        maintenance_or_pause(known.situation)
        or _harm_to_cells(action, known)
        or _too_small(known)
        or _lasting_fault(known)
        or _lost_node_before_restore(known)
        or _refusal_by_action(action, known)
    )


def may_run_while_stalled(action: Action, known: Reconciliation) -> bool:
    """Return whether an action maintains a stalled cluster, which otherwise waits for a user.

    A node that exits or hangs is restarted while the others are serving. Drift is repaired even if the engine is
    unavailable, because network rules also protect one that fails to start.
    """
    existing = {node.node_id for node in known.observed.nodes}
    is_restart = isinstance(action, StartEngine) and existing.issuperset(action.node_ids)
    if isinstance(action, StopEngine) and known.desired.lifecycle is Lifecycle.RUNNING:
        is_kill = all(known.observed.node(node_id).stopping for node_id in action.node_ids)
        is_restart = is_kill or action.step is StepKind.RESTART_HUNG
    # A cell that waits for a person must not keep the other cells down.
    others_serve = known.observed.available or (known.desired.size.cells > 1 and known.desired.requires_data)
    is_upkeep = _is_repair(action, known) or action.step is StepKind.UNFREEZE or (is_restart and others_serve)
    return is_upkeep and maintenance_or_pause(known.situation) is None and _harm_to_cells(action, known) is None


def _is_repair(action: Action, known: Reconciliation) -> bool:
    """Return whether an action repairs drift, or replaces nodes that earlier settings have kept from starting."""
    if isinstance(action, StopEngine) and known.desired.lifecycle is Lifecycle.RUNNING:
        return all(known.observed.node(node_id).has_failed_start for node_id in action.node_ids)
    return isinstance(action, RepairDrift)


def find_backoff(action: Action, known: Reconciliation) -> CellStarts | None:
    """Return the recent starts for which an action has to wait, or None. A start waits only for its own cells."""
    size = known.desired.size
    node_ids = action.node_ids if isinstance(action, StartEngine) else known.desired.node_ids
    # The starts of a node that is down must not delay the first start of the node that the majority needs.
    if known.health.down_nodes and any(node.has_just_stopped for node in known.health.nodes):
        return None
    return known.attempts.backoff.find_wait((cell_of(size, node_id) for node_id in node_ids), known.attempts.now)


def may_skip_repair(error: ControlPlaneError, known: Reconciliation, *, is_leaving: bool) -> bool:
    """Return whether the open operation goes on although a repair of drift has failed with this error.

    A region that refuses a repair would also refuse to start a node that was stopped. Then only a move goes on, which
    restarts nothing. `is_leaving` says that the drift is in the region from which the cluster is moving away.
    """
    operation = known.situation.operation
    if operation is None or isinstance(error, Fenced) or maintenance_or_pause(known.situation):
        return False
    if is_leaving:
        return True
    declared = declaration_of(operation)
    if known.observed.may_lack_isolation and declared.places_engine:
        return False
    return isinstance(error, RepairLimitReached) or (declared.is_planned_move and isinstance(error, Permanent))


def has_known_fault(known: Reconciliation) -> bool:
    """Return whether the clients of a rollout or resize wait because of a fault, rather than a slow start."""
    observed = known.observed
    if observed.available or known.keeps_more_memory:
        return False
    if observed.data_loss is not None:
        # A rollout blocks both cures. Nodes on other data belong to a restore, which is one of them.
        return known.is_rollout and all(node.has_desired_data for node in observed.nodes)
    if _list_unstartable_nodes(known):
        return True
    # The change may be meant to cure the fault of a node that it has not restarted yet.
    restarted = [node for node in observed.nodes if node.digest == known.desired.digest and node.has_desired_data]
    # A node may be short of memory only while it reads its data, and the shortage does not delay that.
    has_fault = any(node.has_fault and (node.has_caught_up or not node.lacks_memory) for node in restarted)
    return known.attempts.rollout_deadline is not None and has_fault


def _list_unstartable_nodes(known: Reconciliation) -> list[int]:
    """Return the nodes for which a restore waits in vain. Restored data needs all nodes before it is served."""
    if not known.is_rollout or known.desired.requires_data:
        return []
    health = known.health
    node_ids = list(health.list_nodes(NodeState.UNREACHABLE))
    if health.list_nodes(NodeState.WAITING):
        for node in health.nodes:
            if node.silent_seconds >= (MAX_LOADING_SECONDS if node.run else MAX_LAUNCH_SECONDS):
                node_ids.append(node.node_id)
    keeps_failing = known.attempts.failures >= MAX_ROLLOUT_STARTS and known.observed.data is TaskState.DONE
    if keeps_failing and known.desired.size.nodes > 1:
        # The region refuses to start these.
        node_ids += [node_id for node_id in known.desired.node_ids if not known.observed.node(node_id).running]
    return node_ids


def maintenance_or_pause(situation: Situation) -> ControlPlaneError | None:
    """Return the refusal of every action that an operator's maintenance or review holds back, or None."""
    return maintenance_refusal(situation) or pause_refusal(situation)


def pause_refusal(situation: Situation) -> ReconcilePaused | None:
    """Return the refusal of every action on a cluster that waits for an operator's review, or None."""
    if situation.pause_reason:
        return ReconcilePaused(_pause_message(situation.pause_reason), retry_after_seconds=PAUSED_SECONDS)
    return None


def _pause_message(reason: PauseReason) -> str:
    return _PAUSE_MESSAGES.get(reason, "Changes to this cluster are paused until an operator has reviewed it.")


def _harm_to_cells(action: Action, known: Reconciliation) -> ControlPlaneError | None:
    desired, observed = known.desired, known.observed
    if removal := unrequested_removal(desired, observed, PAUSED_SECONDS):
        return removal
    if known.resize and (refusal := growth_refusal(desired, observed)):
        return refusal
    return unrecorded_cell(desired, observed) if isinstance(action, StartEngine) else None


def _refusal_by_action(action: Action, known: Reconciliation) -> ControlPlaneError | None:
    observed, attempts = known.observed, known.attempts
    # Without an operation, every second reconciliation retries, with the maximum backoff in between.
    has_tried = action.step in attempts.tried_steps if known.situation.operation else not attempts.failures
    match action:
        case PrepareRelease() if observed.release is ReleaseState.FAILED and has_tried:
            return ReleaseUnavailable(observed.release_detail)
        case RestoreData() if observed.data is TaskState.FAILED and has_tried:
            return RestoreFailed(observed.data_detail)
        case RestoreData() if not known.is_rollout:
            # No restore was requested. The data source is the backup from which the cluster was cloned or restored.
            return _missing_data(known)
        case TakeBackup() if observed.backup is TaskState.FAILED:
            return BackupFailed(observed.backup_detail)
        case StopEngine():
            return _unrequested_downgrade(known) or _unrequested_single_node(known)
        case StartEngine():
            return _missing_data(known) or _start_refusal(action, known)
        case Wait(StepKind.AWAIT_HEALTHY) if observed.damage:
            return _damage_error(known)
        case Wait(StepKind.AWAIT_HEALTHY | StepKind.ROLLING_RESTART) if (
            _counts_starts(known) and observed.failed_starts >= MAX_ROLLOUT_STARTS
        ):
            return rollout_error(known, observed.last_exit)
        case _:
            return None


def _unrequested_downgrade(known: Reconciliation) -> ReconcilePaused | None:
    """Refuse to stop an engine that is newer than the desired release, because that release may not read its data.

    This happens when Flowplane's database was restored from a copy that predates an upgrade.
    """
    desired, observed = known.desired, known.observed
    if desired.size.nodes > 1 or observed.keeps_previous or desired.lifecycle is not Lifecycle.RUNNING:
        return None
    # A requested downgrade was checked against the catalogue.
    rollout = known.situation.rollout
    readable = ("", desired.release.version, *desired.release.upgrades_from, rollout and rollout.previous_release)
    unreadable = [node.release for node in observed.nodes if node.has_desired_data and node.release not in readable]
    if not unreadable:
        return None
    return ReconcilePaused(
        f"The engine runs {unreadable[0]}, but the desired release is {desired.release.version}. Its data cannot be "
        "downgraded, so it keeps running until an operator corrects the desired release.",
        retry_after_seconds=PAUSED_SECONDS,
    )


def _unrequested_single_node(known: Reconciliation) -> ReconcilePaused | None:
    """Refuse to stop replicas for one node that could not start. Flowplane's database then predates their resize."""
    desired = known.desired
    if desired.size.nodes > 1 or known.resize or desired.lifecycle is not Lifecycle.RUNNING:
        return None
    if not any(node.healthy and node.node_id > 0 for node in known.observed.nodes):
        return None
    return ReconcilePaused(
        "The engine runs on several nodes, but the desired size has one. Its data cannot go back, so it keeps running "
        "until the cluster is resized to the size that it has.",
        retry_after_seconds=PAUSED_SECONDS,
    )


def _missing_data(known: Reconciliation) -> DataMissing | None:
    """Refuse to replace a cluster that has disappeared, whether with an empty one or from its last restored backup."""
    if not known.desired.requires_data or (known.observed.exists and known.observed.nodes):
        return None
    return DataMissing(
        "This cluster and its data are missing from the region. No empty engine is started in its place. It "
        "resumes if an operator brings the data back. Otherwise, restore a backup into this cluster, or delete it."
    )


def _start_refusal(action: StartEngine, known: Reconciliation) -> ControlPlaneError | None:
    observed, attempts = known.observed, known.attempts
    # A new operation or a retry gets one start, because the files may have been repaired.
    has_tried = known.situation.operation is None or StepKind.START_ENGINE in attempts.tried_steps
    # Damage in one cell must not keep the nodes of another from restarting.
    has_intact_node = any(cell_of(known.desired.size, it) not in observed.damaged_cells for it in action.node_ids)
    if observed.damage and has_tried and not (observed.damaged_cells and has_intact_node):
        return _damage_error(known)
    reason = observed.last_exit or _EARLY_EXIT
    if _counts_starts(known) and attempts.starts >= MAX_ROLLOUT_STARTS:
        return rollout_error(known, reason)
    starts = find_backoff(action, known)
    if starts is None:
        return None
    seconds = (starts.next_at - attempts.now).total_seconds()
    message = f"{reason} Start attempt {starts.count + 1} follows in {seconds:.0f} s."
    return EngineCrashLoop(message, retry_after_seconds=seconds, attempts=starts.count)


def _counts_starts(known: Reconciliation) -> bool:
    """Return whether failed starts end the change. They do not if it may succeed without the node that fails."""
    health = known.health
    were_down = bool(health.down_nodes) and set(health.list_nodes(NodeState.FAULTY)) <= set(health.down_nodes)
    # Restored data needs all nodes until it is served.
    may_succeed = health.serves or (were_down and not known.is_rollout)
    return known.attempts.rollout_deadline is not None and not (known.desired.succeeds_with_majority and may_succeed)


def _damage_error(known: Reconciliation) -> Permanent:
    """Return the error for damaged data. It is permanent, because neither waiting nor a restart helps."""
    if known.is_rollout:
        return rollout_error(known, known.observed.damage)
    return DataDamaged(
        f"{known.observed.damage} The files are kept for an operator to examine. Restore a backup into this cluster. "
        "Without a backup, suspend the cluster, have an operator repair its files, and resume it; or delete it."
    )


def _too_small(known: Reconciliation) -> ResizeFailed | None:
    """Refuse a smaller size as soon as a node lacks memory with it. Until the deadline, clients would be rejected."""
    is_short = any(node.lacks_memory and node.digest == known.desired.digest for node in known.observed.nodes)
    if is_short and known.resize and known.resize.added_memory_mib < 0:
        return ResizeFailed("The cluster’s data does not fit into the smaller memory.")
    return None


def _lost_node_before_restore(known: Reconciliation) -> Permanent | None:
    """End a restore that lacks a node before it has stopped any. It would keep that node from restarting."""
    if not known.is_rollout or known.desired.requires_data or known.attempts.rollout_deadline is not None:
        return None
    health, observed = known.health, known.observed
    lost = [it for it in health.missing_for_restore if it in health.down_nodes or not observed.node(it).running]
    if not lost or any(node.has_desired_data and node.running for node in observed.nodes):
        return None
    if StepKind.STOP_ENGINE in known.attempts.tried_steps:
        return None
    return rollout_error(known, f"{describe_missing(lost)} A restore needs all nodes, so try again when all are back.")


def _lasting_fault(known: Reconciliation) -> Permanent | None:
    since = known.attempts.failing_since
    if since is None or known.attempts.now - since < MAX_KNOWN_FAULT or not has_known_fault(known):
        return None
    if node_ids := _list_unstartable_nodes(known):
        return rollout_error(known, f"{describe_missing(node_ids)} {known.observed.waits_for}".rstrip())
    return rollout_error(known, known.observed.waits_for)


def rollback_discards_work(kind: OperationKind | None, *, nodes: int) -> bool:
    """Return whether a rollback returns to a copy of the data, which lacks the work since the engine's restart."""
    data = declaration_of(kind).rollback_data
    return data is RollbackData.COPY or (data is RollbackData.COPY_ON_SINGLE_NODE and nodes == 1)


def rollout_error(known: Reconciliation, reason: str) -> Permanent:
    """Return the error that rolls back the open rollout or resize. It says what becomes of the data."""
    rollout = known.situation.rollout
    declared = declaration_of(known.situation.operation)
    way_out = f" {declared.way_out}" if known.health.missing_nodes and declared.way_out else ""
    if rollout is None and known.resize:
        return ResizeFailed(reason)
    has_restarted = known.attempts.rollout_deadline is not None
    if not declared.backup_first or rollout is None:
        discarded = f" {DISCARDED_WORK}" if has_restarted else ""
        return RestoreFailed(f"{reason} The cluster is rolled back to its previous data.{discarded}{way_out}")
    rollback = f"{reason} The cluster is rolled back to {rollout.previous_release}"
    if known.observed.data_loss is not None:
        return UpgradeFailed(f"{rollback}.")
    if has_restarted and rollback_discards_work(known.situation.operation, nodes=known.desired.size.nodes):
        return UpgradeFailed(f"{rollback}, with its previous data. {DISCARDED_WORK}")
    return UpgradeFailed(f"{rollback}, and keeps its data.")
