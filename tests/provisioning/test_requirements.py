"""A cluster's required labels, and a region's releases, hold wherever something is placed."""

import pytest

from provisioning import selectors, services
from provisioning.models import Channel, Cluster, Region
from provisioning.reconciler import periodic
from provisioning.services import regions
from provisioning.services.cluster.undo import soft_delete_cluster
from provisioning.services.operator.draining import list_relocations
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import create_healthy, expect_error, reloaded
from tests.provisioning.rows import make_backup

pytestmark = pytest.mark.django_db


@pytest.fixture
def german(alice, region):
    put_on_plan(alice, "team")
    Region.objects.filter(pk="pretend").update(labels=["country=de"])
    Region.objects.create(slug="us", name="US", backend="pretend", domain="us.example", labels=["country=us"])
    return create_healthy(alice, cluster_request(region="", labels=("country=de",)))


def create(person, **fields):
    return services.create_cluster(actor=person.actor, request=cluster_request(**{"name": "new"} | fields)).cluster


def test_a_copy_requires_the_labels_of_its_original_even_if_that_is_gone(api, alice, german):
    backup = make_backup(german).pk
    soft_delete_cluster(german)
    regions.record_unreachable("pretend", "It is down.")
    for fields in ({"region": ""}, {"region": "us"}, {"region": "", "labels": ("country=us",)}):
        assert "not labelled country=de" in expect_error(create, person=alice, from_backup=backup, **fields).message

    Region.objects.create(slug="west", name="West", backend="pretend", domain="west.example", labels=["country=de"])
    copy = api(alice).get(f"/api/v1/clusters/{create(alice, region='', from_backup=backup).pk}").json()
    assert (copy["region"], copy["labels"]) == ("west", ["country=de"])


def test_a_restore_into_another_cluster_carries_the_labels(alice, german):
    arguments = {"actor": alice.actor, "backup_id": make_backup(german).pk}
    abroad, nearby = create(alice, region="us"), create(alice, name="nearby")
    assert "requires country=de" in expect_error(services.restore_backup, cluster_id=abroad.pk, **arguments).message

    restore = services.restore_backup(cluster_id=nearby.pk, **arguments)
    assert reloaded(nearby).required_labels == ["country=de"]
    services.cancel_operation(actor=alice.actor, operation_id=restore.pk)
    assert reloaded(nearby).required_labels == []


def test_advice_and_the_form_name_only_regions_with_the_labels(browser, alice, german):
    assert "not labelled country=de" in list_relocations(german.region, 1)[0].outlook
    form = browser(alice).get("/clusters/new", {"from_backup": make_backup(german).pk}).context["form"]
    assert [slug for slug, _ in form.fields["region"].choices] == ["pretend"]


def test_a_release_that_a_region_lacks_is_not_offered_there(alice, region, fake_local_region):
    put_on_plan(alice, "team")
    region.releases = [CURRENT_RELEASE]
    periodic.sync_region_records()
    assert Channel.objects.get(pk="next").default_release_id == LATER_RELEASE

    cluster = create_healthy(alice, cluster_request(channel="next"))
    assert (cluster.release_id, selectors.cluster(alice.actor, cluster.pk).upgrades) == (CURRENT_RELEASE, [])
    for error in (
        expect_error(services.upgrade_cluster, actor=alice.actor, cluster_id=cluster.pk, release=LATER_RELEASE),
        expect_error(create, person=alice, channel="next", release=LATER_RELEASE),
    ):
        assert f"does not have release {LATER_RELEASE}" in error.message
    Region.objects.filter(pk="pretend").update(max_clusters=100)
    assert create(alice, channel="next", region="").region_id == "local"


def test_a_preview_warns_of_labels_that_the_original_has_not_stored(alice, german):
    Cluster.objects.filter(pk=german.pk).update(required_labels=[])
    for slug, is_warned in (("us", True), ("pretend", False)):
        request = cluster_request(name="copy", region=slug, from_backup=make_backup(german).pk)
        preview = services.preview(services.create_cluster, actor=alice.actor, request=request)
        assert ("lacks country=de" in preview.warnings[0]) is is_warned
