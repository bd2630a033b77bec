"""Find the pods that earlier values of their region keep from starting. Pure.

Kubernetes never replaces a pod by itself, and a rolling restart waits for the pod that is down. But a pod whose process
does not run holds nothing that its volume lacks, so it can be replaced at any time, during any operation.
"""

from __future__ import annotations

from collections.abc import Mapping

from provisioning.backends.engine.start_settings import is_outdated
from provisioning.backends.kubernetes.data_checks import would_lose_data
from provisioning.backends.kubernetes.objects.kinds import meta
from provisioning.backends.kubernetes.objects.pods import Pod, parse_time
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster, Lifecycle

# A start takes a few seconds, and several times that on a busy machine.
LATE_SECONDS = 30.0
FAILED_START_DRIFT = "a pod has not started with the region's earlier values"


def has_outdated_settings(pod: Pod, workload: Workload, start_digest: str) -> bool:
    """Return whether a pod or a template has other settings than the region's present ones."""
    misses_store = any(workload.template.store) and not any(pod.store)
    return is_outdated(pod.settings_digest, start_digest, misses_store=misses_store)


def has_failed_start(desired: DesiredCluster, workload: Workload, start_digest: str) -> bool:
    """Return whether earlier values keep a pod from starting, or from being created."""
    if list_failed_pods(desired, workload, start_digest):
        return True
    if not _may_renew_templates(desired, workload):
        return False
    return any(
        has_outdated_settings(cell.template, workload, start_digest)
        for cell in workload.cells
        if not cell.is_change_unseen and set(cell.requested_nodes) - cell.pods.keys()
    )


def list_failed_pods(desired: DesiredCluster, workload: Workload, start_digest: str) -> Mapping[int, Pod]:
    """Return the pods to replace, by node id."""
    if not _may_renew_templates(desired, workload):
        return {}
    return {
        node_id: pod
        for node_id, pod in workload.staying_pods.items()
        if has_outdated_settings(pod, workload, start_digest)
        and _has_failed(pod, workload)
        and not would_lose_data(desired, workload, node_id)
    }


def _may_renew_templates(desired: DesiredCluster, workload: Workload) -> bool:
    """A change of the cluster must not reach a template before the planner restarts a node for it."""
    is_running = desired.lifecycle is Lifecycle.RUNNING and not workload.is_stopped
    return is_running and all(cell.template.is_current(desired) for cell in workload.cells)


def _has_failed(pod: Pod, workload: Workload) -> bool:
    """A pod that is merely starting stays. While Flowplane restarts, two workers may disagree about the values."""
    # The process on a silent machine may still run.
    if pod.is_engine_up or pod.is_machine_silent:
        return False
    if pod.explain_obstacle():
        return True
    age = workload.read_at - parse_time(str(meta(pod.raw)["creationTimestamp"]))
    return age.total_seconds() > LATE_SECONDS
