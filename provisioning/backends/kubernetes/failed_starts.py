"""Find the pods that earlier values of their region keep from starting. Pure.

Kubernetes never replaces a pod by itself, and a rolling restart waits for the pod that is down. But a process that has
never been ready holds nothing that its volume lacks, so its pod can be replaced at any time, during any operation.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import cached_property

from provisioning.backends.kubernetes.data_checks import would_lose_data
from provisioning.backends.kubernetes.objects.kinds import meta
from provisioning.backends.kubernetes.objects.pods import Pod, parse_time
from provisioning.backends.kubernetes.pod_settings import are_untried, has_outdated_settings
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster, DesiredRelease, Lifecycle

# A start takes a few seconds, and several times that on a busy machine.
LATE_SECONDS = 30.0
# A process that runs gets longer, because it may be loading much data.
NEVER_READY_SECONDS = 120.0
# Pulling an image or attaching a volume can take minutes, and the pod's status shows no obstacle meanwhile.
SLOW_START_SECONDS = 300.0
FAILED_START_DRIFT = "a pod has not started with the region's earlier values"


class FailedStarts:
    """The failed starts of one cluster. `pods` are by node id."""

    def __init__(self, desired: DesiredCluster, workload: Workload, start_digest: str) -> None:
        self._desired = desired
        self._workload = workload
        self._start_digest = start_digest
        self.pods: Mapping[int, Pod] = {
            node_id: pod
            for node_id, pod in workload.staying_pods.items()
            if has_outdated_settings(pod, workload, start_digest)
            and self._has_failed(pod)
            and not would_lose_data(desired, workload, node_id)
        }

    @property
    def need_repair(self) -> bool:
        """Whether a repair must renew the templates for `started_state`, and replace `pods`."""
        if self._desired.lifecycle is not Lifecycle.RUNNING or self._workload.is_stopped:
            return False
        cells = self._workload.cells
        if not self.pods and not any(map(self._has_refused_pod, cells)):
            return False
        # Any other change reaches a template only when the planner restarts a node, which then begins with `pods`.
        return all(cell.template.is_current(self.started_state) for cell in cells)

    @cached_property
    def started_state(self) -> DesiredCluster:
        """The desired state, but with the earlier release and data while a rollout has not stopped a node yet.

        Such a rollout may need all nodes before it stops any, and would wait for the failed pod until its rollback.
        """
        desired, template = self._desired, self._workload.template
        is_stopping = any(not cell.replicas for cell in self._workload.cells)
        if not desired.may_roll_back or template.is_current(desired) or template.data is None or is_stopping:
            return desired
        return replace(desired, release=DesiredRelease(template.release), data=template.data)

    def _has_refused_pod(self, cell: Workload) -> bool:
        """Return whether the controller has tried in vain to create a pod from a template with earlier values."""
        status = (cell.stateful_set or {}).get("status") or {}
        has_noticed = not cell.is_change_unseen and status.get("replicas", 0) < len(cell.requested_nodes)
        lacks_pod = bool(set(cell.requested_nodes) - cell.pods.keys())
        return has_noticed and lacks_pod and has_outdated_settings(cell.template, self._workload, self._start_digest)

    def _has_failed(self, pod: Pod) -> bool:
        """A pod that is merely starting stays. While Flowplane restarts, two workers may disagree about the values."""
        now = self._workload.read_at
        # The process on a silent machine may still run.
        if pod.is_machine_silent:
            return False
        # The earlier values may yet get a machine, whereas the present ones are known not to.
        if self._desired.unsuited_settings == self._start_digest:
            return False
        if pod.is_engine_up:
            return pod.starting_seconds(now) > NEVER_READY_SECONDS
        age = now - parse_time(str(meta(pod.raw)["creationTimestamp"]))
        has_obstacle = bool(pod.explain_obstacle())
        if not are_untried(self._desired, self._start_digest):
            return has_obstacle or age.total_seconds() > LATE_SECONDS
        # An obstacle may pass within moments, whereas untried values may never work.
        has_tried_values = pod.settings_digest == self._desired.tried_settings
        return age.total_seconds() > (SLOW_START_SECONDS if has_tried_values and not has_obstacle else LATE_SECONDS)
