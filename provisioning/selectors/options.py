"""Read what users can choose from: regions, sizes, channels and releases."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC
from uuid import UUID

from django.db.models import Prefetch, Q
from django.db.models.functions import Now, TruncDate

from provisioning.domain import layouts, placement
from provisioning.domain.releases import CURRENT_RELEASE, MANAGED_PATTERN
from provisioning.models import Channel, Cluster, Region, Release, Size


@dataclass(frozen=True, slots=True)
class Catalogue:
    """The options for a new cluster. The engine cannot run the layouts of `unsupported_sizes`."""

    regions: Sequence[Region]
    sizes: Sequence[Size]
    unsupported_sizes: Sequence[Size]
    channels: Sequence[Channel]


def catalogue(organization_id: UUID) -> Catalogue:
    """Return the available options. Only the regions depend on the organization. Four queries."""
    open_regions = [region for region in regions_of(organization_id) if not placement.refusal_reason(region.capacity)]
    sizes = Size.objects.filter(is_offered=True).order_by("nodes", "memory_mib", "slug")
    supported = [size for size in sizes if not layouts.refusal_reason(size)]
    releases = Release.objects.filter(is_offered=True, version__regex=MANAGED_PATTERN)
    installed = releases
    if open_regions and all(region.installed_releases is not None for region in open_regions):
        installed = releases.filter(pk__in={it for region in open_regions for it in region.installed_releases or ()})
    pending = {it for region in open_regions for it in region.unverified_releases}
    nowhere = [it for it in pending if not any(region.capacity.has_release(it) for region in open_regions)]
    installed = installed.exclude(pk__in=nowhere)
    usable = installed.filter(is_stopped=False).exclude(supported_until__lt=TruncDate(Now(), tzinfo=UTC))
    # A closed release stays if it is all that a channel has.
    last_resorts = Channel.objects.exclude(releases__in=usable).values("default_release")
    installed = installed.filter(Q(pk__in=usable) | Q(pk__in=last_resorts))
    channels = Channel.objects.filter(default_release__in=releases).prefetch_related(Prefetch("releases", installed))
    return Catalogue(
        regions=open_regions,
        sizes=supported,
        unsupported_sizes=[size for size in sizes if size not in supported],
        channels=list(channels.order_by("-slug")),
    )


def downgrades_of(version: str) -> list[str]:
    """Return the earlier releases that can read what this one writes, even if it is no longer available. One query."""
    return Release.objects.filter(pk=version).values_list("downgrades_to", flat=True).first() or []


def regions() -> list[Region]:
    """Return all regions. One query."""
    return list(Region.objects.order_by("slug"))


def regions_of(organization_id: UUID) -> list[Region]:
    """Return the regions that an organization may see and use. One query."""
    return [region for region in Region.list_with_access() if region.admits(organization_id)]


def sizes_for(row: Cluster) -> list[Size]:
    """Return the sizes that a cluster can change to, if need be after an upgrade, which the preview then names."""
    others = Size.objects.filter(is_offered=True).exclude(pk=row.size_id).order_by("memory_mib", "nodes")
    runnable = (size for size in others if not layouts.refusal_reason(size, row.release_id))
    return [size for size in runnable if not layouts.resize_refusal(row.layout, size, CURRENT_RELEASE)]


def sizes_with_more_memory(row: Cluster) -> list[Size]:
    """Return the available sizes to which a cluster could grow by itself, the smallest first."""
    larger = Size.objects.filter(is_offered=True, memory_mib__gt=row.size.memory_mib).order_by("memory_mib", "slug")
    return [size for size in larger if size.has_layout_of(row.size)]


def sizes_on_new_engine(row: Cluster) -> list[Size]:
    """Return the sizes with which a cluster can move to the new engine, its current size first."""
    sizes = Size.objects.filter(Q(is_offered=True) | Q(pk=row.size_id)).order_by("nodes", "memory_mib", "slug")
    supported = [size for size in sizes if not layouts.refusal_reason(size, row.channel.default_release_id)]
    return sorted(supported, key=lambda size: size.pk != row.size_id)
