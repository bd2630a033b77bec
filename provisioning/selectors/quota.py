"""How much of its plan an organization uses."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models import Count, F, OuterRef, PositiveIntegerField, Q, QuerySet, Subquery, Sum
from django.db.models.fields.json import KT
from django.db.models.functions import Cast, Greatest, Now

from billing import entitlements
from billing.entitlements import Capacity
from billing.plans import PlanTerms
from provisioning.domain.enums import OPEN_STATES, OperationKind
from provisioning.domain.sizing import MIB_PER_GIB, default_max_disk_gib
from provisioning.errors import NoCapacity, ResizeFailed
from provisioning.models import Cluster, Operation, Size
from provisioning.models.clusters import DISK_MIB
from tenants.actor import Actor
from tenants.roles import Permission

# An ended expansion keeps its room in the plan this long, or cancelling it would be a way around the plan's limit.
LATE_DISK_HOLD = timedelta(minutes=30)
IS_REFUSED = Q(error_code__in=(NoCapacity.code, ResizeFailed.code))
_HAS_REACHED_REGION = Q(steps__attempts__gt=0)


@dataclass(frozen=True, slots=True)
class ClusterQuota:
    """The clusters that count against the plan, the plan's limit, those clusters' memory and disk, and its slug."""

    used: int
    limit: int
    memory: Capacity
    disk: Capacity
    plan: str

    @property
    def is_reached(self) -> bool:
        """Whether a new cluster of any size would be refused."""
        return self.used >= self.limit

    @property
    def limited(self) -> list[Capacity]:
        """Memory and disk, as far as they have a limit."""
        return [capacity for capacity in (self.memory, self.disk) if capacity.limit_mib is not None]

    def needs_of(self, size: Size, replaced: Cluster | None, expanded_disk_mib: int = 0) -> list[tuple[Capacity, int]]:
        """Return how much more memory and disk a cluster takes with this size and disk, in place of what it has."""
        memory = size.total_memory_mib
        disk = size.sum_disks_mib(expanded_disk_mib)
        if replaced:
            memory -= replaced.size.total_memory_mib
            disk -= max(replaced.size.sum_disks_mib(replaced.expanded_disk_mib), replaced.uneven_disks_mib)
        return [(self.memory, memory), (self.disk, disk)]


def select_requested_disks(cluster: UUID) -> QuerySet[Operation, Any]:
    """Select the MiB of the expansions that have reached the region, largest first. They may arrive at any time."""
    return _select_expansions(cluster, _HAS_REACHED_REGION)


def _select_expected_disks(cluster: UUID | OuterRef) -> QuerySet[Operation, Any]:
    """Select the MiB of the expansions that hold room in the plan, largest first."""
    is_on_its_way = _HAS_REACHED_REGION & Q(finished_at__gt=Now() - LATE_DISK_HOLD) & ~IS_REFUSED
    return _select_expansions(cluster, Q(state__in=OPEN_STATES) | is_on_its_way)


def _select_expansions(cluster: UUID | OuterRef, condition: Q) -> QuerySet[Operation, Any]:
    expansions = Operation.objects.filter(condition, cluster=cluster, kind=OperationKind.EXPAND_DISK)
    sized = expansions.annotate(mib=Cast(KT("changes__disk_mib__1"), PositiveIntegerField()))
    return sized.order_by("-mib").values_list("mib", flat=True)


def read_requested_mib(row: Cluster) -> int:
    """Return the expanded disk that a cluster has or is about to get, or 0."""
    sizes: list[int] = [row.expanded_disk_mib, *_select_expected_disks(row.pk)[:1]]
    return max(sizes)


def find_largest_disk_gib(row: Cluster) -> int:
    """Return the largest disk that the plan has room for on each of a cluster's nodes. It may have more already."""
    quota = measure_quota(row.organization_id, entitlements.plan_of(row.organization_id)).disk
    if quota.limit_mib is None:
        return default_max_disk_gib(row.size.disk_mib)
    own_mib = max(row.size.sum_disks_mib(read_requested_mib(row)), row.uneven_disks_mib)
    return (own_mib + quota.limit_mib - quota.used_mib) // row.size.nodes // MIB_PER_GIB


def select_claimed_disks() -> Greatest:
    """Select the sum of the disks that a cluster has or is about to get. Two requests must not share one room."""
    each_mib = Greatest(DISK_MIB, Subquery(_select_expected_disks(OuterRef("pk"))[:1]))
    return Greatest(F("size__nodes") * each_mib, "uneven_disks_mib", output_field=PositiveIntegerField())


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
        disk=Sum(select_claimed_disks(), default=0),
    )
    memory = Capacity("memory", used["memory"], plan.max_memory_mib)
    disk = Capacity("disk", used["disk"], plan.max_disk_mib)
    return ClusterQuota(used["count"], plan.max_clusters, memory, disk, plan.slug)
