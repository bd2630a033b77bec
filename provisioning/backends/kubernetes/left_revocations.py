"""Leaves revocations for the next pod of a stopped or sleeping node. The chart passes them on as a setting."""

from __future__ import annotations

from uuid import UUID

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import POD, STATEFUL_SET, annotations_in, name_in
from provisioning.backends.kubernetes.objects.names import ENGINE, namespace_of
from provisioning.backends.kubernetes.workload import read_workload

REVOCATIONS = "flowplane.dev/revocations"


def leave_revocations(api: Api, cluster_id: UUID, content: str) -> None:
    """Write them into the pod template, which restarts nothing. They may stay there, because none ever expires."""
    workload = read_workload(api, cluster_id)
    pod = workload.live_pods.get(0)
    if workload.stateful_set is None or (workload.replicas and pod and pod.is_ready):
        return
    change = {"metadata": {"annotations": {REVOCATIONS: content}}}
    if annotations_in(workload.template.raw).get(REVOCATIONS) != content:
        api.merge(STATEFUL_SET, namespace_of(cluster_id), ENGINE, {"spec": {"template": change}})
    # A pod may wait long for its machine or its volume, and reads its settings only when its container starts.
    if pod and not pod.is_stopping and annotations_in(pod.raw).get(REVOCATIONS) != content:
        api.merge(POD, namespace_of(cluster_id), name_in(pod.raw), change)
