"""Derive a cluster's observed state from its objects. Pure: `observer` does the reading."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property

from flowplane_shared.sleep import SleepPhase
from provisioning.backends.engine.cluster import (
    choose_loss,
    choose_message,
    find_damaged_cells,
    least_advanced,
    most_advanced,
    with_damage,
    with_health,
    with_loss,
    with_reports,
    with_view_warning,
)
from provisioning.backends.engine.node import (
    DAMAGED_EXIT,
    NEWER_FORMAT_EXIT,
    NodeReport,
    NodeStatus,
    Transfer,
    find_restore_failure,
    report_of_sleeper,
)
from provisioning.backends.engine.stores.encryption import SEALING_KEYS_DRIFT
from provisioning.backends.kubernetes.data_checks import would_lose_data
from provisioning.backends.kubernetes.failed_starts import FAILED_START_DRIFT, LATE_SECONDS, FailedStarts
from provisioning.backends.kubernetes.node_states import NodeState
from provisioning.backends.kubernetes.objects.claims import Claim, volume_mib
from provisioning.backends.kubernetes.objects.events import explain_missing_pod, explain_waiting_pod
from provisioning.backends.kubernetes.objects.kinds import Object, annotations_in, meta
from provisioning.backends.kubernetes.objects.names import RESERVED
from provisioning.backends.kubernetes.objects.pods import STARTING_MESSAGE, Pod, format_message, parse_time
from provisioning.backends.kubernetes.pod_settings import has_outdated_settings
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.sleep import find_phase, lacks_room_to_wake
from provisioning.backends.kubernetes.unbound_claims import UNBOUND_CLAIM_DRIFT, find_outdated_claims
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.cells import cell_of
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import Feature, supports
from provisioning.domain.sleep import ObservedSleep, Room
from provisioning.domain.spec import (
    DesiredCluster,
    Endpoint,
    Lifecycle,
    NodeExit,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
)

# On some networks the API server cannot reach pods. A pod that has been ready this long still serves clients.
TRUST_READINESS_SECONDS = 30.0
MANAGEMENT_ADVICE = (
    "The API server must reach the engines' port 9600. Add the source of its connections to "
    "networkPolicy.managementFrom: on GKE and AKS, these are the konnectivity-agent pods."
)
MANAGEMENT_FAILURE = with_note(
    "The engine serves, but Flowplane cannot reach its management port. Revocations, backups, usage readings and the "
    "audit of direct changes need that port. An operator must act.",
    MANAGEMENT_ADVICE,
)
# The edge kinds that expose the cluster's own Service, and the field with the port that clients use.
SERVICE_EDGES = {"nodePort": "nodePort", "loadBalancer": "port"}
# Namespace, StatefulSet, pods, claims, node status, and one list per kind, for a single node. A test checks this count.
OBSERVE_REQUESTS = 13
_PASSING_MESSAGES = (STARTING_MESSAGE, NodeStatus.STOPPING.message)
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
        nodes: what the running nodes have answered, by id.
        drift: a description of the first drifted object, or "" if there is none or drift was not checked.
        service: the gateway Service, in regions where clients connect to its ports.
    """

    namespace: Object | None = None
    workload: Workload = field(default_factory=Workload)
    warnings: tuple[Object, ...] = ()
    nodes: Mapping[int, NodeState] = field(default_factory=dict)
    drift: str = ""
    may_lack_isolation: bool = False
    service: Object | None = None
    now: datetime = _UNIX_EPOCH


class Observation:
    """Interprets the `ObservedObjects` of one cluster."""

    def __init__(self, desired: DesiredCluster, objects: ObservedObjects, settings: KubernetesSettings) -> None:
        self._desired = desired
        self._objects = objects
        self._settings = settings
        self._workload = objects.workload
        self._pods = objects.workload.live_pods
        self._is_replicated = desired.size.replication_factor > 1
        self.sleep_phase = find_phase(desired, objects.workload, objects.now)

    def report(self) -> ObservedCluster:
        """Return the observed state for the planner."""
        missing = self._settings.explain_missing_image()
        absent = ObservedCluster(release=ReleaseState.FAILED if missing else ReleaseState.READY, release_detail=missing)
        if self._objects.namespace is None:
            return absent
        absent = replace(absent, can_sleep=bool(self._settings.waker_namespace), wakes_slowly=True)
        if self.sleep_phase is not None:
            return self._report_sleeper(absent, self.sleep_phase)
        pods = self._workload.pods
        download = self._download
        backup, backup_detail = most_advanced(state.backup for state in self._objects.nodes.values())
        exits = [(node_id, pod.explain_termination()) for node_id, pod in pods.items()]
        observed = replace(
            absent,
            exists=True,
            nodes=tuple(map(self._observe_node, sorted({*pods, *self._workload.node_claims, *self._coming_nodes}))),
            drift=self._drift,
            may_lack_isolation=self._objects.may_lack_isolation,
            management_failure=self._explain_unreachable_port(),
            data=download.state,
            data_detail=download.message,
            restore_fault=download.fault,
            backup=backup,
            backup_detail=backup_detail,
            keeps_previous=self._keeps_previous,
            has_outdated_settings=any(map(self._has_outdated_settings, self._workload.awaited_pods.values())),
            has_present_settings={pod.settings_digest for pod in self._pods.values()} == {self._settings.start_digest},
            has_reservation=RESERVED in annotations_in(self._objects.namespace) or self._workload.has_woken,
            waits_for=self._waits_for() or download.message or backup_detail or self._explain_expansion(),
            observe_requests=self._count_requests(),
            endpoint=self._endpoint(),
            restarts=self._workload.starts + sum(pod.restarts for pod in pods.values()),
            failed_starts=max((pod.restarts + 1 for pod in pods.values() if pod.exit_status), default=0),
            last_exit=choose_message(self._desired.size, exits),
            exits=tuple(
                NodeExit(node_id, pods[node_id].last_run, cause, pods[node_id].exit_status == NEWER_FORMAT_EXIT)
                for node_id, cause in exits
                if cause
            ),
        )
        reports = {node_id: state.report for node_id, state in self._objects.nodes.items()}
        observed = with_reports(observed, self._desired, reports)
        observed = with_health(observed, self._desired, dict(self._list_reports_for_clients()))
        if self._workload.is_asleep and not self._workload.node_claims:
            observed = replace(observed, sleep=ObservedSleep(lacks_data=True))
        elif self._lacks_room_to_wake:
            # Without a pod, the scheduler has not been asked.
            missing = self._pods.get(0, Pod({})).missing_room or Room.QUOTA
            observed = replace(observed, sleep=ObservedSleep(lacks_room=True, missing_room=missing))
        observed = with_damage(observed, self._desired.size, self._damaged_nodes)
        return with_loss(observed, self._desired, choose_loss(self._desired, reports))

    def _report_sleeper(self, absent: ObservedCluster, phase: SleepPhase) -> ObservedCluster:
        """Describe the node as its template will start it."""
        template = self._workload.template
        node = ObservedNode(
            0,
            running=True,
            responds=True,
            healthy=True,
            has_caught_up=True,
            is_single=True,
            digest=template.digest,
            release=template.release,
            has_desired_data=template.has_data(self._desired.data),
            lacks_disk=0 in self._small_claims,
            disk_mib=self._disk_mib(0),
        )
        observed = replace(
            absent,
            exists=True,
            nodes=(node,),
            drift=self._drift,
            may_lack_isolation=self._objects.may_lack_isolation,
            repairs_asleep=self._objects.drift != SEALING_KEYS_DRIFT,
            has_outdated_settings=self._has_outdated_settings(self._pods.get(0, template)),
            observe_requests=self._count_requests(),
            endpoint=self._endpoint(),
            restarts=self._workload.starts,
        )
        reports = {0: report_of_sleeper(phase, has_senders=self._workload.has_slept_with_webhooks)}
        return with_health(with_reports(observed, self._desired, reports), self._desired, reports)

    def _count_requests(self) -> int:
        """Each further node is asked for its status. Disruption budgets and further StatefulSets need a list each."""
        size = self._desired.size
        return OBSERVE_REQUESTS + size.nodes - 1 + self._is_replicated + (size.cells > 1)

    @property
    def is_steady(self) -> bool:
        """Whether the pods are ready and match the desired state or it sleeps, so that drift should be checked."""
        if self.sleep_phase is SleepPhase.ASLEEP:
            return self._workload.template.is_current(self._desired)
        pods = self._workload.staying_pods.values()
        return bool(pods) and all(pod.is_ready and pod.is_current(self._desired) for pod in pods)

    @property
    def is_late(self) -> bool:
        """Whether a pod is slow to become ready, to end or to be replaced, so that drift is checked now and then.

        A missing object may be the cause, and outdated pods may wait for their restart for days. The objects of another
        size may not suit the running pods, so these are left alone. A resize ends by its deadline.
        """
        workload = self._workload
        staying = workload.staying_pods.values()
        awaits_restart = workload.awaits_restart(self._desired)
        loses_peers = self._desired.size.nodes == 1 and not all(pod.is_single for pod in staying)
        if not staying or (awaits_restart and (self._desired.is_resizing or loses_peers)):
            return False
        old = [pod for pod in staying if self._age(pod.raw) > LATE_SECONDS]
        is_standing_still = awaits_restart and len(old) == len(self._pods)
        is_slow = any(not pod.is_ready for pod in old)
        return is_standing_still or is_slow or any(pod.is_stuck(self._objects.now) for pod in self._pods.values())

    @property
    def needs_warnings(self) -> bool:
        """Whether a start has stalled for long enough to look for the cause in warning events."""
        if self._workload.stateful_set is None or not self._workload.replicas:
            return False
        if any(node_id not in self._pods for node_id in self._expected_nodes):
            return self._age(self._workload.stateful_set) > 5
        waiting = (pod for pod in self._workload.staying_pods.values() if not pod.is_engine_up)
        waiting = (pod for pod in waiting if not pod.is_machine_silent)
        return any(not pod.explain_obstacle() and self._age(pod.raw) > 10 for pod in waiting)

    @property
    def _expected_nodes(self) -> list[int]:
        """The desired nodes for which the StatefulSet should have created a pod."""
        return [node_id for node_id in self._workload.requested_nodes if node_id in self._desired.node_ids]

    @property
    def _coming_nodes(self) -> set[int]:
        """The nodes whose pod Kubernetes is about to create as desired, next to other pods or despite a suspension.

        They count as running. A start would change nothing, and three of them would fail a rollout.
        """
        if self._desired.lifecycle is Lifecycle.SUSPENDED:
            # A pod that is late or was refused would otherwise start in a cluster that is reported as suspended.
            return {*self._workload.requested_nodes, *self._withdrawn_nodes} - self._pods.keys()
        if not self._workload.staying_pods:
            return set()
        missing = set(self._expected_nodes) - self._pods.keys()
        return {node_id for node_id in missing if self._template_of(node_id).is_current(self._desired)}

    @property
    def _withdrawn_nodes(self) -> set[int]:
        """The nodes of a suspended cluster whose pod the controller may still create, because it lags behind a stop."""
        if self._desired.lifecycle is not Lifecycle.SUSPENDED:
            return set()
        size = self._desired.size
        cells = {node_id: self._workload.of_cell(cell_of(size, node_id)) for node_id in self._desired.node_ids}
        return {node_id for node_id, cell in cells.items() if cell.is_change_unseen and not cell.requested_nodes}

    def _template_of(self, node_id: int) -> Pod:
        """Return the template of a node's cell, or of the first cell if its own has no StatefulSet."""
        own = self._workload.of_cell(cell_of(self._desired.size, node_id)).template
        return own if own.raw else self._workload.template

    def _has_outdated_settings(self, pod: Pod) -> bool:
        return has_outdated_settings(pod, self._workload, self._settings.start_digest)

    @cached_property
    def _failed_starts(self) -> FailedStarts:
        return FailedStarts(self._desired, self._workload, self._settings.start_digest)

    @property
    def _lacks_room_to_wake(self) -> bool:
        """Whether the region is too full for a wake. Its present values may name machines that have room."""
        if self._failed_starts.need_repair:
            return False
        return lacks_room_to_wake(self._desired, self._workload, self._objects.warnings)

    @property
    def _drift(self) -> str:
        if find_outdated_claims(self._desired, self._workload, self._settings):
            return UNBOUND_CLAIM_DRIFT
        return self._objects.drift or (FAILED_START_DRIFT if self._failed_starts.need_repair else "")

    def _state(self, node_id: int) -> NodeState:
        return self._objects.nodes.get(node_id, NodeState())

    def _status(self, node_id: int) -> NodeStatus:
        pod, status = self._pods[node_id], self._state(node_id).report.status
        if pod.is_stopping:
            return NodeStatus.STOPPING
        if status is NodeStatus.NO_RESPONSE and pod.ready_seconds(self._objects.now) >= TRUST_READINESS_SECONDS:
            return NodeStatus.SERVING
        return status

    def _is_healthy(self, node_id: int) -> bool:
        return self._pods[node_id].is_ready and self._status(node_id) is NodeStatus.SERVING

    def _explain_unreachable_port(self) -> str:
        """Name a node that answers the kubelet's probes, but not Flowplane."""
        messages = (
            (node_id, MANAGEMENT_FAILURE)
            for node_id in self._pods
            if self._is_healthy(node_id) and self._state(node_id).report.status is NodeStatus.NO_RESPONSE
        )
        return choose_message(self._desired.size, messages)

    def _list_reports_for_clients(self) -> Iterator[tuple[int, NodeReport]]:
        """Yield the report of each node that takes commands. Clients reach only ready pods."""
        for node_id, pod in self._pods.items():
            report = self._state(node_id).report
            if report.status is NodeStatus.NO_RESPONSE:
                if self._is_healthy(node_id):
                    yield node_id, replace(report, healthy_partitions=self._desired.size.partitions)
            elif pod.is_ready if self._is_replicated else self._is_healthy(node_id):
                yield node_id, report

    def _observe_node(self, node_id: int) -> ObservedNode:
        pod = self._pods.get(node_id)
        started = pod or self._template_of(node_id)
        has_desired_data = not started.raw or started.has_data(self._desired.data)
        node = ObservedNode(node_id, digest=started.digest, release=started.release, has_desired_data=has_desired_data)
        node = replace(node, is_single=started.is_single, cells=started.cells, lacks_disk=node_id in self._small_claims)
        node = replace(node, disk_mib=self._disk_mib(node_id))
        if pod is None:
            return replace(node, running=node_id in self._coming_nodes, stopping=node_id in self._withdrawn_nodes)
        node = self._state(node_id).report.add_to(node)
        return replace(
            node,
            may_hold_only_copy=node.may_hold_only_copy or would_lose_data(self._desired, self._workload, node_id),
            running=True,
            run=pod.run,
            stopping=pod.is_stopping,
            stopping_seconds=pod.stopping_seconds(self._objects.now),
            responds=self._status(node_id) not in {NodeStatus.NO_RESPONSE, NodeStatus.STOPPING},
            healthy=self._is_healthy(node_id),
            lacks_memory=self._status(node_id).lacks_memory,
            has_caught_up=pod.is_ready and self._state(node_id).report.has_caught_up,
            has_failed_start=node_id in self._failed_starts.pods,
        )

    def _disk_mib(self, node_id: int) -> int:
        return Claim(self._workload.node_claims.get(node_id, {})).disk_mib

    @cached_property
    def _small_claims(self) -> dict[int, Claim]:
        claims = {node_id: Claim(claim) for node_id, claim in self._workload.node_claims.items()}
        needed_mib = volume_mib(self._desired.disk_mib)
        return {
            node_id: claim
            for node_id, claim in claims.items()
            if node_id in self._desired.node_ids and claim.is_smaller_than(needed_mib)
        }

    def _explain_expansion(self) -> str:
        if not self._desired.is_resizing:
            return ""
        size = self._desired.size
        claims = self._small_claims.items()
        needed_mib = volume_mib(self._desired.disk_mib)
        return choose_message(size, ((node_id, claim.explain_expansion(needed_mib)) for node_id, claim in claims))

    @property
    def _download(self) -> Transfer:
        for pod in self._pods.values():
            if pod.has_data(self._desired.data) and (failure := find_restore_failure(pod.exit_status, self._desired)):
                return failure
        return least_advanced(state.fetch for state in self._objects.nodes.values())

    @property
    def _damaged_nodes(self) -> list[int]:
        return [node_id for node_id, pod in self._workload.pods.items() if pod.exit_status == DAMAGED_EXIT]

    @property
    def _keeps_previous(self) -> bool:
        """Whether any node keeps rollback data.

        A single node's release that fails to start cannot report this, but it never opens data without keeping a copy.
        If this were False, the reconciler would not stop such a pod for a rollback.
        """
        version = self._desired.release.version
        is_other_down = any(not pod.is_ready and pod.release != version for pod in self._pods.values())
        is_reported = any(state.report.keeps_previous for state in self._objects.nodes.values())
        return is_reported or (is_other_down and self._desired.size.nodes == 1)

    def _waits_for(self) -> str:
        namespace = self._objects.namespace or {}
        if meta(namespace).get("deletionTimestamp"):
            return _explain_terminating(namespace)
        node_ids = sorted({*self._expected_nodes, *self._pods})
        messages = [(node_id, self._explain_node(node_id, self._pods.get(node_id))) for node_id in node_ids]
        # A node whose process is not running comes first, because the others may be waiting for it.
        # An ordinary start or stop ends by itself, and must not hide a node that stays down.
        messages.sort(key=lambda entry: (entry[0] in self._objects.nodes, entry[1] in _PASSING_MESSAGES))
        return choose_message(self._desired.size, messages)

    def _explain_node(self, node_id: int, pod: Pod | None) -> str:
        if pod is None:
            return explain_missing_pod(self._objects.warnings)
        if lost := pod.explain_lost_machine(self._objects.now):
            return lost
        if pod.is_engine_up or pod.is_stopping:
            waiting = "" if pod.is_ready else "The engine is waiting for its readiness probe."
            return self._status(node_id).message or waiting
        damaged_cells = find_damaged_cells(self._desired.size, self._damaged_nodes)
        if pod.exit_status == DAMAGED_EXIT and cell_of(self._desired.size, node_id) not in damaged_cells:
            if supports(pod.release, Feature.REPLICA_REBUILD):
                return NodeStatus.DATA_DAMAGED.message
            advice = with_note("An operator can replace it from the other nodes.", "Delete its claim and pod.")
            return with_view_warning(pod.release, node_id, f"Its data is damaged. {advice}")
        return pod.explain_obstacle() or explain_waiting_pod(self._objects.warnings, pod)

    def _endpoint(self) -> Endpoint | None:
        port = self._port()
        if not self._workload.stateful_set or not port:
            return None
        releases = [pod.release for pod in (self._workload.template, *self._workload.pods.values())]
        return Endpoint.of_nodes(f"{self._desired.host_name}:{port}", releases)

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
    return with_note("The cluster's namespace cannot be deleted yet.", format_message(str(blocker.get("message", ""))))
