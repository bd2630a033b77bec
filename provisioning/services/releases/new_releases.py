"""Bring the catalogue up to the table of releases. No cluster changes: its owner upgrades it."""

from __future__ import annotations

from collections.abc import Sequence

from provisioning.domain.releases import ReleaseEntry
from provisioning.models import Channel, Cluster, Region, Release
from provisioning.services.releases.release_checks import request_checks


def add_releases(releases: Sequence[ReleaseEntry]) -> None:
    """Insert the missing releases. Each that is later than all present ones succeeds the release before it."""
    versions = [release.version for release in releases]
    present = set(Release.objects.values_list("pk", flat=True))
    for index, release in enumerate(releases):
        row, _ = Release.objects.get_or_create(
            version=release.version,
            defaults={
                "upgrades_from": release.upgrades_from,
                "rolls_from": release.rolls_from,
                "downgrades_to": release.downgrades_to,
                "is_offered": release.is_offered,
            },
        )
        if present.intersection(versions[:index]) and present.isdisjoint(versions[index:]):
            _succeed(versions[index - 1], row)


def _succeed(previous: str, release: Release) -> None:
    # A cluster upgrades within its channel, so every channel that has an earlier release needs this one.
    release.channels.add(*Channel.objects.filter(releases__in=release.upgrades_from))
    request_checks(Region.objects.all(), Release.objects.filter(pk=release.pk))
    Channel.objects.filter(default_release=previous).update(default_release=release)
    if not Cluster.objects.filter(release=previous).exists():
        # Flowplane no longer brings its program, and no region is known to have it.
        Release.objects.filter(version=previous).update(is_offered=False)
