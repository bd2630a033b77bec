"""Validate a cluster's own disk, and the ceilings up to which it grows by itself."""

from __future__ import annotations

from typing import Any

from billing import entitlements
from billing.errors import LimitReached
from provisioning import policy
from provisioning.domain.sizing import MAX_DISK_GIB, MIB_PER_GIB, Resource, default_max_disk_gib
from provisioning.errors import InvalidSpec
from provisioning.models import Cluster, Size
from provisioning.policy.rules import expansion_refusal
from provisioning.selectors.options import sizes_with_more_memory


def clean_disk(row: Cluster, gib: int, *, field: str) -> int:
    """Return a disk in MiB. It must be at least what the cluster has."""
    if gib * MIB_PER_GIB < row.disk_mib:
        message = f"Each node has {row.disk_mib / MIB_PER_GIB:g} GiB of disk already. Choose at least as much."
        raise InvalidSpec(message, field=field)
    if gib > MAX_DISK_GIB:
        raise InvalidSpec(f"A node’s disk can be expanded to at most {MAX_DISK_GIB:,} GiB.", field=field)
    _require_allowance(row, gib)
    return gib * MIB_PER_GIB


def _require_allowance(row: Cluster, gib: int) -> None:
    """Bound a disk that no plan bounds. A cluster may keep what it has, and a copy may have its original's."""
    allowed_gib = max(default_max_disk_gib(row.size.disk_mib), row.disk_mib // MIB_PER_GIB)
    if gib > allowed_gib and row.data_source is not None:
        allowed_gib = max(allowed_gib, row.data_source.cluster.expanded_disk_mib // MIB_PER_GIB)
    if gib > allowed_gib and entitlements.plan_of(row.organization_id).max_disk_mib is None:
        raise LimitReached(
            f"Your plan lets each node of this cluster have up to {allowed_gib:,} GiB of disk. For more, ask an "
            "operator to set your organization’s disk limit.",
            limit=allowed_gib * MIB_PER_GIB,
            used=row.disk_mib,
            resource="disk_mib",
        )


def clean_ceilings(row: Cluster, max_disk_gib: int | None, max_size: str | None) -> dict[str, Any]:
    """Return the fields that change. None leaves a ceiling as it is, and 0 or "" removes it."""
    fields: dict[str, Any] = {}
    obstacles = dict(row.growth_obstacles)
    if max_disk_gib is not None and max_disk_gib != row.max_disk_gib:
        if max_disk_gib:
            clean_disk(row, max_disk_gib, field="max_disk_gib")
        fields["max_disk_gib"] = max_disk_gib
        obstacles.pop(Resource.DISK, None)
    if max_size is not None and max_size != (row.max_size_id or ""):
        fields["max_size"] = _get_max_size(row, max_size) if max_size else None
        obstacles.pop(Resource.MEMORY, None)
    if any(fields.values()):
        policy.enforce(expansion_refusal(row.release_id))
    return fields | {"growth_obstacles": obstacles} if fields else {}


def _get_max_size(row: Cluster, slug: str) -> Size:
    # A cluster may have reached its ceiling, and a tool repeats that setting.
    if slug == row.size_id:
        return row.size
    sizes = {size.slug: size for size in sizes_with_more_memory(row)}
    if slug not in sizes:
        advice = f"Choose one of: {', '.join(sizes)}." if sizes else "There is none for this cluster."
        raise InvalidSpec(
            "A cluster grows by itself only to a size with more memory, and with the same nodes, partitions and cells. "
            f"{advice}",
            field="max_size",
        )
    return sizes[slug]
