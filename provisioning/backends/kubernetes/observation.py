"""Derive a cluster's observed state from its objects. Pure: `observer` does the reading."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from provisioning.backends.engine.node import DAMAGE_MESSAGE, DAMAGED_EXIT, NodeStatus, explain_failed_restore
from provisioning.backends.kubernetes.kinds import Object, meta
from provisioning.backends.kubernetes.pods import STARTING_MESSAGE, format_message, parse_time
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import Workload
from provisioning.spec import DesiredCluster, Endpoint, ObservedCluster, ObservedNode, ReleaseState, TaskState

# On some networks the API server cannot reach pods. A pod that has been ready this long counts as healthy anyway.
TRUST_READINESS_SECONDS = 30.0
# The edge kinds that expose the cluster's own Service, and the field with the port that clients use.
SERVICE_EDGES = {"nodePort": "nodePort", "loadBalancer": "port"}
# A start takes a few seconds, and several times that on a busy machine.
LATE_SECONDS = 30.0
# Namespace, StatefulSet, pods, claims, node status, and one list per kind. A test checks this count.
OBSERVE_REQUESTS = 13
_UNIX_EPOCH = datetime.fromtimestamp(0, UTC)
# The conditions that Kubernetes sets to True when a namespace's deletion is blocked.
_BLOCKING_CONDITIONS = (
    "NamespaceDeletionDiscoveryFailure",
    "NamespaceDeletionGroupVersionParsingFailure",
    "NamespaceDeletionContentFailure",
    "NamespaceFinalizersRemaining",
    "NamespaceContentRemaining",
)


@dataclass(frozen=True, slots=True)
class ObservedObjects:
    """The objects and node state that were read for one cluster.

    Attributes:
        status, keeps_previous: as reported by the node.
        fetch: the state of the download, if the node runs on other data than desired.
        drift: a description of the first drifted object, or "" if there is none or drift was not checked.
        backup: the state of the requested backup.
        service: the gateway Service, in regions where clients connect to its ports.
    """

    namespace: Object | None = None
    workload: Workload = field(default_factory=Workload)
    warnings: tuple[Object, ...] = ()
    status: NodeStatus = NodeStatus.NO_RESPONSE
    keeps_previous: bool = False
    fetch: tuple[TaskState, str] = (TaskState.DONE, "")
    drift: str = ""
    backup: tuple[TaskState, str] = (TaskState.ABSENT, "")
    service: Object | None = None
    now: datetime = _UNIX_EPOCH


class Observation:
    """Interprets the `ObservedObjects` of one cluster."""

    def __init__(self, desired: DesiredCluster, objects: ObservedObjects, settings: KubernetesSettings) -> None:
        self._desired = desired
        self._objects = objects
        self._settings = settings
        self._workload = objects.workload
        self._pod = objects.workload.live_pod

    def report(self) -> ObservedCluster:
        """Return the observed state for the planner."""
        missing = self._settings.explain_missing_image()
        absent = ObservedCluster(release=ReleaseState.FAILED if missing else ReleaseState.READY, release_detail=missing)
        if self._objects.namespace is None:
            return absent
        pod, node = self._workload.pod, self._observe_node()
        (data, data_detail), (backup, backup_detail) = self._data, self._objects.backup
        return replace(
            absent,
            exists=True,
            nodes=(node,) if pod or self._workload.has_claim else (),
            drift=self._objects.drift,
            available=node.healthy,
            healthy_partitions=int(node.healthy),
            data=data,
            data_detail=data_detail,
            backup=backup,
            backup_detail=backup_detail,
            keeps_previous=self._keeps_previous,
            damage=DAMAGE_MESSAGE if pod and pod.exit_status == DAMAGED_EXIT else "",
            waits_for=self._waits_for() or data_detail or backup_detail,
            observe_requests=OBSERVE_REQUESTS,
            endpoint=self._endpoint(),
            restarts=self._workload.starts + (pod.restarts if pod else 0),
            failed_starts=pod.restarts + 1 if pod and pod.exit_status else 0,
            last_exit=pod.explain_termination() if pod else "",
        )

    @property
    def is_steady(self) -> bool:
        """Whether the pod is ready and matches the desired state, so that drift should be checked."""
        return self._pod is not None and self._pod.is_ready and self._is_pod_current

    @property
    def is_late(self) -> bool:
        """Whether the pod matches the desired state but is slow to become ready. An object may be missing."""
        if self._pod is None or self._pod.is_ready:
            return False
        return self._is_pod_current and self._age(self._pod.raw) > LATE_SECONDS

    @property
    def needs_warnings(self) -> bool:
        """Whether a start has stalled for long enough to look for the cause in warning events."""
        if self._workload.stateful_set is None or not self._workload.replicas:
            return False
        if self._pod is None:
            return self._age(self._workload.stateful_set) > 5
        return self._waits_for() == STARTING_MESSAGE and self._age(self._pod.raw) > 10

    @property
    def _is_pod_current(self) -> bool:
        """Whether the pod was started with the desired configuration and data.

        A repair writes the pod template. A change must not reach the template before the planner restarts the node.
        """
        pod, desired = self._pod, self._desired
        return pod is not None and not pod.is_stopping and pod.digest == desired.digest and pod.has_data(desired.data)

    @property
    def _status(self) -> NodeStatus:
        if self._pod is None:
            return NodeStatus.NO_RESPONSE
        if self._pod.is_stopping:
            return NodeStatus.STOPPING
        if (
            self._objects.status is NodeStatus.NO_RESPONSE
            and self._pod.ready_seconds(self._objects.now) >= TRUST_READINESS_SECONDS
        ):
            return NodeStatus.SERVING
        return self._objects.status

    def _observe_node(self) -> ObservedNode:
        started = self._pod or self._workload.template
        has_desired_data = not started.raw or started.has_data(self._desired.data)
        node = ObservedNode(0, digest=started.digest, release=started.release, has_desired_data=has_desired_data)
        if self._pod is None:
            return node
        return replace(
            node,
            running=True,
            stopping=self._pod.is_stopping,
            stopping_seconds=self._pod.stopping_seconds(self._objects.now),
            responds=self._status not in {NodeStatus.NO_RESPONSE, NodeStatus.STOPPING},
            healthy=self._pod.is_ready and self._status is NodeStatus.SERVING,
        )

    @property
    def _data(self) -> tuple[TaskState, str]:
        pod = self._pod
        if pod and pod.has_data(self._desired.data) and (failure := explain_failed_restore(pod.exit_status)):
            return TaskState.FAILED, failure
        return self._objects.fetch

    @property
    def _keeps_previous(self) -> bool:
        """Whether rollback data is kept.

        A release that fails to start cannot report this, but it never opens data without keeping a copy. If this were
        False, the reconciler would not stop such a pod for a rollback.
        """
        pod = self._pod
        is_other_down = pod is not None and not pod.is_ready and pod.release != self._desired.release.version
        return self._objects.keeps_previous or is_other_down

    def _waits_for(self) -> str:
        namespace, pod = self._objects.namespace or {}, self._pod
        if meta(namespace).get("deletionTimestamp"):
            return _explain_terminating(namespace)
        if pod is None:
            return self._add_warning("The engine is not running.") if self._workload.replicas else ""
        if pod.is_engine_up or pod.is_stopping:
            return self._status.message or ("" if pod.is_ready else "The engine is waiting for its readiness probe.")
        message = pod.explain_wait()
        return self._add_warning(message) if message == STARTING_MESSAGE else message

    def _add_warning(self, message: str) -> str:
        """Append the latest Kubernetes warning, if any, to a message."""
        latest = max(
            self._objects.warnings,
            key=lambda event: str(event.get("lastTimestamp") or event.get("eventTime") or ""),
            default=None,
        )
        if latest is None:
            return message
        warning = str(latest.get("message", ""))
        if "exceeded quota" in warning:
            return f"The region's quota does not allow the engine's pods: {format_message(warning)}"
        return f"{message.removesuffix('.')}: {format_message(warning)}"

    def _endpoint(self) -> Endpoint | None:
        port = self._port()
        return Endpoint(f"{self._desired.host_name}:{port}") if self._workload.stateful_set and port else None

    def _port(self) -> int | None:
        """Return the port that clients use: a shared edge has the same one for all clusters."""
        if self._settings.edge not in SERVICE_EDGES:
            return self._settings.endpoint_port
        ports = ((self._objects.service or {}).get("spec") or {}).get("ports") or ()
        return next(
            (port.get(SERVICE_EDGES[self._settings.edge]) for port in ports if port.get("name") == "grpc"), None
        )

    def _age(self, obj: Object) -> float:
        created_at = meta(obj).get("creationTimestamp")
        return (self._objects.now - parse_time(str(created_at))).total_seconds() if created_at else 0.0


def _explain_terminating(namespace: Object) -> str:
    conditions = (namespace.get("status") or {}).get("conditions") or ()
    active = {condition["type"]: condition for condition in conditions if condition.get("status") == "True"}
    blocker = next((active[kind] for kind in _BLOCKING_CONDITIONS if kind in active), None)
    if blocker is None:
        return "The cluster's namespace is being deleted."
    return f"The cluster's namespace cannot be deleted yet: {format_message(str(blocker.get('message', '')))}"
