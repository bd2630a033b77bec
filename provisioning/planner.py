"""Choose the next action from the desired and the observed state alone. This module has no side effects.

The planner is level-triggered. It never sees the triggering event, so a lost or repeated one cannot change the result.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from typing import assert_never

from flowplane_shared.sleep import SleepPhase
from provisioning.domain import restarts
from provisioning.domain.cells import cell_of, count_cells, count_majorities
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.enums import StepKind
from provisioning.domain.health import Health, assess
from provisioning.domain.spec import (
    STOP_GRACE_SECONDS,
    DesiredCluster,
    Lifecycle,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
    TaskState,
)

NodeIds = tuple[int, ...]


@dataclass(frozen=True, slots=True)
class PrepareRelease:
    """Start fetching and unpacking the desired release."""

    step: StepKind = StepKind.PREPARE_RELEASE


@dataclass(frozen=True, slots=True)
class TakeBackup:
    """Start the pending backup."""

    step: StepKind = StepKind.TAKE_BACKUP


@dataclass(frozen=True, slots=True)
class RestoreData:
    """Start downloading the backup's data, next to the data that the engine is using."""

    step: StepKind = StepKind.RESTORE_DATA


@dataclass(frozen=True, slots=True)
class StartEngine:
    """Configure and start these nodes."""

    node_ids: NodeIds
    step: StepKind = StepKind.START_ENGINE


@dataclass(frozen=True, slots=True)
class StopEngine:
    """Stop these nodes gracefully, or kill them once the grace period is over."""

    node_ids: NodeIds
    step: StepKind = StepKind.STOP_ENGINE


@dataclass(frozen=True, slots=True)
class RepairDrift:
    """Restore the objects of a running cluster to the desired state, without restarting a node."""

    step: StepKind = StepKind.REPAIR_DRIFT


@dataclass(frozen=True, slots=True)
class RetireNodes:
    """Stop nodes beyond the desired number, and delete their data. They hold no replica of the log."""

    node_ids: NodeIds
    step: StepKind = StepKind.RETIRE_NODES


@dataclass(frozen=True, slots=True)
class DiscardPrevious:
    """Delete the rollback data after a successful rollout."""

    step: StepKind = StepKind.DISCARD_PREVIOUS


@dataclass(frozen=True, slots=True)
class SetFreeze:
    """Ask a node to freeze its cluster for a move, or to unfreeze it. `step` says which."""

    node_id: int
    number: int
    step: StepKind


@dataclass(frozen=True, slots=True)
class ContinueAfterLoss:
    """Tell a surviving node that an operator has given up the lost data. The node then exits, and starts again."""

    node_id: int
    is_last: bool
    step: StepKind = StepKind.CONTINUE


@dataclass(frozen=True, slots=True)
class Wait:
    """Do nothing and observe again later, because a step is still in progress."""

    step: StepKind


@dataclass(frozen=True, slots=True)
class RemoveCluster:
    """Remove the engine and its data."""

    step: StepKind = StepKind.REMOVE


@dataclass(frozen=True, slots=True)
class FinishDeletion:
    """Soft-delete the row once nothing is left in the region, like a Kubernetes finalizer."""

    step: StepKind = StepKind.FINISH_DELETION


@dataclass(frozen=True, slots=True)
class StopFormerEngine:
    """Stop the former engine permanently. Only the owner can request this; `next_action` never returns it."""

    step: StepKind = StepKind.STOP_FORMER


@dataclass(frozen=True, slots=True)
class DeleteFormerData:
    """Delete the former engine's data. Only the owner can request this; `next_action` never returns it."""

    step: StepKind = StepKind.DELETE_FORMER


Action = (
    PrepareRelease
    | TakeBackup
    | RestoreData
    | StartEngine
    | StopEngine
    | RepairDrift
    | RetireNodes
    | DiscardPrevious
    | SetFreeze
    | ContinueAfterLoss
    | Wait
    | RemoveCluster
    | FinishDeletion
    | StopFormerEngine
    | DeleteFormerData
)


class SleepAction(Enum):
    """What the sleep of an unused cluster needs. It belongs to no operation, and so has no step."""

    SEND_SETTING = auto()
    SLEEP = auto()
    WAKE = auto()


def next_action(desired: DesiredCluster, observed: ObservedCluster, health: Health | None = None) -> Action | None:
    """Return the single next action that brings `observed` closer to `desired`; None means converged.

    Without `health`, the planner knows only this observation, in which no node has been down or hung for long.
    """
    match desired.lifecycle:
        case Lifecycle.DELETED:
            if observed.exists:
                return RemoveCluster()
            return FinishDeletion()
        case Lifecycle.SUSPENDED:
            return _plan_suspended(desired, observed)
        case Lifecycle.RUNNING:
            health = health or assess(desired, observed)
            return _plan_freeze(desired, observed, health) or _plan_running(desired, observed, health)
        case _:
            assert_never(desired.lifecycle)


def is_settled(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> bool:
    """Return whether the open change is complete on the nodes that are left, although the planner tends the others."""
    # A waking node counts as healthy, but has yet to prove it.
    if observed.frozen_for or observed.data is not TaskState.DONE or observed.sleep.is_away:
        return False
    return _runs_on_majority(desired, observed, health) and _plan_last_steps(desired, observed, health) is None


def plan_backup(observed: ObservedCluster, health: Health) -> Action | None:
    """Return the next action for the pending backup. A majority has every acknowledged record."""
    if observed.backup is TaskState.DONE:
        return None
    if observed.backup is TaskState.RUNNING or not health.serves:
        return Wait(StepKind.TAKE_BACKUP)
    return TakeBackup()


def plan_sleep(desired: DesiredCluster, observed: ObservedCluster, *, is_needed: bool) -> SleepAction | None:
    """Return what to do before the next action. A cluster that is to stop is stopped in its sleep.

    `is_needed` says whether Flowplane has anything to do with the cluster.
    """
    sleep = observed.sleep
    if sleep.phase is None or desired.lifecycle is not Lifecycle.RUNNING:
        return None
    may_sleep = observed.lets_sleep(desired) and not is_needed
    if sleep.is_away and not may_sleep:
        return SleepAction.WAKE
    if desired.sleeps_when_unused == (sleep.phase is SleepPhase.OFF):
        return SleepAction.SEND_SETTING
    if may_sleep and sleep.is_due:
        return SleepAction.SLEEP
    return None


def is_applied(desired: DesiredCluster, observed: ObservedCluster) -> bool:
    """Return whether all desired nodes respond with the desired configuration, healthy or not."""
    return all(node.responds and node.digest == desired.digest for node in _observed_nodes(desired.node_ids, observed))


def count_cells_with_data(desired: DesiredCluster, observed: ObservedCluster) -> int:
    """Return how many cells this observation shows to have data. None of them may start empty again."""
    are_all_healthy = all(observed.node(node_id).healthy for node_id in desired.node_ids)
    if observed.available and are_all_healthy and is_applied(desired, observed):
        return desired.size.cells
    count = len(desired.cells_with_data) if observed.available or desired.requires_data else 0
    count = max(count, count_cells(desired.size, observed.open_partitions))
    # After a restart, the first cell counts a new one's partition as open only once it has heard from that cell.
    # Nodes without a log server, which an earlier size may have left, have the ids of a second cell.
    has_cells = any(node.cells > 1 and desired.is_in_new_cell(node.node_id) for node in observed.nodes)
    while has_cells and count + 1 in observed.serving_cells:
        count += 1
    return count


def _plan_suspended(desired: DesiredCluster, observed: ObservedCluster) -> Action | None:
    """Stop all nodes. Unreachable ones end when their machine is back, and cannot serve if they are a minority."""
    running = [node for node in observed.nodes if node.running]
    reachable = restarts.list_reachable(running)
    if any(not node.stopping for node in running):
        return _stop_nodes(running, StepKind.STOP_ENGINE)
    if reachable:
        return _stop_nodes(reachable, StepKind.STOP_ENGINE)
    if count_majorities(desired.size, [node.node_id for node in running]) == 0:
        return None
    return Wait(StepKind.STOP_ENGINE)


def _plan_freeze(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> Action | None:
    """Freeze the engine for a move, or unfreeze an engine that no move needs frozen.

    The engine therefore serves again however its move has ended.
    """
    move_number = desired.placement.frozen_for
    if move_number:
        if health.is_whole and not observed.is_frozen_for(move_number):
            return SetFreeze(0, move_number, StepKind.FREEZE)
        return None
    for node in observed.nodes:
        # A higher number belongs to a move that began after this desired state was read.
        if 0 < node.frozen_for <= desired.spec_generation and (node.healthy or node.has_caught_up):
            return SetFreeze(node.node_id, node.frozen_for, StepKind.UNFREEZE)
    return None


def _plan_running(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> Action | None:
    if observed.drift and any(node.running and not node.stopping for node in observed.nodes):
        # Repair first. Drift can leave running nodes unreachable or exposed, and a repair needs no release or capacity.
        return RepairDrift()
    if observed.data is not TaskState.DONE:
        return _plan_restore(observed)
    # A person's decision about lost data goes first. It is carried out within moments.
    is_ready = observed.release is ReleaseState.READY and desired.loss_accepted_at is None
    if is_ready and (action := _plan_urgent_restart(desired, observed, health)):
        return action
    if is_ready and (node := restarts.next_in_intact_cell(desired, observed)):
        return StopEngine((node.node_id,), StepKind.ROLLING_RESTART)
    # If a node has other data than desired, a restore is in progress. That restore replaces the surviving data too.
    if observed.data_loss is not None and all(node.has_desired_data for node in observed.nodes):
        return _plan_after_loss(desired, observed, health, observed.data_loss)
    # The backup before a change needs only a majority, even if the change itself will have to wait.
    awaits_start = any(not observed.node(it).running for it in desired.node_ids if it not in health.down_nodes)
    is_faulty = not health.is_whole and not awaits_start and not desired.placement.frozen_for
    if desired.backup is not None and is_faulty and isinstance(plan_backup(observed, health), TakeBackup):
        return TakeBackup()
    if _runs_on_majority(desired, observed, health):
        action = _plan_last_steps(desired, observed, health)
        if action is not None and not isinstance(action, Wait):
            return action
    return _plan_nodes(desired, observed, health)


def _plan_urgent_restart(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> Action | None:
    """Restart a node that hangs, has failed to start or accepts revoked tokens, even if no node can be spared."""
    if restarts.needs_full_restart(desired, observed) or observed.data_loss is not None:
        return None
    if (node_id := restarts.find_hung(desired, observed, health)) is not None:
        return StopEngine((node_id,), StepKind.RESTART_HUNG)
    if (node_id := restarts.find_failed_start(desired, observed)) is not None:
        return StopEngine((node_id,), StepKind.ROLLING_RESTART)
    if (node_id := restarts.next_to_revoke(desired, observed, health)) is not None:
        return StopEngine((node_id,), StepKind.ROLLING_RESTART)
    return None


def _runs_on_majority(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> bool:
    """Return whether all nodes but those that are down serve as desired, and the open change needs no more."""
    # A single node that is short of room with a restore or a new size is better off with what it had before.
    serves = health.serves and (observed.available or not desired.may_roll_back)
    if not desired.succeeds_with_majority or not serves:
        return False
    if desired.is_resizing and any(node.is_new for node in health.nodes):
        return False
    remaining = [node for node in health.nodes if not node.is_down]
    outdated = restarts.list_outdated(desired, _observed_nodes((node.node_id for node in remaining), observed))
    return not outdated and all(node.state.is_serving for node in remaining)


def _plan_after_loss(desired: DesiredCluster, observed: ObservedCluster, health: Health, loss: DataLoss) -> Action:
    """After most nodes have lost their data, wait for a person's decision and then carry it out.

    No further node of that cell is stopped meanwhile, because a node's memory may hold records that no disk has.
    """
    nodes = _observed_nodes(desired.node_ids, observed)
    is_accepted = loss.is_accepted(desired.decision_about(loss))
    if is_accepted:
        # Another cell may be waiting for a decision of its own.
        nodes = [node for node in nodes if cell_of(desired.size, node.node_id) == loss.cell]
    if stopping := [node for node in restarts.list_reachable(nodes) if node.stopping]:
        return _stop_nodes(stopping, StepKind.STOP_ENGINE)
    if is_accepted and loss.lacks_folders:
        return StartEngine(tuple(node.node_id for node in nodes), StepKind.CONTINUE)
    if absent := tuple(node.node_id for node in nodes if not node.running):
        return StartEngine(_next_to_start(absent, desired, observed, health))
    if not is_accepted:
        return Wait(StepKind.AWAIT_HEALTHY)
    # A node that does not respond may be the one that was last told to continue, and may still be preparing its data.
    if loss.next_node is None or not all(node.responds for node in nodes):
        return Wait(StepKind.CONTINUE)
    return ContinueAfterLoss(loss.next_node, is_last=loss.surviving_nodes == (loss.next_node,))


def _plan_nodes(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> Action | None:
    nodes = restarts.list_due_nodes(desired, observed)
    running = restarts.list_reachable(nodes)
    outdated = restarts.list_outdated(desired, nodes)
    absent = tuple(node.node_id for node in nodes if not node.running)
    stopping = [node for node in running if node.stopping]
    if not outdated and not absent and not stopping:
        if len(nodes) < desired.size.nodes:
            return Wait(StepKind.ROLLING_RESTART)
        if not health.is_whole or not all(node.responds for node in nodes):
            return Wait(StepKind.AWAIT_HEALTHY)
        return _plan_last_steps(desired, observed, health)
    # Outdated nodes keep serving until their replacements are ready to start.
    if observed.release is not ReleaseState.READY:
        return _plan_release(observed)
    if restarts.needs_full_restart(desired, observed):
        return _plan_full_restart(desired, observed, health)
    step = _choose_start_step(desired, nodes)
    if stopping:
        if desired.size.replication_factor == 1:
            step = StepKind.STOP_ENGINE
        return _stop_nodes(stopping, step)
    if absent:
        return StartEngine(_next_to_start(absent, desired, observed, health), step)
    next_node = restarts.next_to_replace(desired, observed)
    if next_node is None:
        return Wait(step)
    return StopEngine((next_node.node_id,), step)


def _plan_full_restart(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> Action:
    """Stop all nodes. A change that needs them all to start again does not begin while one is missing."""
    nodes = restarts.list_to_stop_together(desired, observed)
    has_begun = all(node.stopping for node in nodes)
    missing = health.missing_nodes if desired.requires_data else health.missing_for_restore
    if desired.may_roll_back and missing and not has_begun and not any(it.is_single for it in nodes):
        return Wait(StepKind.STOP_ENGINE)
    return _stop_nodes(nodes, StepKind.STOP_ENGINE)


def _plan_last_steps(desired: DesiredCluster, observed: ObservedCluster, health: Health) -> Action | None:
    """Return the next action for a cluster that serves with the desired configuration."""
    if desired.is_resizing and observed.lacks_disk:
        return Wait(StepKind.AWAIT_HEALTHY)
    surplus = [node for node in observed.nodes if node.node_id not in desired.node_ids]
    if not all(node.is_unreachable for node in surplus):
        return RetireNodes(tuple(node.node_id for node in surplus))
    # An earlier engine's backup may bring monitors. All its data is served, and nobody may be there to delete them.
    is_held = observed.is_held_by_monitors(desired) or bool(health.down_nodes)
    # Surplus nodes are retired first, because added partitions stay closed while any node runs fewer partitions.
    if 0 < observed.open_partitions < desired.size.partitions and (desired.is_resizing or not is_held):
        return Wait(StepKind.AWAIT_HEALTHY)
    if desired.backup is not None and (action := plan_backup(observed, health)):
        return action
    # A node that responds but does not serve may be rebuilding its replica, and needs its earlier files until then.
    if observed.keeps_previous and not any(observed.node(node_id).responds for node_id in health.down_nodes):
        return DiscardPrevious()
    return None


def _plan_release(observed: ObservedCluster) -> Action:
    if observed.release is ReleaseState.PREPARING:
        return Wait(StepKind.PREPARE_RELEASE)
    return PrepareRelease()


def _plan_restore(observed: ObservedCluster) -> Action:
    """Fetch the desired data. A running engine serves the previous data until the download is complete."""
    if observed.release is not ReleaseState.READY:
        return _plan_release(observed)
    if observed.data is TaskState.RUNNING:
        return Wait(StepKind.RESTORE_DATA)
    return RestoreData()


def _observed_nodes(node_ids: Iterable[int], observed: ObservedCluster) -> list[ObservedNode]:
    return [observed.node(node_id) for node_id in node_ids]


def _next_to_start(absent: NodeIds, desired: DesiredCluster, observed: ObservedCluster, health: Health) -> NodeIds:
    """Return the nodes to start now.

    A region without capacity for all of them starts none. In a running cluster, nodes that have exited therefore go
    before new ones. Neither a node that is down nor a cell that has to wait for its next start holds up the others.
    """
    absent = tuple(node_id for node_id in absent if node_id not in health.down_nodes) or absent
    absent = tuple(it for it in absent if cell_of(desired.size, it) not in desired.delayed_cells) or absent
    exited = tuple(node.node_id for node in observed.nodes if node.node_id in absent)
    if exited and observed.running:
        return exited
    return absent


def _choose_start_step(desired: DesiredCluster, nodes: list[ObservedNode]) -> StepKind:
    """Return the step of a start. It is a rolling restart if some nodes run, and some have an outdated digest."""
    started = [node for node in nodes if node.running or node.digest]
    if any(node.running for node in nodes) and any(node.digest != desired.digest for node in started):
        return StepKind.ROLLING_RESTART
    return StepKind.START_ENGINE


def _stop_nodes(nodes: list[ObservedNode], step: StepKind) -> Action:
    in_grace_period = all(node.stopping and node.stopping_seconds < STOP_GRACE_SECONDS for node in nodes)
    if in_grace_period:
        return Wait(step)
    return StopEngine(tuple(node.node_id for node in nodes), step)
