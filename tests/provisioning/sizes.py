"""Sizes with several nodes or partitions that only an installation from Flowplane 0.1.0 has, and those it lacks."""

from __future__ import annotations

from dataclasses import asdict

from provisioning.domain.catalogue import SizeEntry
from provisioning.models import Size

# The names must match those that migrations 0017 and 0022 look for.
LARGER_SIZES = (
    SizeEntry("medium", "Medium", 1, 3, 1, memory_mib=1024, disk_mib=2048),
    SizeEntry("resilient-4", "Resilient, four brokers", 4, 3, 3, memory_mib=640, disk_mib=1024),
    SizeEntry("large", "Large", 3, 6, 3, memory_mib=1536, disk_mib=8192),
)
# An existing installation gets these from `bootstrap`, as unavailable.
LATER_SIZES = frozenset(
    {"single-large", "resilient-6", "resilient-10", "resilient-2-cells", "resilient-4-cells", "multicore-8"}
    | {"single-8g", "resilient-2g", "resilient-plus-2g", "resilient-6-4g", "resilient-10-4g"}
    | {"resilient-2-cells-2g", "resilient-4-cells-2g", "multicore-8-2g"}
    | {"resilient-6-2-cells", "resilient-6-2-cells-4g"}
    | {"resilient-10-3-nodes", "resilient-10-3-nodes-4g", "resilient-10-2-cells", "resilient-10-2-cells-4g"}
)


def add_larger_sizes() -> None:
    """Add these sizes to the catalogue."""
    for size in LARGER_SIZES:
        Size.objects.get_or_create(slug=size.slug, defaults=asdict(size))
