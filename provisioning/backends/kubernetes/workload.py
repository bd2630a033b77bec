"""A cluster's workload: its StatefulSets, pods and claims."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from uuid import UUID

from provisioning.backends.kubernetes.charts import RenderInput
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    POD,
    STATEFUL_SET,
    Object,
    annotations_in,
    meta,
    name_in,
    time_in,
)
from provisioning.backends.kubernetes.objects.names import (
    CLAIM_PREFIX,
    ENGINE,
    SLEPT_WITH_WEBHOOKS,
    STARTS,
    WAKE_AT,
    cell_in,
    is_former_claim,
    namespace_of,
    node_of,
    selector_of,
    stateful_set_of,
)
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.objects.quantities import to_mib, to_millicores
from provisioning.domain.cells import FIRST_CELL
from provisioning.domain.spec import DesiredCluster, DesiredData

_UNIX_EPOCH = datetime.fromtimestamp(0, UTC)


@dataclass(frozen=True, slots=True)
class Workload:
    """The objects that observing or changing a cluster depends on. `pods` are by node id.

    Each cell has a StatefulSet, because only pods with their own template can be spread as a group. `stateful_set` is
    the first cell's, and `further_sets` has the others by cell. `read_at` is by the region's clock.
    """

    stateful_set: Object | None = None
    pods: Mapping[int, Pod] = field(default_factory=dict)
    claims: tuple[Object, ...] = ()
    further_sets: Mapping[int, Object] = field(default_factory=dict)
    read_at: datetime = _UNIX_EPOCH

    def of_cell(self, cell: int) -> Workload:
        """Return one cell's objects."""
        return Workload(
            self.stateful_set if cell == FIRST_CELL else self.further_sets.get(cell),
            {node_id: pod for node_id, pod in self.pods.items() if cell_in(pod.raw) == cell},
            tuple(claim for claim in self.claims if cell_in(claim) == cell),
            read_at=self.read_at,
        )

    @property
    def cells(self) -> list[Workload]:
        """The objects of the first cell, and of each other that has a StatefulSet or a pod."""
        numbers = {FIRST_CELL, *self.further_sets, *(cell_in(pod.raw) for pod in self.pods.values())}
        return [self.of_cell(cell) for cell in sorted(numbers)]

    @property
    def requested_nodes(self) -> list[int]:
        """The nodes for which the StatefulSets create pods."""
        node_ids: list[int] = []
        for stateful_set in (self.stateful_set or {}, *self.further_sets.values()):
            spec = stateful_set.get("spec") or {}
            first = int((spec.get("ordinals") or {}).get("start", 0))
            node_ids += range(first, first + int(spec.get("replicas", 0)))
        return node_ids

    @property
    def replicas(self) -> int:
        """The number of pods up to the last one that is requested."""
        return max(self.requested_nodes, default=-1) + 1

    @property
    def template(self) -> Pod:
        """The pod that the StatefulSet would create now."""
        return Pod(self._spec.get("template") or {})

    @property
    def template_mib(self) -> int:
        """The size of the claim that the StatefulSet would create now."""
        return max(map(size_mib, self._spec.get("volumeClaimTemplates") or ()), default=0)

    @property
    def template_class(self) -> str:
        """The StorageClass of that claim, or "" for the default one."""
        claims = self._spec.get("volumeClaimTemplates") or ()
        return next((claim["spec"].get("storageClassName", "") for claim in claims), "")

    @property
    def version(self) -> str:
        """The StatefulSet's resource version, or "" if it does not exist."""
        return str(meta(self.stateful_set or {}).get("resourceVersion", ""))

    @property
    def starts(self) -> int:
        return int(annotations_in(self.stateful_set or {}).get(STARTS, 0))

    @property
    def wake_at(self) -> int | None:
        """The wake time of its sleep. The waker cannot remove it, so it outlasts a wake until a reconciliation."""
        return time_in(self.stateful_set or {}, WAKE_AT)

    @property
    def is_asleep(self) -> bool:
        """Whether it has no pod until the waker starts one."""
        return self.wake_at is not None and not self.replicas

    @property
    def has_slept_with_webhooks(self) -> bool:
        return SLEPT_WITH_WEBHOOKS in annotations_in(self.stateful_set or {})

    @property
    def has_woken(self) -> bool:
        """Whether it serves again, and still has its wake time."""
        return self.wake_at is not None and self.replicas > 0 and any(pod.is_ready for pod in self.pods.values())

    @property
    def live_pods(self) -> Mapping[int, Pod]:
        """The pods that are not in a terminal phase. A pod in a crash loop counts as live."""
        return {node_id: pod for node_id, pod in self.pods.items() if not pod.is_finished}

    @property
    def awaited_pods(self) -> Mapping[int, Pod]:
        """The live pods that a full restart must wait for.

        A stuck replica is not among them. It cannot serve without a majority, nor join nodes that run on other data.
        """
        pods = self.live_pods.items()
        return {node_id: pod for node_id, pod in pods if pod.copies == 1 or not pod.is_stuck(self.read_at)}

    @property
    def staying_pods(self) -> Mapping[int, Pod]:
        """The live pods that are not being deleted."""
        return {node_id: pod for node_id, pod in self.live_pods.items() if not pod.is_stopping}

    @property
    def running_pods(self) -> Mapping[int, Pod]:
        """The staying pods whose node's process is running, and may therefore answer."""
        return {node_id: pod for node_id, pod in self.staying_pods.items() if pod.is_engine_up}

    @property
    def is_stopped(self) -> bool:
        """Whether the engine is stopped or stopping. Its pods outlast a stop, and may outlive a deleted StatefulSet."""
        return not any(cell.replicas if cell.stateful_set is not None else cell.staying_pods for cell in self.cells)

    @property
    def is_change_unseen(self) -> bool:
        """Whether the controller may still act on an earlier version of the first StatefulSet."""
        stateful_set = self.stateful_set or {}
        return (stateful_set.get("status") or {}).get("observedGeneration") != meta(stateful_set).get("generation")

    @property
    def node_claims(self) -> Mapping[int, Object]:
        """The claims of this engine's nodes, by node id."""
        return {node_id: claim for claim in self.claims if (node_id := node_of(claim, CLAIM_PREFIX)) is not None}

    @property
    def retained_mib(self) -> tuple[int, ...]:
        """The size of each claim that a former engine has left."""
        return tuple(size_mib(claim) for claim in self.claims if is_former_claim(claim))

    def awaits_restart(self, desired: DesiredCluster) -> bool:
        """Return whether a pod is outdated. A change must not reach the template before the planner restarts a node."""
        return not all(pod.is_current(desired) for pod in self.staying_pods.values())

    def grows_to(self, desired: DesiredCluster) -> bool:
        """Return whether the desired size has more partitions or replicas than the pod template."""
        size, template = desired.size, self.template
        is_larger = size.partitions > template.partitions or size.replication_factor > template.copies
        return bool(template.raw) and is_larger

    def replicas_to_keep(self, desired: DesiredCluster) -> int:
        """Return the number of pods that neither starts nor stops a node. The planner decides when to do either.

        A number that was raised manually is lowered again, unless the additional pods exist.
        """
        if desired.size.nodes == 1:
            return 1
        existing = max(self.staying_pods, default=-1) + 1
        if any(cell.stateful_set is None for cell in self.cells):
            return max(existing, self.replicas)
        return min(self.replicas, max(desired.size.nodes, existing))

    def render_input(self, desired: DesiredCluster, replicas: int | None = None) -> RenderInput:
        """Return the input for rendering this cluster's objects while it runs, by default with its current pods."""
        return RenderInput(
            desired,
            self.replicas_to_keep(desired) if replicas is None else replicas,
            retained_mib=self.retained_mib,
            requires_data=desired.requires_data
            or all(self.of_cell(cell).has_served(desired.data) for cell in desired.cells_with_data),
            in_use=self._in_use(desired),
        )

    def has_unrecorded_data(self, desired: DesiredCluster) -> bool:
        """Return whether the engine has served its data, but the pod template does not say so yet."""
        cells = map(self.of_cell, desired.cells_with_data)
        may_start_empty = any(cell.replicas and not cell.template.requires_data for cell in cells)
        return may_start_empty and self.render_input(desired).requires_data

    def has_served(self, data: DesiredData) -> bool:
        """Return whether a node has served this data.

        If so, a pod on a new volume must not start empty or restore again. The first ready pod makes the template show
        up as drift, and the repair stores the fact in the template.
        """
        is_serving = any(pod.is_ready and pod.has_data(data) for pod in self.pods.values())
        return is_serving or (self.template.requires_data and self.template.has_data(data))

    def _in_use(self, desired: DesiredCluster) -> Mapping[str, int]:
        """Return the largest resources in use. A smaller size reaches one pod at a time, and never the volumes."""
        # The claims and their template keep the size of a resize that went back.
        volume_mib = max([self.template_mib, *map(size_mib, self.node_claims.values())])
        if desired.size.nodes == 1:
            return {"volumeMiB": volume_mib} if volume_mib else {}
        requests = [requested_by(pod) for pod in self.live_pods.values()]
        return {
            "cpuMillis": max((cpu for cpu, _ in requests), default=0),
            "memoryMiB": max((memory for _, memory in requests), default=0),
            "volumeMiB": volume_mib,
        }

    @property
    def _spec(self) -> Object:
        return (self.stateful_set or {}).get("spec") or {}


def read_workload(api: Api, cluster_id: UUID) -> Workload:
    """Read a cluster's workload in three requests, or in four if it has several cells.

    Writers call this after raising the fencing token, so an older writer's version of the StatefulSet is refused.
    """
    namespace, selector = namespace_of(cluster_id), selector_of(cluster_id)
    stateful_set = api.get(STATEFUL_SET, namespace, ENGINE)
    pods = api.find(POD, namespace, selector=selector).items
    claims = api.find(CLAIM, namespace, selector=selector).items
    by_node = {node_id: Pod(pod) for pod in pods if (node_id := node_of(pod)) is not None}
    workload = Workload(stateful_set, dict(sorted(by_node.items())), claims, read_at=api.now)
    if workload.template.cells == 1 and all(cell_in(obj) == FIRST_CELL for obj in (*pods, *claims)):
        return workload
    listed = api.find(STATEFUL_SET, namespace).items
    by_cell = {cell_in(obj): obj for obj in listed if name_in(obj) == stateful_set_of(cell_in(obj))}
    by_cell.pop(FIRST_CELL, None)
    return replace(workload, further_sets=by_cell)


def requested_by(pod: Pod) -> tuple[int, int]:
    """Return the millicores and MiB that a pod's engine requests."""
    return to_millicores(pod.requests.get("cpu", "0")), to_mib(pod.requests.get("memory", "0"))


def size_mib(claim: Object) -> int:
    """Return the storage that a claim requests."""
    return to_mib(claim["spec"]["resources"]["requests"]["storage"])
