"""How much of its plan an organization uses."""

from __future__ import annotations

from dataclasses import dataclass

from billing import entitlements
from provisioning.models import Cluster
from tenants.actor import Actor
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class ClusterQuota:
    """The clusters that count against the plan, and the plan's limit."""

    used: int
    limit: int

    @property
    def is_reached(self) -> bool:
        """Whether a new cluster would be refused."""
        return self.used >= self.limit


def cluster_quota(actor: Actor) -> ClusterQuota:
    """Return the organization's quota of clusters. Up to three queries."""
    actor.require(Permission.CLUSTERS_READ)
    used = Cluster.objects.for_organization(actor.organization).counted().count()
    return ClusterQuota(used, entitlements.plan_of(actor.organization).max_clusters)
