"""Enforce a plan's limits on memory and disk."""

from __future__ import annotations

from copy import copy
from uuid import UUID

from billing import entitlements
from billing.plans import PlanTerms
from provisioning.models import Cluster, Size
from provisioning.selectors.quota import measure_quota, read_requested_mib
from tenants.services.organizations import lock_organization


def require_capacity(
    organization_id: UUID, plan: PlanTerms, size: Size, expanded_disk_mib: int, *, replaced: Cluster | None = None
) -> None:
    """Raise `LimitReached` unless the plan has room for a cluster of this size. Needs the organization's lock."""
    if plan.max_memory_mib is not None or plan.max_disk_mib is not None:
        for capacity, more_mib in measure_quota(organization_id, plan).needs_of(size, replaced, expanded_disk_mib):
            capacity.require(more_mib)


def require_capacity_to_resize(row: Cluster, size: Size, disk_mib: int = 0) -> None:
    """Lock the organization, and raise `LimitReached` unless its plan lets this cluster take another size or disk."""
    lock_organization(row.organization_id)
    plan = entitlements.plan_of(row.organization_id)
    counted = copy(row)
    if plan.max_disk_mib is not None:
        # The plan already counts a disk that is still to arrive.
        counted.expanded_disk_mib = read_requested_mib(row)
    require_capacity(row.organization_id, plan, size, max(disk_mib, counted.expanded_disk_mib), replaced=counted)
