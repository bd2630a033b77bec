"""A Kubernetes region offers a new release only after one of its machines has pulled the image."""

from __future__ import annotations

import logging
from collections.abc import Collection

from django.db import transaction
from django.db.models import QuerySet

from common.errors import Permanent, Temporary
from provisioning import executor
from provisioning.domain.releases import MANAGED_PATTERN, version_order
from provisioning.models import Region, Release

logger = logging.getLogger(__name__)


def request_checks(regions: QuerySet[Region], releases: QuerySet[Release]) -> None:
    """Have these releases verified in those of the regions that pull images, unless a cluster runs them there."""
    for region in regions.filter(backend="kubernetes").order_by("pk"):
        running = region.clusters.filter(deleted_at=None, was_healthy=True, previous_release=None).values("release")
        _change(region, added=_offered(releases.exclude(pk__in=running)))


def verify_due() -> None:
    """Ask each region for its unverified releases. A missing image stays among them until it is there."""
    for region in query_unverified():
        wanted = _offered(Release.objects.filter(pk__in=region.unverified_releases))
        try:
            lacking = executor.backend_of(region.slug, region.backend).verify_releases(wanted)
        except (Temporary, Permanent) as error:
            logger.warning("could not verify the releases of region %s: %s", region.slug, error.message)
            lacking, result = wanted, error.message
        else:
            result = "No machine has pulled the image yet."
        _change(region, removed=set(region.unverified_releases) - set(lacking))
        Region.objects.filter(pk=region.pk).update(image_check=result if lacking else "")


def query_unverified() -> QuerySet[Region]:
    """Return the regions that `verify_due` would ask. One that lacks an image stays among them."""
    # After an operator has emptied the list, one more call deletes what the check has left in the region.
    reachable = Region.objects.filter(maintenance_since=None, unreachable_since=None)
    return reachable.exclude(unverified_releases=[], image_check="")


def _offered(releases: QuerySet[Release]) -> list[str]:
    return list(releases.filter(is_offered=True, version__regex=MANAGED_PATTERN).values_list("pk", flat=True))


@transaction.atomic
def _change(region: Region, *, added: Collection[str] = (), removed: Collection[str] = ()) -> None:
    rows = Region.objects.filter(pk=region.pk)
    for before in rows.select_for_update(no_key=True).values_list("unverified_releases", flat=True):
        if (after := sorted({*before, *added} - {*removed}, key=version_order)) != before:
            rows.update(unverified_releases=after)
