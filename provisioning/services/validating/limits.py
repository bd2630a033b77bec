"""Enforce a plan's limits on memory and disk."""

from __future__ import annotations

from uuid import UUID

from billing import entitlements
from billing.plans import PlanTerms
from provisioning.models import Cluster, Size
from provisioning.selectors.quota import measure_quota
from tenants.services.organizations import lock_organization


def require_capacity(organization_id: UUID, plan: PlanTerms, size: Size, *, replaced: Size | None = None) -> None:
    """Raise `LimitReached` unless the plan has room for a cluster of this size. Needs the organization's lock."""
    if plan.max_memory_mib is not None or plan.max_disk_mib is not None:
        for capacity, more_mib in measure_quota(organization_id, plan).needs_of(size, replaced):
            capacity.require(more_mib)


def require_capacity_to_resize(row: Cluster, size: Size) -> None:
    """Lock the organization, and raise `LimitReached` unless its plan lets this cluster take another size."""
    lock_organization(row.organization_id)
    require_capacity(row.organization_id, entitlements.plan_of(row.organization_id), size, replaced=row.size)
