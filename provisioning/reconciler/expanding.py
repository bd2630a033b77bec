"""Expand a cluster's disks while it serves, and give the history its share of them."""

from __future__ import annotations

import logging
from dataclasses import replace

from common.errors import Permanent, Temporary
from provisioning import executor, policy, services
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.backends.engine.node import Node
from provisioning.domain.cells import cell_of
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.operator_notes import word_error
from provisioning.domain.releases import Feature, supports
from provisioning.domain.sizing import history_limit_mib
from provisioning.domain.spec import DesiredCluster, ObservedCluster
from provisioning.errors import NoCapacity, ResizeFailed
from provisioning.planner import Wait
from provisioning.policy.actions import maintenance_or_pause
from provisioning.services import ReconcileResult, requested_disks

logger = logging.getLogger(__package__)

_WAITING = Wait(StepKind.EXPAND_DISK)
_AWAITS_UPGRADE = "The disks have grown. The history gets its share once the nodes are upgraded."
_LACKS_UPGRADE = (
    "The disks have grown, and are billed. But the cluster has gone back to a release whose history gets its share "
    "only when a node starts. Restart or upgrade the cluster."
)


def advance(inputs: read.ReconcileInput, observed: ObservedCluster, change: ReconcileResult) -> ReconcileResult:
    """Advance the open expansion. A node that is down holds it up only if the cluster does not serve without it."""
    policy.enforce(maintenance_or_pause(inputs.situation))
    operation = next(it for it in inputs.side_operations if it.kind == OperationKind.EXPAND_DISK)
    disk_mib = operation.changes["disk_mib"][1]
    manifest = {**inputs.desired.manifest, "disk_mib": str(disk_mib)}
    desired = replace(inputs.desired, expanded_disk_mib=disk_mib, manifest=manifest)
    awaited = requested_disks.list_awaited_nodes(inputs, observed, has_acted=change.executed)
    backend = executor.backend_of(inputs.row.region_id, inputs.row.region.backend)
    services.record_action()
    requested_disks.record_request(operation)
    try:
        waits_for = backend.expand_disks(desired, awaited, fencing_token=inputs.row.fencing_token)
    except (NoCapacity, ResizeFailed) as error:
        message = word_error(error.code, error.message)
        return ReconcileResult(observed, _WAITING, error_code=error.code, error_message=message, is_permanent=True)
    if waits_for := waits_for or observed.management_failure:
        return ReconcileResult(observed, _WAITING, waits_for=waits_for)
    # Until an upgrade has its backup, the desired release is still the earlier one.
    if not supports(desired.release.version, Feature.DISK_EXPANSION) and not inputs.awaits_upgrade_backup:
        # No wait can help, and an expansion has promised to restart nothing.
        requested_disks.record_arrival(inputs.row, disk_mib)
        raise ResizeFailed(_LACKS_UPGRADE)
    if not all(supports(node.release, Feature.DISK_EXPANSION) for node in observed.nodes if node.responds):
        # The upgrade must start its nodes with this disk, or a local region would take the space back.
        requested_disks.record_arrival(inputs.row, disk_mib)
        is_timely = inputs.situation.operation is OperationKind.UPGRADE and not change.deadline.has_passed(inputs.now)
        return ReconcileResult(observed, _WAITING, waits_for=_AWAITS_UPGRADE, pauses_deadline=is_timely)
    _raise_history_limits(desired, backend, observed)
    return ReconcileResult(observed, None)


def sync_nodes(desired: DesiredCluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Tell the nodes that have missed an expansion. A pod keeps its first settings when its node comes back."""
    try:
        _raise_history_limits(desired, backend, observed)
    except (Temporary, Permanent) as error:
        logger.warning("raising the history's limit failed: %s", error.code, extra={"cluster_id": desired.cluster_id})


def _raise_history_limits(desired: DesiredCluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    limit_mib = history_limit_mib(desired.expanded_disk_mib)
    for node in observed.nodes:
        if node.responds and node.history_limit_mib is not None and node.history_limit_mib < limit_mib:
            client = backend.reach_node(desired.cluster_id, node.node_id, cell_of(desired.size, node.node_id))
            Node(client).set_history_limit(limit_mib)
