"""A second site follows its region's store, and only the database makes it delete."""

from collections import defaultdict
from datetime import UTC, datetime, timedelta

import pytest
from django.db import connection
from django.db.models import F
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from common.errors import Permanent, Temporary
from provisioning import executor, services
from provisioning.models import Cluster, Region, StoredFolder
from provisioning.monitoring import stores
from provisioning.reconciler import periodic
from provisioning.services import store_folders
from provisioning.services.cluster import automatic_restarts
from provisioning.services.stores import store_imports, store_sites, store_upkeep
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.fake_bucket import FakeBucket, manifest_of
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_until_idle

pytestmark = pytest.mark.product


def ago(**time):
    return datetime.now(UTC).replace(microsecond=0) - timedelta(**time)


def named(bucket, **more):
    return {"endpoint": "http://127.0.0.1", "region": "here", "bucket": bucket, **more}


@pytest.fixture
def buckets(region, settings, monkeypatch):
    found = defaultdict(FakeBucket, first=region.store)
    settings.BACKUP_STORE, settings.SECOND_SITES = named("first"), {"pretend": named("site", labels=["country=de"])}
    for module in (store_sites, store_upkeep, store_imports):
        monkeypatch.setattr(module, "StoreClient", lambda store, *_: found[store.bucket])
    other = FakeRegion()
    monkeypatch.setitem(executor.BACKENDS, "local", lambda _: other)
    found["other"] = other.store
    return found


@pytest.fixture
def cluster(alice, region, buckets):
    """A cluster with a backup, two restore points and erasures, all of them also at the second site."""
    row, since = create_healthy(alice, cluster_request(stage="prod")), ago(days=3)
    region.add_point(row.pk, since, since=since)
    region.add_point(row.pk, ago(hours=2))
    region.store.write(f"{row.pk}/1/{create_backup(alice, row).number}/manifest.json", manifest_of(since, since=since))
    region.store.write(f"{row.pk}/erasures/sealed", b"one")
    run_clock()
    assert (buckets["site"].objects, len(region.store.objects)) == (region.store.objects, 6)
    return row


def run_clock(times=3, minutes=45):
    delay = timedelta(minutes=minutes)
    for _ in range(times):
        store_folders.plan_folders()
        Cluster.objects.update(cleanup_due_at=F("cleanup_due_at") - delay)
        StoredFolder.objects.update(**{it: F(it) - delay for it in ("since", "due_at", "poll_at", "current_at")})
        periodic.clean_up_regions()
        periodic.clean_up_store()
        store_sites.update_due()
        store_upkeep.work_due()


def delete(alice, cluster, *, purge):
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=purge)
    Cluster.objects.update(delete_after=Now())
    reconcile_until_idle(cluster)


def fail():
    raise Temporary("No answer.")


def test_new_points_erasures_deletions_and_expiry_reach_it(alice, cluster, region, buckets):
    region.add_point(cluster.pk, ago(seconds=1), segments=3)
    region.store.write(f"{cluster.pk}/erasures/sealed", b"two")
    StoredFolder.objects.update(poll_at=Now())
    store_sites.update_due()
    assert buckets["site"].objects == region.store.objects
    services.delete_backup(actor=alice.actor, backup_id=cluster.backups.get().pk)
    Cluster.objects.update(archive_days=1)
    run_clock()
    assert (buckets["site"].objects, len(region.store.objects)) == (region.store.objects, 7)


def test_a_purge_is_reported_only_once_it_has_reached_it(alice, cluster, buckets):
    delete(alice, cluster, purge=True)
    for on_request in (fail, None):
        buckets["site"].on_request = on_request
        run_clock()
        report = cluster.operations.get(kind="delete").deletion_report
        assert bool(buckets["site"].objects) == (not report["store_emptied_at"]) == bool(on_request)
    assert not StoredFolder.objects.exists()


def test_a_failing_or_empty_first_store_never_empties_it(alice, cluster, region, buckets):
    before, region.store.on_request = dict(region.store.objects), fail
    run_clock()
    assert stores.select_lagging(Cluster.objects.all()).get().store_problem == "127.0.0.1/site: No answer."
    region.store.objects, region.store.on_request = {}, None
    run_clock()
    delete(alice, cluster, purge=False)
    run_clock()
    assert buckets["site"].objects == before


def test_required_labels_bind_it(cluster, buckets):
    for label, count in (("country=de", 6), ("country=fr", 0)):
        Cluster.objects.update(required_labels=[label])
        run_clock()
        assert len(buckets["site"].objects) == count
        stores.StoreWatch()()
        assert stores.describe_store(cluster.region)["barred"] == (not count)


def test_the_owner_record_stays_until_the_cluster_is_gone(alice, cluster, region):
    region.store.write(owner := f"{cluster.pk}/owner", b"1")
    run_clock()
    assert owner in region.store.objects
    delete(alice, cluster, purge=False)
    run_clock(1)
    assert owner not in region.store.objects


def test_a_deleted_clusters_archive_follows_to_a_new_store(alice, cluster, region, buckets, settings):
    delete(alice, cluster, purge=False)
    before, region.store, settings.REGION_STORES = dict(region.store.objects), buckets["own"], {"pretend": named("own")}
    settings.SECOND_SITES = {}
    periodic.clean_up_store()
    run_clock(4)
    assert (buckets["own"].objects, buckets["first"].objects) == (before, {})


def test_the_same_bucket_under_another_address_is_not_emptied(cluster, region, buckets, settings):
    buckets["alias"], settings.REGION_STORES = region.store, {"pretend": named("alias")}
    run_clock(4)
    assert "under another address" in stores.select_failing(Cluster.objects.all()).get().store_problem
    assert len(region.store.objects) == 6


def test_a_folder_stays_while_the_new_regions_store_lacks_it(cluster, region, settings):
    settings.REGION_STORES = {"local": named("other")}
    Cluster.objects.update(region="local")
    run_clock()
    assert "so they stay" in stores.select_failing(Cluster.objects.all()).get().store_problem
    assert len(region.store.objects) == 6


def test_a_clone_without_a_key_file_gets_its_backup_in_its_own_store(alice, cluster, buckets, settings):
    settings.REGION_STORES = {"local": named("other")}
    Region.objects.update(installed_releases=None)
    create_healthy(alice, cluster_request(name="copy", region="local", from_backup=cluster.backups.get().pk))
    assert len(buckets["other"].objects) == 3
    run_clock()
    assert not buckets["other"].objects


def test_statements_do_not_grow_with_a_batch(acorn, buckets):
    counts = []
    for number in (1, 50):
        make_clusters(acorn, number)
        with CaptureQueriesContext(connection) as statements:
            store_folders.plan_folders()
            store_sites.update_due()
        counts.append(len(statements))
    assert (counts[0], buckets["site"].requests) == (counts[1], 0)


def test_a_misspelt_slug_deletes_no_retained_archive(alice, region, buckets, settings):
    settings.SECOND_SITES, settings.REGION_STORES, region.store = {}, {"pretend": named("own")}, buckets["own"]
    row = create_healthy(alice, cluster_request(stage="prod"))
    region.add_point(row.pk, ago(hours=2))
    run_clock(1)
    delete(alice, row, purge=False)
    settings.REGION_STORES, region.store = {"pretned": named("own")}, buckets["first"]
    run_clock()
    assert len(buckets["own"].objects) == 2
    assert "unknown region pretned" in stores.select_failing(Cluster.objects.all()).get().store_problem


def test_damage_in_the_first_store_neither_replaces_nor_deletes_the_copy(cluster, region, buckets):
    intact = dict(region.store.objects)
    region.store.objects = dict.fromkeys(intact, b"")
    StoredFolder.objects.filter(role="second_site").update(complete_at=ago(days=2), due_at=Now(), last_point="")
    run_clock(2)
    assert "not replaced" in stores.select_failing(Cluster.objects.all()).get().store_problem
    Cluster.objects.update(required_labels=["country=fr"])
    store_folders.plan_folders()
    for key in intact:
        region.store.objects = intact | {key: b""}
        StoredFolder.objects.filter(role="surplus").update(since=ago(days=1), due_at=Now())
        store_upkeep.work_due()
        assert buckets["site"].objects == intact
        assert "so they stay" in StoredFolder.objects.get(role="surplus").error


def test_a_cluster_that_waits_for_its_restart_is_not_listed_again(cluster, region, buckets, settings, monkeypatch):
    settings.REGION_STORES, settings.SECOND_SITES = {"pretend": named("own")}, {}
    monkeypatch.setattr(type(region.store_access), "uses_other_store", lambda *_: True)
    monkeypatch.setattr(type(region.store_access), "require_usable", lambda *_: None)
    for places, is_listed in ((0, True), (0, False), (1, True)):
        monkeypatch.setattr(automatic_restarts, "PARALLEL_RESTARTS", places)
        buckets["own"].requests = 0
        StoredFolder.objects.update(due_at=Now())
        run_clock(1, minutes=0)
        assert bool(buckets["own"].requests) == is_listed
    assert cluster.operations.filter(kind="restart").exists()


def test_a_refused_folder_does_not_hold_up_its_store(acorn, buckets):
    def refuse():
        raise Permanent("Locked.")

    make_clusters(acorn, 2)
    buckets["site"].on_request = refuse
    store_folders.plan_folders()
    store_upkeep.work_due()
    assert StoredFolder.objects.filter(error="Locked.").count() == 2


def test_the_looks_follow_the_last_point(cluster, region, monkeypatch):
    region.add_point(cluster.pk, at := ago(minutes=5))
    for age, expected in ((2, 25), (47, 49), (50, 52), (100, 115)):
        monkeypatch.setattr(store_sites, "database_now", lambda age=age: at + timedelta(seconds=age))
        StoredFolder.objects.update(poll_at=Now())
        store_sites._update_batch("pretend")
        assert StoredFolder.objects.get(role="second_site").poll_at == at + timedelta(seconds=expected)
