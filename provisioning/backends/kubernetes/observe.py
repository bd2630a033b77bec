"""What is seen of a cluster's objects, as the planner wants it. Pure: everything was read before."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from provisioning.backends.engine.node import DAMAGE, DAMAGED_EXIT, NodeStatus, explain_failed_restore
from provisioning.backends.kubernetes.holdings import Holdings
from provisioning.backends.kubernetes.kinds import Object, meta
from provisioning.backends.kubernetes.pods import BEING_STARTED, parse_time, sentence
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.spec import DesiredCluster, Endpoint, ObservedBroker, ObservedCluster, ReleaseState, Work

# Some networks keep the API server from pods. A pod that has been ready for this long is healthy without an answer.
FRESH_SECONDS = 30.0
# Where a cluster's own Service is the edge: what of each of its ports clients use.
SERVICE_EDGES = {"nodePort": "nodePort", "loadBalancer": "port"}
# A start takes a few seconds, and several times that on a busy machine.
LATE_SECONDS = 30.0
# Namespace, StatefulSet, pods, claims, the node's status, and a list for each kind of object: counted in a test.
LOOK_REQUESTS = 13
_EPOCH = datetime.fromtimestamp(0, UTC)
# What Kubernetes says of a namespace that does not go, each true when it is so.
_STUCK = (
    "NamespaceDeletionDiscoveryFailure",
    "NamespaceDeletionGroupVersionParsingFailure",
    "NamespaceDeletionContentFailure",
    "NamespaceFinalizersRemaining",
    "NamespaceContentRemaining",
)


@dataclass(frozen=True, slots=True)
class Scene:
    """What was read of one cluster.

    Attributes:
        status, keeps_previous: what the node answered.
        fetch: how far a node that runs on other data is with fetching the wished data.
        drift: which object is not as rendered, "" when all are, None when that was not looked at.
        backup: how far the wished backup is.
        service: where clients go, of those regions where it has ports of its own.
    """

    namespace: Object | None = None
    held: Holdings = field(default_factory=Holdings)
    warnings: tuple[Object, ...] = ()
    status: NodeStatus = NodeStatus.NO_ANSWER
    keeps_previous: bool = False
    fetch: tuple[Work, str] = (Work.DONE, "")
    drift: str | None = None
    backup: tuple[Work, str] = (Work.ABSENT, "")
    service: Object | None = None
    now: datetime = _EPOCH


class Observation:
    """One look at one cluster."""

    def __init__(self, desired: DesiredCluster, scene: Scene, settings: KubernetesSettings) -> None:
        self._desired = desired
        self._scene = scene
        self._settings = settings
        self._held = scene.held
        self._pod = scene.held.live_pod

    def report(self) -> ObservedCluster:
        """Return what is to be seen."""
        missing = self._settings.explain_missing_image()
        nothing = ObservedCluster(
            release=ReleaseState.FAILED if missing else ReleaseState.READY, release_detail=missing
        )
        if self._scene.namespace is None:
            return nothing
        pod, node = self._held.pod, self._observe_node()
        (data, data_detail), (backup, backup_detail) = self._data, self._scene.backup
        return replace(
            nothing,
            exists=True,
            brokers=(node,) if pod or self._held.has_claim else (),
            entrance=False if self._scene.drift else None,
            available=node.healthy,
            healthy_partitions=int(node.healthy),
            data=data,
            data_detail=data_detail,
            backup=backup,
            backup_detail=backup_detail,
            keeps_former=self._keeps_previous,
            damage=DAMAGE if pod and pod.exit_status == DAMAGED_EXIT else "",
            waits_for=self._waits_for() or data_detail or backup_detail,
            look_requests=LOOK_REQUESTS,
            endpoint=self._endpoint(),
            restarts=self._held.starts + (pod.restarts if pod else 0),
            failed_starts=pod.restarts + 1 if pod and pod.exit_status else 0,
            last_exit=pod.explain_end() if pod else "",
        )

    @property
    def is_as_wished(self) -> bool:
        """Whether the pod is ready, and was started as it is wished: then drift is worth a look."""
        return self._pod is not None and self._pod.is_ready and self._is_started_as_wished

    @property
    def is_late(self) -> bool:
        """Whether the pod was started as wished a while ago, and is not ready: what it lacks may be an object."""
        if self._pod is None or self._pod.is_ready:
            return False
        return self._is_started_as_wished and self._age(self._pod.found) > LATE_SECONDS

    @property
    def needs_warnings(self) -> bool:
        """Whether a start has not gone on for a while, so that its reason is worth a look."""
        if self._held.stateful_set is None or not self._held.replicas:
            return False
        if self._pod is None:
            return self._age(self._held.stateful_set) > 5
        return self._waits_for() == BEING_STARTED and self._age(self._pod.found) > 10

    @property
    def _is_started_as_wished(self) -> bool:
        """A repair writes the pod's template. A change must not get there before the planner restarts the node."""
        pod, desired = self._pod, self._desired
        return pod is not None and not pod.is_stopping and pod.digest == desired.digest and pod.has_data(desired.data)

    @property
    def _status(self) -> NodeStatus:
        if self._pod is None:
            return NodeStatus.NO_ANSWER
        if self._pod.is_stopping:
            return NodeStatus.STOPPING
        if self._scene.status is NodeStatus.NO_ANSWER and self._pod.ready_seconds(self._scene.now) >= FRESH_SECONDS:
            return NodeStatus.SERVING
        return self._scene.status

    def _observe_node(self) -> ObservedBroker:
        started = self._pod or self._held.template
        has_wished_data = not started.found or started.has_data(self._desired.data)
        node = ObservedBroker(0, digest=started.digest, release=started.release, has_wished_data=has_wished_data)
        if self._pod is None:
            return node
        return replace(
            node,
            running=True,
            stopping=self._pod.is_stopping,
            stopping_seconds=self._pod.stopping_seconds(self._scene.now),
            answers=self._status not in {NodeStatus.NO_ANSWER, NodeStatus.STOPPING},
            healthy=self._pod.is_ready and self._status is NodeStatus.SERVING,
        )

    @property
    def _data(self) -> tuple[Work, str]:
        pod = self._pod
        if pod and pod.has_data(self._desired.data) and (failure := explain_failed_restore(pod.exit_status)):
            return Work.FAILED, failure
        return self._scene.fetch

    @property
    def _keeps_previous(self) -> bool:
        """A release that does not come up cannot say so, but it never opens data without keeping a copy.

        The reconciler would not stop such a pod for a rollback if it were told that nothing is kept.
        """
        pod = self._pod
        is_other_down = pod is not None and not pod.is_ready and pod.release != self._desired.release.version
        return self._scene.keeps_previous or is_other_down

    def _waits_for(self) -> str:
        namespace, pod = self._scene.namespace or {}, self._pod
        if meta(namespace).get("deletionTimestamp"):
            return _why_it_stays(namespace)
        if pod is None:
            return self._add_warning("The engine does not run.") if self._held.replicas else ""
        if pod.is_engine_up or pod.is_stopping:
            return self._status.sentence or ("" if pod.is_ready else "The engine waits for its readiness probe.")
        words = pod.explain_wait()
        return self._add_warning(words) if words == BEING_STARTED else words

    def _add_warning(self, words: str) -> str:
        """Return the words with what Kubernetes warned of last, if it has."""
        latest = max(
            self._scene.warnings,
            key=lambda one: str(one.get("lastTimestamp") or one.get("eventTime") or ""),
            default=None,
        )
        if latest is None:
            return words
        said = str(latest.get("message", ""))
        if "exceeded quota" in said:
            return f"The region's quota does not allow the engine's pods: {sentence(said)}"
        return f"{words.removesuffix('.')}: {sentence(said)}"

    def _endpoint(self) -> Endpoint | None:
        port = self._port()
        return Endpoint(f"{self._desired.host_name}:{port}") if self._held.stateful_set and port else None

    def _port(self) -> int | None:
        """Return the port that clients use: a shared edge has the same one for all clusters."""
        if self._settings.edge not in SERVICE_EDGES:
            return self._settings.endpoint_port
        ports = ((self._scene.service or {}).get("spec") or {}).get("ports") or ()
        return next((one.get(SERVICE_EDGES[self._settings.edge]) for one in ports if one.get("name") == "grpc"), None)

    def _age(self, one: Object) -> float:
        made = meta(one).get("creationTimestamp")
        return (self._scene.now - parse_time(str(made))).total_seconds() if made else 0.0


def _why_it_stays(namespace: Object) -> str:
    conditions = (namespace.get("status") or {}).get("conditions") or ()
    true = {one["type"]: one for one in conditions if one.get("status") == "True"}
    found = next((true[kind] for kind in _STUCK if kind in true), None)
    if found is None:
        return "The cluster's namespace is being removed."
    return f"The cluster's namespace cannot be removed yet: {sentence(str(found.get('message', '')))}"
