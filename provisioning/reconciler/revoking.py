"""Follow a revocation until every node that may take clients has confirmed it."""

from __future__ import annotations

from provisioning import selectors as read
from provisioning.domain.cells import is_majority_of_each_cell
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.health import NodeState
from provisioning.domain.releases import Feature, supports
from provisioning.domain.revocations import has_revoked, has_token_version
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.planner import Wait
from provisioning.services import ReconcileResult
from tenants.services.revocations import revoke_all_tokens

_UNDELIVERED = "Not every node that may take clients has confirmed the revocation."


def advance(inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult) -> ReconcileResult:
    """Report the progress of a revocation. `engine_access` delivers it, and the planner restarts older engines."""
    if inputs.desired.lifecycle is not Lifecycle.RUNNING and change.is_complete:
        return ReconcileResult(observed, None)
    if _lacks_entry(inputs):
        revoke_all_tokens(inputs.row.audience_id, names_credentials=True)
        return ReconcileResult(observed, Wait(StepKind.DELIVER_REVOCATION))
    if change.action is not None and _waits_for_restart(inputs, observed, change):
        return ReconcileResult(
            observed,
            change.action,
            executed=change.executed,
            error_code=change.error_code,
            error_message=change.error_message,
            waits_for=change.waits_for,
            due_in_seconds=change.due_in_seconds,
        )
    if _is_enforced(inputs, observed):
        return ReconcileResult(observed, None)
    waits_for = f"{_UNDELIVERED} {observed.management_failure or observed.waits_for}".rstrip()
    return ReconcileResult(observed, Wait(StepKind.DELIVER_REVOCATION), waits_for=waits_for)


def _lacks_entry(inputs: read.ReconcileInput) -> bool:
    """Return whether Flowplane 0.4.0 has accepted the revocation. It counted on a restart, and left nothing to send."""
    operation = next(it for it in inputs.side_operations if it.kind == OperationKind.REVOKE_ACCESS)
    _, version = operation.changes["access_epoch"]
    return version > inputs.desired.revocation.version and supports(inputs.row.release_id, Feature.LIVE_REVOCATION)


def _is_enforced(inputs: read.ReconcileInput, observed: ObservedCluster) -> bool:
    """Return whether every reachable node has revoked. A node that does not run gets the version with its start."""
    desired = inputs.desired
    revoked = {node.node_id for node in observed.nodes if node.running and has_revoked(desired, node)}
    others = [node for node in observed.nodes if node.running and node.node_id not in revoked]
    if any(node.responds or node.healthy for node in others):
        return False
    return not others or is_majority_of_each_cell(desired.size, revoked)


def _waits_for_restart(inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult) -> bool:
    """Return whether an older engine is restarting for the revocation. A restart that a fault holds up comes later."""
    if all(supports(node.release, Feature.LIVE_REVOCATION) for node in observed.nodes if node.release):
        return False
    health = inputs.assess(observed)
    is_short = isinstance(change.action, Wait) and bool(health.list_nodes(NodeState.SHORT))
    if health.serves and (health.down_nodes or is_short) and _is_enforced(inputs, observed):
        return False
    is_outdated = any(node.running and not has_token_version(inputs.desired, node) for node in observed.nodes)
    return is_outdated or not health.can_spare_node
