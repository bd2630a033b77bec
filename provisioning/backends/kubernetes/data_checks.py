"""Refuse the starts and restarts that would lose a cluster's data or mix two versions of it. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from common.errors import Temporary
from provisioning.backends.kubernetes.objects.kinds import meta
from provisioning.backends.kubernetes.objects.names import cell_in
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.cells import cell_of
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster, Lifecycle
from provisioning.errors import DataMissing


def require_safe_start(desired: DesiredCluster, workload: Workload) -> None:
    """Check that new pods may run.

    Raises:
        Temporary: they would share the clients with running pods, but not their log.
        DataMissing: most of them would get an empty volume, and their release would serve nevertheless.
    """
    copies = desired.size.replication_factor
    pods = workload.awaited_pods.values()
    if any(pod.copies != copies or pod.is_single != (desired.size.nodes == 1) for pod in pods):
        raise Temporary("A single node cannot run beside others. The nodes start once the old ones have stopped.")
    if desired.size.nodes > 1 and not all(pod.has_data(desired.data) for pod in pods):
        raise Temporary("Nodes still run on the previous data. The others start once these have stopped.")
    resumes_replicas = desired.requires_data and workload.is_stopped and workload.template.copies == copies > 1
    if not resumes_replicas or supports(desired.release.version, Feature.LOSS_DETECTION):
        return
    if sum(node_id not in workload.node_claims for node_id in range(copies)) > copies // 2:
        raise DataMissing(
            "The volumes of most nodes are missing, and Flowplane does not start the nodes on empty ones. An operator "
            "may bring them back. Otherwise restore a backup into this cluster, or delete it."
        )


def would_lose_data(desired: DesiredCluster, workload: Workload, node_id: int) -> bool:
    """Return whether most claims in a node's cell were deleted. Such a claim lasts only as long as its pod."""
    copies = workload.template.copies
    claims = (claim for owner, claim in workload.node_claims.items() if owner < workload.template.cells * copies)
    deleted = Counter(cell_in(claim) for claim in claims if meta(claim).get("deletionTimestamp"))
    return desired.requires_data and deleted[cell_of(desired.size, node_id)] > copies // 2


def require_safe_restart(desired: DesiredCluster, workload: Workload, node_ids: Iterable[int]) -> None:
    """Raise `Temporary` if the restart of these nodes would lose data."""
    if any(would_lose_data(desired, workload, node_id) for node_id in node_ids):
        raise Temporary(
            with_note(
                "The engine is not restarted, because its region would then delete its data. An operator must act.",
                "Its volume claims are being deleted. Follow the runbook: “Lost data”.",
            )
        )


def is_rolling_stop(desired: DesiredCluster, workload: Workload, node_ids: frozenset[int]) -> bool:
    """Return whether these nodes can be replaced while the others keep running.

    The ids alone do not tell: a pod may have appeared since the planner chose to stop all that it saw.
    """
    if desired.lifecycle is not Lifecycle.RUNNING or workload.is_stopped:
        return False
    staying = workload.staying_pods
    if staying and node_ids.isdisjoint(staying):
        # Their pods are ending already. One on an unreachable machine never ends, and must not stop the others.
        return True
    if not all(pod.has_data(desired.data) for pod in workload.awaited_pods.values()):
        return False
    if staying.keys() - node_ids and not workload.awaits_restart(desired):
        # Nothing changes, as in the restart of a hung node, so the replacements can run beside the others.
        return True
    is_minority = len(staying.keys() & node_ids) <= desired.size.replication_factor // 2
    return desired.size.replication_factor > 1 and is_minority and bool(workload.live_pods.keys() - node_ids)
