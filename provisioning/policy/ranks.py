"""Whether a request may end the cluster's rollout or move. Any other change yields to the latest request."""

from __future__ import annotations

from provisioning.domain.health import NodeState
from provisioning.domain.releases import version_order
from provisioning.domain.situation import Rollout, Situation
from provisioning.errors import OperationInProgress
from provisioning.policy.declaration import Declaration, Rank
from provisioning.policy.kinds import declaration_of, is_change


def rank_refusal(declared: Declaration, situation: Situation) -> OperationInProgress | None:
    """Return why a request has to wait for the open rollout or move, or None."""
    if declared.rank in (Rank.BESIDE, Rank.URGENT):
        return None
    if declared.rank is Rank.CURE and _is_held_up(situation):
        return None
    if is_leaving_region(situation) and not declared.ends_move:
        return OperationInProgress("This cluster is moving to another region. Wait for that to finish.")
    rollout = situation.rollout
    if rollout is None or (rollout.has_failed_irreversibly and declared.reads_backup):
        return None
    return _rollout_refusal(rollout, situation)


def is_leaving_region(situation: Situation) -> bool:
    """Return whether a move or a recovery is open that has not switched regions yet."""
    has_arrived = situation.has_switched or situation.is_recovering
    return declaration_of(situation.operation).changes_region and not has_arrived


def _is_held_up(situation: Situation) -> bool:
    """Return whether a fault keeps the rollout or move waiting, and ending it now loses nothing."""
    health, rollout = situation.health, situation.rollout
    if declaration_of(situation.operation).rank is Rank.URGENT:
        return False
    if rollout is not None and rollout.has_restarted:
        # Without replicas, and after a restore, the rollback would discard what the engine has accepted since.
        if not rollout.previous_release or len(health.nodes) == 1:
            return False
        missing = set(health.down_nodes)
    else:
        missing = set(health.missing_nodes).difference(health.list_nodes(NodeState.STOPPED))
    return bool(missing or health.down_nodes or health.list_nodes(NodeState.SHORT))


def _rollout_refusal(rollout: Rollout, situation: Situation) -> OperationInProgress:
    """Refuse a change during a rollout, so that the state to roll back to stays known."""
    previous = rollout.previous_release
    direction = "upgrade" if version_order(previous) < version_order(situation.release) else "downgrade"
    what = f"The {direction} from {previous} to {situation.release}" if previous else "The restore of a backup"
    if is_change(situation.operation):
        return OperationInProgress(f"{what} is in progress. Wait for it to finish, or cancel it while you still can.")
    last_resort = " If it cannot be cancelled, restore a backup." if previous else ""
    return OperationInProgress(f"{what} has failed. Retry or cancel it.{last_resort}")
