"""Leaves revocations for the next pod of a stopped or sleeping node. The chart passes them on as a setting."""

from __future__ import annotations

from uuid import UUID

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import STATEFUL_SET, annotations_in
from provisioning.backends.kubernetes.objects.names import ENGINE, namespace_of
from provisioning.backends.kubernetes.workload import read_workload

REVOCATIONS = "flowplane.dev/revocations"


def leave_revocations(api: Api, cluster_id: UUID, content: str) -> None:
    """Write them into the pod template, which restarts nothing. They may stay there, because none ever expires."""
    workload = read_workload(api, cluster_id)
    is_stopped = workload.stateful_set is not None and not workload.replicas
    if is_stopped and annotations_in(workload.template.raw).get(REVOCATIONS) != content:
        template = {"metadata": {"annotations": {REVOCATIONS: content}}}
        api.merge(STATEFUL_SET, namespace_of(cluster_id), ENGINE, {"spec": {"template": template}})
