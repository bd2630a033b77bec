from __future__ import annotations

import pytest
from django.core.management import call_command

from provisioning import services
from provisioning.domain.catalogue import CHANNELS, RELEASES, SIZES
from provisioning.domain.spec import is_managed
from provisioning.models import Channel, Release, Size
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import (
    CATALOGUE_MIGRATIONS,
    create_healthy,
    migrate_catalogue,
    reconcile_until_idle,
    reloaded,
)
from tests.provisioning.sizes import LARGER_SIZES

VERSIONS = {release.version: release for release in RELEASES}


def test_the_catalogue_has_only_managed_releases() -> None:
    assert all(is_managed(release.version) for release in RELEASES)


def test_channels_and_upgrade_paths_name_releases_that_exist() -> None:
    for channel in CHANNELS:
        assert channel.default_release in channel.releases
        assert set(channel.releases) <= VERSIONS.keys()
    for release in RELEASES:
        assert set(release.upgrades_from) <= VERSIONS.keys() - {release.version}


def test_sizes_are_consistent() -> None:
    for size in SIZES:
        assert size.heap_mib < size.memory_mib
        assert size.replication_factor <= size.nodes
        assert size.partitions >= 1


@pytest.mark.django_db
@pytest.mark.usefixtures("fake_local_region")
def test_a_size_added_by_an_upgrade_starts_disabled() -> None:
    was_offered = set(Size.objects.filter(is_offered=True).exclude(slug="single-4g").values_list("slug", flat=True))
    Size.objects.filter(slug="single-4g").delete()
    call_command("bootstrap")
    assert not Size.objects.get(slug="single-4g").is_offered
    assert set(Size.objects.filter(is_offered=True).values_list("slug", flat=True)) == was_offered


def offered_sizes() -> dict[str, tuple[str, int, int]]:
    return {size.slug: (size.name, size.memory_mib, size.disk_mib) for size in Size.objects.filter(is_offered=True)}


@pytest.mark.django_db
def test_a_migrated_catalogue_offers_the_sizes_of_a_new_installation() -> None:
    Size.objects.exclude(slug__in=("small", "small-plus")).delete()
    migrate_catalogue()
    assert offered_sizes() == {size.slug: (size.name, size.memory_mib, size.disk_mib) for size in SIZES}


@pytest.mark.django_db
def test_the_former_engines_sizes_come_back_unchanged() -> None:
    Size.objects.filter(slug="resilient-plus").delete()
    Size.objects.filter(slug="resilient").update(memory_mib=768, heap_mib=192, disk_mib=2048)
    Size.objects.filter(slug="large").update(name="Gold", is_offered=False)

    migrate_catalogue()

    assert {"medium", "resilient", "resilient-4", "large"} - offered_sizes().keys() == {"large"}
    rows = Size.objects.filter(slug__in=("resilient", "resilient-plus")).order_by("nodes")
    assert list(rows.values_list("nodes", "memory_mib", "heap_mib", "disk_mib")) == [
        (3, 768, 192, 2048),
        (5, 768, 192, 2048),
    ]


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("earlier", "size"), [("1.0.0", "small"), *((release.version, "resilient") for release in RELEASES[1:-1])]
)
@pytest.mark.product
def test_a_cluster_on_an_earlier_release_stays_on_it_and_can_upgrade(alice, region, earlier, size) -> None:
    Release.objects.filter(pk=earlier).update(is_offered=True)
    for channel in Channel.objects.all():
        channel.releases.set([earlier])
    Channel.objects.update(default_release=earlier)
    Release.objects.filter(pk__gt=earlier).delete()
    cluster = create_healthy(alice, cluster_request(size=size))

    migrate_catalogue(*(name for name in CATALOGUE_MIGRATIONS if "engine_release" in name))

    assert set(Channel.objects.values_list("default_release", flat=True)) == {CURRENT_RELEASE}
    assert set(Release.objects.filter(is_offered=True).values_list("pk", flat=True)) == {earlier, CURRENT_RELEASE}
    paths = Release.objects.values_list("upgrades_from", "rolls_from", "downgrades_to").get(pk=CURRENT_RELEASE)
    current = RELEASES[-1]
    assert paths == (list(current.upgrades_from), list(current.rolls_from), list(current.downgrades_to))
    assert reloaded(cluster).release_id == earlier
    services.upgrade_cluster(actor=alice.actor, cluster_id=cluster.pk, release=CURRENT_RELEASE)
    reconcile_until_idle(cluster)
    assert region.clusters[cluster.pk].nodes[0].release == CURRENT_RELEASE


@pytest.mark.django_db
def test_the_migration_keeps_what_operators_named_or_added() -> None:
    former = Release.objects.create(version="8.5.9")
    Channel.objects.create(slug="frozen", name="Frozen", default_release=former).releases.add(former)
    Size.objects.filter(slug="micro").update(name="Our own", memory_mib=500)
    Size.objects.filter(slug="medium").update(name="Gold")
    Size.objects.filter(slug="small-plus").update(is_offered=False)
    Size.objects.create(slug="xl", name="XL", nodes=5, partitions=5, replication_factor=3, memory_mib=9, disk_mib=9)

    migrate_catalogue()

    sizes = offered_sizes()
    assert sizes.keys() == {size.slug for size in (*SIZES, *LARGER_SIZES)} - {"small-plus"} | {"xl"}
    assert sizes["micro"][:2] == ("Our own", 500)
    frozen = Channel.objects.get(slug="frozen")
    assert (frozen.name, frozen.default_release_id) == ("Frozen", CURRENT_RELEASE)
    offered = dict(frozen.releases.values_list("version", "is_offered"))
    assert offered == {"8.5.9": False} | {release.version: release.is_offered for release in RELEASES}
    assert Channel.objects.get(slug="next").default_release_id == LATER_RELEASE


@pytest.mark.django_db
@pytest.mark.usefixtures("fake_local_region")
def test_an_older_installation_gets_one_warning_about_unused_fields(caplog: pytest.LogCaptureFixture) -> None:
    call_command("bootstrap")
    assert "no effect" not in caplog.text
    Release.objects.create(version="8.6.0", serves_rest=True)
    call_command("bootstrap")
    [warning] = [message for message in caplog.messages if "no effect" in message]
    assert all(name in warning for name in ("heap_mib", "gateway", "serves_rest"))
    assert "releases[]" not in warning
