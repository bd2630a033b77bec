"""Former engines (releases 8.x) in a region: the StatefulSet `broker`, its claims, and gateways and Jobs beside it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.former import FormerEngine
from provisioning.backends.kubernetes import fence
from provisioning.backends.kubernetes.api import Api
from provisioning.backends.kubernetes.kinds import (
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
from provisioning.backends.kubernetes.names import (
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
from provisioning.backends.kubernetes.pods import Pod

# What runs a former engine. The new engine takes over or prunes the other objects; the Service keeps the endpoint.
_RUNNERS = (STATEFUL_SET, DEPLOYMENT, JOB, DISRUPTION_BUDGET, POD)


@dataclass(frozen=True, slots=True)
class KubernetesFormerEngines:
    """The `FormerEngines` of one region."""

    api: Api

    def look(self, cluster_id: UUID) -> FormerEngine:
        """See `FormerEngines`. An engine whose pod Kubernetes is about to replace counts as running."""
        is_wanted = any(one["spec"]["replicas"] for one in self._find(STATEFUL_SET, cluster_id))
        claims = self.api.find(CLAIM, namespace_of(cluster_id), selector=selector_of(cluster_id)).items
        return FormerEngine(
            is_running=is_wanted or any(not Pod(one).is_finished for one in self._find(POD, cluster_id)),
            places=tuple(_describe(one) for one in claims if is_former_claim(one)),
            has_successor=any(name_in(one) == ENGINE_CLAIM for one in claims),
        )

    def stop(self, cluster_id: UUID, *, epoch: int) -> bool:
        """See `FormerEngines`. The StatefulSet's claims outlive it."""
        ground = fence.enter(self.api, cluster_id, epoch, may_be_former=True)
        if ground is None:
            return True
        left = {kind: self._find(kind, cluster_id) for kind in _RUNNERS}
        for kind, found in left.items():
            self._delete(kind, found)
        if any(left.values()):
            return False
        fence.enter(self.api, cluster_id, epoch, {FORMER_STOPPED: "true"}, may_be_former=True)
        return True

    def delete_data(self, cluster_id: UUID, *, epoch: int) -> bool:
        """See `FormerEngines`.

        Raises:
            Temporary: the former engine is not stopped.
        """
        if self._find(STATEFUL_SET, cluster_id) or self._find(POD, cluster_id):
            raise Temporary("The former engine has to be stopped before its data is deleted.")
        if fence.enter(self.api, cluster_id, epoch, may_be_former=True) is None:
            return True
        claims = [one for one in self._find(CLAIM, cluster_id) if is_former_claim(one)]
        self._delete(CLAIM, claims)
        return not claims

    def _find(self, kind: Kind, cluster_id: UUID) -> tuple[Object, ...]:
        selector = f"{selector_of(cluster_id)},{MANAGED_BY}={MANAGER},{COMPONENT}!={ENGINE}"
        return self.api.find(kind, namespace_of(cluster_id), selector=selector).items

    def _delete(self, kind: Kind, found: Iterable[Object]) -> None:
        for about in map(meta, found):
            # A pod goes with its owner, which would otherwise replace it.
            if about.get("deletionTimestamp") or (kind is POD and about.get("ownerReferences")):
                continue
            # An owner stays until its pods are gone, so no pod can appear after we have seen none.
            self.api.delete(kind, about["namespace"], about["name"], uid=about["uid"], in_order=kind is not CLAIM)


def _describe(claim: Object) -> str:
    volume = claim["spec"].get("volumeName")
    place = f"{CLAIM.name} {name_in(claim)} in the namespace {meta(claim)['namespace']}"
    return f"{place}, volume {volume}" if volume else place
