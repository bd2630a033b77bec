"""How much of its plan an organization uses."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django.db.models import Count, F, Sum

from billing import entitlements
from billing.entitlements import Capacity
from billing.plans import PlanTerms
from provisioning.models import Cluster, Size
from tenants.actor import Actor
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class ClusterQuota:
    """The clusters that count against the plan, the plan's limit, and those clusters' memory and disk."""

    used: int
    limit: int
    memory: Capacity
    disk: Capacity

    @property
    def is_reached(self) -> bool:
        """Whether a new cluster of any size would be refused."""
        return self.used >= self.limit

    @property
    def limited(self) -> list[Capacity]:
        """Memory and disk, as far as they have a limit."""
        return [capacity for capacity in (self.memory, self.disk) if capacity.limit_mib is not None]

    def needs_of(self, size: Size, replaced: Size | None) -> list[tuple[Capacity, int]]:
        """Return how much more memory and disk a cluster of this size takes, in place of one of another size."""
        memory, disk = size.total_memory_mib, size.total_disk_mib
        if replaced:
            memory, disk = memory - replaced.total_memory_mib, disk - replaced.total_disk_mib
        return [(self.memory, memory), (self.disk, disk)]


def cluster_quota(actor: Actor) -> ClusterQuota:
    """Return the organization's quota. Two queries."""
    actor.require(Permission.CLUSTERS_READ)
    return measure_quota(actor.organization, entitlements.plan_of(actor.organization))


def measure_quota(organization_id: UUID, plan: PlanTerms) -> ClusterQuota:
    """Return what an organization uses of this plan. Suspended clusters count, so that they can always resume."""
    clusters = Cluster.objects.for_organization(organization_id).counted()
    used = clusters.aggregate(
        count=Count("pk"),
        memory=Sum(F("size__nodes") * F("size__memory_mib"), default=0),
        disk=Sum(F("size__nodes") * F("size__disk_mib"), default=0),
    )
    memory = Capacity("memory", used["memory"], plan.max_memory_mib)
    return ClusterQuota(used["count"], plan.max_clusters, memory, Capacity("disk", used["disk"], plan.max_disk_mib))
