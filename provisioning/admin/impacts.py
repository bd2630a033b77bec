"""Whom a change of the catalogue, or of limits, reaches."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Count, F, QuerySet, Sum
from django.utils.text import capfirst

from billing.models import Plan
from provisioning.models import Cluster, Region, Release
from provisioning.models.clusters import DISK_MIB
from tenants.admin.impact import MAX_LISTED, Impact
from tenants.models import Credential, Membership, Organization

_NAMED_CLUSTERS = 5


def on_clusters(clusters: QuerySet[Cluster], *notes: str) -> Impact:
    """Return the impact on the owners of these clusters, those with the most first."""
    live = clusters.filter(deleted_at=None)
    grouped = live.values_list("organization").annotate(count=Count("pk"), names=ArrayAgg("name")).order_by("-count")
    effects = {
        key: f"{count} cluster{'s' if count > 1 else ''}: {', '.join(sorted(names)[:_NAMED_CLUSTERS])}"
        for key, count, names in grouped[:MAX_LISTED]
    }
    owners = Organization.objects.filter(pk__in=live.values("organization"))
    return Impact(owners, [*notes, f"Affected clusters: {live.count()}."], effects)


def describe_availability(release: Release) -> list[str]:
    """Name the regions that lack a release, and those that may."""
    notes = []
    for region in Region.objects.order_by("slug"):
        proof = region.clusters.filter(release=release.pk, was_healthy=True, previous_release=None)
        if not region.capacity.has_release(release.pk):
            notes.append(f"{release} is not installed in “{region}”, so it is not offered there.")
        elif region.installed_releases is None and not proof.exists():
            notes.append(
                f"{release} has never run in “{region}”. A new release is offered there once its image is pulled."
            )
    return notes


def title_of_limit(limit: str) -> str:
    """Return a limit's label on the page of a plan."""
    return str(capfirst(next(field.verbose_name for field in Plan._meta.fields if field.name == limit)))


def find_excesses(limits: Mapping[str, tuple[int | None, QuerySet[Organization]]]) -> dict[UUID, str]:
    """Describe by organization which of these limits it exceeds. Each limit has its value, and those who get it."""
    found: dict[UUID, str] = {}
    for limit, (value, organizations) in limits.items():
        if value is not None:
            above = _usage_of(limit).filter(organization__in=organizations, used__gt=value).order_by("used")
            for key, used in {row["organization"]: row["used"] for row in above}.items():
                found[key] = f"{found.get(key, '')} It exceeds “{title_of_limit(limit)}” with {used:,}.".strip()
    return found


def _usage_of(limit: str) -> QuerySet[Any, Any]:
    clusters = Cluster.objects.counted().values("organization")
    credentials = Credential.objects.filter(revoked_at=None, audience__in=Cluster.objects.live().values("audience"))
    usage: dict[str, QuerySet[Any, Any]] = {
        "max_clusters": clusters.annotate(used=Count("pk")),
        "max_members": Membership.objects.values("organization").annotate(used=Count("pk")),
        "max_credentials_per_cluster": credentials.values("organization", "audience").annotate(used=Count("pk")),
        "max_memory_mib": clusters.annotate(used=Sum(F("size__nodes") * F("size__memory_mib"))),
        "max_disk_mib": clusters.annotate(used=Sum(F("size__nodes") * DISK_MIB)),
    }
    return usage[limit]
