"""Former engines (releases 8.x) in a region: the StatefulSet `broker`, its claims, gateways and Jobs."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.kubernetes import fence
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    DEPLOYMENT,
    DISRUPTION_BUDGET,
    JOB,
    POD,
    STATEFUL_SET,
    Kind,
    Object,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import (
    COMPONENT,
    ENGINE,
    ENGINE_CLAIM,
    FORMER_STOPPED,
    MANAGED_BY,
    MANAGER,
    is_former_claim,
    namespace_of,
    selector_of,
)
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.domain.former import FormerEngine

# The kinds that run a former engine. The new engine takes over or prunes the rest. The Service keeps the endpoint.
_RUNNERS = (STATEFUL_SET, DEPLOYMENT, JOB, DISRUPTION_BUDGET, POD)


@dataclass(frozen=True, slots=True)
class KubernetesFormerEngines:
    """The `FormerEngines` of one region."""

    api: Api

    def observe(self, cluster_id: UUID) -> FormerEngine:
        """See `FormerEngines`. An engine whose pod Kubernetes is about to replace counts as running."""
        has_replicas = any(obj["spec"]["replicas"] for obj in self._find(STATEFUL_SET, cluster_id))
        claims = self.api.find(CLAIM, namespace_of(cluster_id), selector=selector_of(cluster_id)).items
        return FormerEngine(
            is_running=has_replicas or any(not Pod(pod).is_finished for pod in self._find(POD, cluster_id)),
            locations=tuple(_describe(claim) for claim in claims if is_former_claim(claim)),
            has_successor=any(name_in(claim) == ENGINE_CLAIM for claim in claims),
        )

    def stop(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """See `FormerEngines`. The StatefulSet's claims outlive it."""
        fenced = fence.acquire(self.api, cluster_id, fencing_token, may_be_former=True)
        if fenced is None:
            return True
        remaining = {kind: self._find(kind, cluster_id) for kind in _RUNNERS}
        for kind, objects in remaining.items():
            self._delete(kind, objects)
        if any(remaining.values()):
            return False
        fence.acquire(self.api, cluster_id, fencing_token, {FORMER_STOPPED: "true"}, may_be_former=True)
        return True

    def delete_data(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """See `FormerEngines`.

        Raises:
            Temporary: the former engine is not stopped.
        """
        if self._find(STATEFUL_SET, cluster_id) or self._find(POD, cluster_id):
            raise Temporary("The former engine has to be stopped before its data is deleted.")
        if fence.acquire(self.api, cluster_id, fencing_token, may_be_former=True) is None:
            return True
        claims = [claim for claim in self._find(CLAIM, cluster_id) if is_former_claim(claim)]
        self._delete(CLAIM, claims)
        return not claims

    def _find(self, kind: Kind, cluster_id: UUID) -> tuple[Object, ...]:
        selector = f"{selector_of(cluster_id)},{MANAGED_BY}={MANAGER},{COMPONENT}!={ENGINE}"
        return self.api.find(kind, namespace_of(cluster_id), selector=selector).items

    def _delete(self, kind: Kind, objects: Iterable[Object]) -> None:
        for metadata in map(meta, objects):
            # A pod is deleted along with its owner, which would otherwise replace it.
            if metadata.get("deletionTimestamp") or (kind is POD and metadata.get("ownerReferences")):
                continue
            # Foreground deletion keeps an owner until its pods are gone, so no pod can appear after an empty list.
            self.api.delete(
                kind,
                metadata["namespace"],
                metadata["name"],
                uid=metadata["uid"],
                propagation="Background" if kind is CLAIM else "Foreground",
            )


def _describe(claim: Object) -> str:
    volume = claim["spec"].get("volumeName")
    location = f"{CLAIM.name} {name_in(claim)} in the namespace {meta(claim)['namespace']}"
    return f"{location}, volume {volume}" if volume else location
