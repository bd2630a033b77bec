from __future__ import annotations

import pytest
from django.core.management import call_command

from provisioning.catalogue import CHANNELS, PLAN_TYPES, RELEASES
from provisioning.models import PlanType
from provisioning.spec import is_managed

VERSIONS = {release.version: release for release in RELEASES}


def test_only_our_own_engines_releases_are_in_the_catalogue() -> None:
    assert all(is_managed(release.version) for release in RELEASES)


def test_channels_and_upgrade_paths_name_releases_that_exist() -> None:
    for channel in CHANNELS:
        assert channel.default_release in channel.releases
        assert set(channel.releases) <= VERSIONS.keys()
    for release in RELEASES:
        assert set(release.upgrades_from) <= VERSIONS.keys() - {release.version}


def test_sizes_fit_together() -> None:
    for size in PLAN_TYPES:
        assert size.heap_mib < size.memory_mib
        assert size.replication_factor <= size.brokers
        assert size.partitions >= 1


@pytest.mark.django_db
@pytest.mark.usefixtures("nothing_else")
def test_a_size_that_comes_with_an_upgrade_is_offered_by_an_operator() -> None:
    was_offered = set(PlanType.objects.filter(is_offered=True).exclude(slug="large").values_list("slug", flat=True))
    PlanType.objects.filter(slug="large").delete()
    call_command("bootstrap")
    assert not PlanType.objects.get(slug="large").is_offered
    assert set(PlanType.objects.filter(is_offered=True).values_list("slug", flat=True)) == was_offered
