"""Read what users can choose from: regions, sizes, channels and releases."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django.db.models import Prefetch, Q

from provisioning import features, placement
from provisioning.models import Channel, Cluster, Region, Release, Size
from provisioning.spec import (
    MANAGED_RELEASES,
)


@dataclass(frozen=True, slots=True)
class Catalogue:
    """The options for a new cluster. `future_sizes` are not supported by any region yet."""

    regions: Sequence[Region]
    sizes: Sequence[Size]
    future_sizes: Sequence[Size]
    channels: Sequence[Channel]


def catalogue() -> Catalogue:
    """Return the available options, which are the same for every organization. Four queries."""
    all_regions = regions()
    open_regions = [region for region in all_regions if not placement.refusal_reason(region.capacity)]
    sizes = Size.objects.filter(is_offered=True).order_by("memory_mib")
    supported = [size for size in sizes if any(supports_size(region, size) for region in open_regions or all_regions)]
    releases = Release.objects.filter(is_offered=True, version__startswith=MANAGED_RELEASES)
    channels = Channel.objects.filter(default_release__in=releases).prefetch_related(Prefetch("releases", releases))
    return Catalogue(
        regions=open_regions,
        sizes=supported,
        future_sizes=[size for size in sizes if size not in supported],
        channels=list(channels.order_by("-slug")),
    )


def regions() -> list[Region]:
    """Return all regions. One query."""
    return list(Region.objects.order_by("slug"))


def supports_size(region: Region, size: Size) -> bool:
    """Return whether the region can run this size. Not all backends support several nodes or partitions yet."""
    is_large = size.nodes > 1 or size.partitions > 1
    return not is_large or features.runs_several_nodes(region.backend)


def sizes_for(row: Cluster) -> list[Size]:
    """Return the sizes that a cluster can change to, keeping its partitions and replication factor. One query."""
    same = Size.objects.filter(partitions=row.partitions, replication_factor=row.size.replication_factor)
    others = same.filter(is_offered=True).exclude(pk=row.size_id).order_by("memory_mib", "nodes")
    return [size for size in others if supports_size(row.region, size)]


def sizes_on_new_engine(row: Cluster) -> list[Size]:
    """Return the sizes with which a cluster can move to the new engine, its current size first. One query."""
    sizes = Size.objects.filter(Q(is_offered=True) | Q(pk=row.size_id)).order_by("memory_mib", "slug")
    return sorted((size for size in sizes if supports_size(row.region, size)), key=lambda size: size.pk != row.size_id)
