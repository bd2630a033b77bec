"""Choose the region for a new cluster, and lock its row until the cluster is saved, so that its limit holds."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import Any
from uuid import UUID

from provisioning import sql
from provisioning.domain import placement
from provisioning.domain.releases import version_order
from provisioning.domain.spec import ClusterRequest
from provisioning.errors import InvalidSpec, NoRegionAvailable
from provisioning.models import Backup, Channel, Region, Release, Size
from provisioning.selectors.options import regions_of
from tenants.actor import Actor
from tenants.db_time import database_now

_CATALOGUE_MODELS = (("region", Region), ("size", Size), ("channel", Channel), ("release", Release))


@cache
def _lookup_statement() -> str:
    return sql.catalogue_statement(sql.columns_of(_CATALOGUE_MODELS))


def with_inherited_labels(request: ClusterRequest, actor: Actor) -> ClusterRequest:
    """Check the request's labels, and add those of a copy's original, which may be deleted."""
    _require_labels(request)
    inherited = None
    if request.from_backup:
        rows = Backup.objects.for_actor(actor).filter(pk=request.from_backup)
        inherited = rows.values_list("cluster__required_labels", flat=True).first()
    return replace(request, labels=tuple(sorted({*request.labels, *(inherited or ())})))


def require_labels_of(backup: Backup, region: Region) -> None:
    """Raise `InvalidSpec` unless a region may get this backup's data."""
    if missing := sorted(set(backup.cluster.required_labels) - set(region.labels)):
        raise InvalidSpec(
            f"The backup’s cluster requires {', '.join(missing)}, which the region “{region.slug}” lacks. Create a "
            "cluster from the backup instead.",
            field="backup",
        )


def require_release(region: Region, version: str) -> None:
    """Raise `InvalidSpec` if the region is known to lack a release."""
    if not region.capacity.has_release(version):
        raise InvalidSpec(
            f"The region “{region.slug}” does not have release {version}. Choose another, or ask an operator to "
            "install it.",
            field="release",
        )


def closure_of(release: Release) -> str:
    """Return why no further cluster should get this release, or ""."""
    if release.is_stopped:
        return f"Release {release} was stopped after it failed on a cluster."
    has_expired = release.supported_until is not None and release.supported_until < database_now().date()
    return f"Support for release {release} ended on {release.supported_until}." if has_expired else ""


def require_open(release: Release) -> None:
    """Raise `InvalidSpec` if a release is stopped, or no longer supported."""
    if closure := closure_of(release):
        raise InvalidSpec(f"{closure} Choose another release.", field="release")


def default_release_in(region: Region, channel: Channel) -> Release:
    """Return the channel's default or, if that is closed or not in the region, the latest usable earlier one."""
    default = channel.default_release
    if region.capacity.has_release(default.pk) and not closure_of(default):
        return default
    offered = channel.releases.filter(is_offered=True)
    installed = (it for it in offered if it.is_managed and region.capacity.has_release(it.pk) and not closure_of(it))
    earlier = (release for release in installed if version_order(release.pk) < version_order(default.pk))
    return max(earlier, key=lambda release: version_order(release.pk), default=default)


def resolve_request(request: ClusterRequest, organization_id: UUID, *, prefers_source: bool) -> list[Any]:
    """Return the locked region and the requested size, channel and release.

    An unknown size, channel or release is None, and the caller reports the error. One prepared statement, or two when
    the request names no region.

    The lock order is organization, region, cluster. A reconciliation that finishes a deletion locks in the opposite
    order.

    Raises:
        InvalidSpec: the region is unknown, lacks a label, or accepts no new clusters.
        NoRegionAvailable: the region is full, or no region matches.
    """
    if request.region:
        found = _resolve_in_region(request, organization_id, request.region)
        _require_eligible(found[0], request, organization_id)
        return found
    source = _region_of(request.from_backup, organization_id) if request.from_backup and prefers_source else None
    if source is not None:
        found = _resolve_in_region(request, organization_id, source)
        if _is_candidate(found[0], request) and (not request.release or found[0].capacity.has_release(request.release)):
            return found
    return _resolve_in_best_region(request, organization_id)


def _is_candidate(region: Region | None, request: ClusterRequest) -> bool:
    return region is not None and not placement.exclusion_reason(region.capacity, request.labels)


def _resolve_in_best_region(request: ClusterRequest, organization_id: UUID) -> list[Any]:
    """Resolve the request in the least utilized region. Choose again if it filled up before it was locked."""
    while True:
        capacities = [region.capacity for region in regions_of(organization_id)]
        able = _with_release(capacities, request)
        best = placement.choose_region(able, request.labels) or placement.choose_region(capacities, request.labels)
        if best is None:
            raise NoRegionAvailable(placement.explain_no_region(capacities, request.labels), field="region")
        found = _resolve_in_region(request, organization_id, best.slug)
        if _is_candidate(found[0], request):
            return found


def _with_release(regions: list[placement.RegionCapacity], request: ClusterRequest) -> list[placement.RegionCapacity]:
    """Return the regions that have the release that the request names or implies. A query only if they may differ."""
    if len(regions) < 2 or all(region.releases is None and not region.unverified_releases for region in regions):
        return regions
    implied = (
        Backup.objects.filter(pk=request.from_backup).values_list("release", flat=True)
        if request.from_backup
        else Channel.objects.filter(pk=request.channel.replace("\0", "")).values_list("default_release", flat=True)
    )
    version = request.release or implied.first() or ""
    return [region for region in regions if region.has_release(version)]


def _resolve_in_region(request: ClusterRequest, organization_id: UUID, slug: str) -> list[Any]:
    """A region that the organization may not use is None, like one that does not exist."""
    requested = {name: getattr(request, name) for name, _ in _CATALOGUE_MODELS} | {"region": slug}
    # PostgreSQL rejects NUL in parameters, and no name contains one.
    names = {key: name.replace("\0", "\ufffd") for key, name in requested.items()}
    values = sql.fetch(_lookup_statement(), names)
    assert values is not None
    columns = iter(values)
    found: list[Any] = [sql.read_instance(model, columns) for _, model in _CATALOGUE_MODELS]
    if region := found[0]:
        region.all_confined = next(columns)
        found[0] = region if region.admits(organization_id) else None
    return found


def _require_eligible(region: Region | None, request: ClusterRequest, organization_id: UUID) -> None:
    if region is None or (reason := placement.refusal_reason(region.capacity, request.labels)):
        available = ", ".join(
            other.slug
            for other in regions_of(organization_id)
            if not placement.refusal_reason(other.capacity, request.labels)
        )
        is_full = False
        if region is None:
            reason = f"Unknown region “{request.region}”."
        else:
            reason = f"The region “{region.slug}” cannot accept this cluster: {reason}."
            is_full = region.is_open and region.draining_since is None and not region.capacity.has_room
        error = NoRegionAvailable if is_full else InvalidSpec
        raise error(f"{reason} Available: {available or 'none at present'}.", field="region")


def require_capacity(region_id: str, organization_id: UUID) -> Region:
    """Lock a region and check that it has capacity for one more cluster. Needs the organization's lock.

    Raises:
        NoRegionAvailable: the region is full, or the organization may no longer use it.
    """
    region = Region.objects.select_for_update(no_key=True).get(pk=region_id)
    if not region.admits(organization_id):
        raise NoRegionAvailable(
            f"Your organization can no longer use the region “{region_id}”. Create a cluster from the backup instead.",
            field="region",
        )
    if not region.capacity.has_room:
        raise NoRegionAvailable(
            f"The region “{region_id}” is full.",
            field="region",
            internal=f"{region.cluster_count} of {region.max_clusters}",
        )
    return region


def _require_labels(request: ClusterRequest) -> None:
    if len(request.labels) > placement.MAX_LABELS:
        raise InvalidSpec(f"Specify at most {placement.MAX_LABELS} labels.", field="labels")
    for label in request.labels:
        if not placement.LABEL.fullmatch(label):
            raise InvalidSpec(f"“{label}” is not a valid label. Use name=value, such as country=de.", field="labels")


def _region_of(backup_id: UUID, organization_id: UUID) -> str | None:
    """Return the region of the backup's cluster, which already has the backup's release."""
    rows = Backup.objects.for_organization(organization_id).filter(pk=backup_id)
    return rows.values_list("cluster__region_id", flat=True).first()
