"""A cluster's workload: its StatefulSet, pod and claims."""

from __future__ import annotations

import math
from dataclasses import dataclass
from uuid import UUID

from kubernetes.utils import parse_quantity

from provisioning.backends.kubernetes.api import Api
from provisioning.backends.kubernetes.charts import RenderInput
from provisioning.backends.kubernetes.kinds import CLAIM, POD, STATEFUL_SET, Object, annotations_in, meta, name_in
from provisioning.backends.kubernetes.names import (
    ENGINE,
    ENGINE_CLAIM,
    ENGINE_POD,
    STARTS,
    is_former_claim,
    namespace_of,
    selector_of,
)
from provisioning.backends.kubernetes.pods import Pod
from provisioning.spec import DesiredCluster, DesiredData


@dataclass(frozen=True, slots=True)
class Workload:
    """The objects that observing or changing a cluster depends on."""

    stateful_set: Object | None = None
    pod: Pod | None = None
    claims: tuple[Object, ...] = ()

    @property
    def replicas(self) -> int:
        return int(self._spec.get("replicas", 0))

    @property
    def template(self) -> Pod:
        """The pod that the StatefulSet would create now."""
        return Pod(self._spec.get("template") or {})

    @property
    def version(self) -> str:
        """The StatefulSet's resource version, or "" if it does not exist."""
        return str(meta(self.stateful_set or {}).get("resourceVersion", ""))

    @property
    def starts(self) -> int:
        return int(annotations_in(self.stateful_set or {}).get(STARTS, 0))

    @property
    def live_pod(self) -> Pod | None:
        """The pod, unless it is in a terminal phase. A pod in a crash loop counts as live."""
        return None if self.pod is None or self.pod.is_finished else self.pod

    @property
    def is_stopped(self) -> bool:
        """Whether the engine is stopped or stopping. Its pod outlasts a stop, and may outlive a deleted StatefulSet."""
        if self.stateful_set is not None:
            return not self.replicas
        return self.live_pod is None or self.live_pod.is_stopping

    @property
    def has_claim(self) -> bool:
        return any(name_in(claim) == ENGINE_CLAIM for claim in self.claims)

    @property
    def retained_mib(self) -> tuple[int, ...]:
        """The size of each claim that a former engine has left."""
        sizes = [claim["spec"]["resources"]["requests"]["storage"] for claim in self.claims if is_former_claim(claim)]
        return tuple(math.ceil(parse_quantity(size) / 2**20) for size in sizes)  # type: ignore[no-untyped-call]

    def render_input(self, desired: DesiredCluster) -> RenderInput:
        """Return the input for rendering this cluster's objects while it runs."""
        requires_data = desired.requires_data or self._has_served(desired.data)
        return RenderInput(desired, retained_mib=self.retained_mib, requires_data=requires_data)

    def has_unrecorded_data(self, desired: DesiredCluster) -> bool:
        """Return whether the engine has served its data, but the pod template does not say so yet."""
        return bool(self.replicas) and self.render_input(desired).requires_data and not self.template.requires_data

    def _has_served(self, data: DesiredData) -> bool:
        """Return whether a node has served this data.

        If so, a pod on a new volume must not start empty or restore again. The first ready pod makes the template show
        up as drift, and the repair stores the fact in the template.
        """
        is_serving = self.pod is not None and self.pod.is_ready and self.pod.has_data(data)
        return is_serving or (self.template.requires_data and self.template.has_data(data))

    @property
    def _spec(self) -> Object:
        return (self.stateful_set or {}).get("spec") or {}


def read_workload(api: Api, cluster_id: UUID) -> Workload:
    """Read a cluster's workload in three requests.

    Writers call this after raising the fencing token, so an older writer's version of the StatefulSet is refused.
    """
    namespace, selector = namespace_of(cluster_id), selector_of(cluster_id)
    stateful_set = api.get(STATEFUL_SET, namespace, ENGINE)
    pods = api.find(POD, namespace, selector=selector).items
    claims = api.find(CLAIM, namespace, selector=selector).items
    return Workload(stateful_set, next((Pod(pod) for pod in pods if name_in(pod) == ENGINE_POD), None), claims)
