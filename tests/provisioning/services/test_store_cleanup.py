"""The periodic cleanup of the backup store, deletion reports that follow it, and orphans in the store."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import UUID, uuid4

import pytest
from django.db import connection
from django.db.models import F
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from common.errors import Permanent
from provisioning import executor, services
from provisioning.backends.base import FoundCluster
from provisioning.backends.engine.stores.store import StoreClient
from provisioning.domain.enums import BackupState, OperationKind, OrphanState, PauseReason
from provisioning.domain.placement import format_minute
from provisioning.errors import StoreUnavailable
from provisioning.models import PINNED_NUMBERS, Backup, Cluster, Installation, Operation, Orphan, Region
from provisioning.reconciler import periodic
from provisioning.services import orphans
from provisioning.services.cluster.undo import soft_delete_cluster
from provisioning.services.stores import store_cleanup
from tenants.db_time import database_now
from tenants.models import Organization
from tests.factories import Person
from tests.periodic_jobs import JOBS, run_jobs
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.fake_bucket import chain_of, manifest_of, segment_key, write_point
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import OPERATOR, create_backup, create_healthy, reconcile_until_idle, reloaded
from tests.provisioning.rows import make_backup
from tests.provisioning.versioned_store import versioned_store

pytestmark = pytest.mark.product


def days_ago(days: float) -> datetime:
    return datetime.now(UTC).replace(microsecond=0) - timedelta(days=days)


@pytest.fixture
def other_region(region: FakeRegion) -> Iterator[FakeRegion]:
    """A second region with the same store. It also stands in for the local one, and no earlier cluster is due."""
    second, local = FakeRegion(store=region.store), executor.BACKENDS["local"]
    executor.BACKENDS["other"] = executor.BACKENDS["local"] = lambda _slug: second
    executor.backend_of.cache_clear()
    Region.objects.create(slug="other", name="Other", backend="other", domain="other.example")
    Cluster.objects.update(cleanup_due_at=None)
    yield second
    del executor.BACKENDS["other"]
    executor.BACKENDS["local"] = local
    executor.backend_of.cache_clear()


@pytest.fixture
def cluster(alice: Person, other_region: FakeRegion) -> Cluster:
    """A healthy cluster with an archive of seven days."""
    return set_days(alice, create_healthy(alice, cluster_request()), 7)


def set_days(alice: Person, cluster: Cluster, days: int, *, is_applied: bool = True) -> Cluster:
    generation = reloaded(cluster).spec_generation
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, expected_generation=generation, archive_days=days)
    if is_applied:
        reconcile_until_idle(cluster)
    return reloaded(cluster)


def run_clock(*, hours: float = 0) -> None:
    """Run the removals and cleanups that are due after `hours`, and those that follow within two minutes."""
    for delay in (timedelta(hours=hours), *[timedelta(seconds=40)] * 3):
        Cluster.objects.filter(cleanup_due_at__isnull=False).update(cleanup_due_at=F("cleanup_due_at") - delay)
        Orphan.objects.update(due_at=F("due_at") - delay)
        periodic.clean_up_regions()
        periodic.clean_up_store()


def stored(region: FakeRegion, cluster_id: UUID) -> list[str]:
    """Return the top folder of each of a cluster's objects."""
    return sorted(key.split("/")[1] for key in region.store.objects if key.startswith(str(cluster_id)))


def store_backup(alice: Person, cluster: Cluster, region: FakeRegion, since: datetime, segments: int = 1) -> Backup:
    backup = create_backup(alice, cluster)
    bucket = region.bucket()
    for number in range(segments):
        bucket.write(segment_key(cluster.pk, chain_of(since), number), b"log")
    bucket.write(f"{cluster.pk}/1/{backup.number}/manifest.json", manifest_of(since, since=since, segments=segments))
    return backup


def delete(alice: Person, cluster: Cluster, *, purge: bool = False) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=purge)
    Cluster.objects.filter(pk=cluster.pk).update(delete_after=Now())
    reconcile_until_idle(cluster)
    assert reloaded(cluster).deleted_at is not None


def report_of(cluster: Cluster) -> Any:
    return Operation.objects.get(cluster=cluster, kind=OperationKind.DELETE).deletion_report


def name_of(backup: Backup) -> str:
    return f"Backup {backup.number} of {format_minute(backup.created_at)}"


def due_in(cluster: Cluster) -> timedelta | None:
    due_at = reloaded(cluster).cleanup_due_at
    return due_at - datetime.now(UTC) if due_at else None


# --- live clusters ----------------------------------------------------------------------------------------------------


def test_points_expire_an_hour_after_the_retention_and_then_their_segments(
    cluster: Cluster, region: FakeRegion
) -> None:
    region.add_point(cluster.pk, days_ago(9))
    within_margin, recent = region.add_point(cluster.pk, days_ago(7.03)), region.add_point(cluster.pk, days_ago(0))
    run_clock()
    assert stored(region, cluster.pk) == ["archive", "archive", "points", "points"]
    assert {within_margin, recent} <= region.store.objects.keys()
    assert timedelta(minutes=50) < (due_in(cluster) or timedelta()) <= timedelta(hours=1)


def test_turning_the_archive_off_deletes_it_once_the_engine_has_stopped_writing(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    since = days_ago(1)
    store_backup(alice, cluster, region, since, segments=2)
    region.add_point(cluster.pk, days_ago(0.5), since=since, segments=3)
    region.add_point(cluster.pk, days_ago(0), since=since, segments=4)
    set_days(alice, cluster, 0, is_applied=False)
    run_clock()
    assert stored(region, cluster.pk).count("points") == 2
    reconcile_until_idle(cluster)
    run_clock()
    assert stored(region, cluster.pk) == ["1", "archive", "archive"]
    assert due_in(cluster) is None


def test_deleting_a_backup_frees_only_the_segments_that_no_other_needs(
    alice: Person, other_region: FakeRegion, region: FakeRegion
) -> None:
    cluster, since = create_healthy(alice, cluster_request()), days_ago(1)
    first, second = (store_backup(alice, cluster, region, since, segments) for segments in (2, 5))
    assert due_in(cluster) is None
    for backup, left in ((second, ["1", "archive", "archive"]), (first, [])):
        services.delete_backup(actor=alice.actor, backup_id=backup.pk)
        run_clock()
        assert (stored(region, cluster.pk), due_in(cluster)) == (left, None)


@pytest.mark.parametrize("change", ["backup begins", "backup completes", "days are raised", "database is stale"])
def test_nothing_is_deleted_if_the_cluster_changes_during_the_listing(
    alice: Person, cluster: Cluster, region: FakeRegion, change: str
) -> None:
    if change == "days are raised":
        region.add_point(cluster.pk, days_ago(9))
        region.add_point(cluster.pk, days_ago(0))
    else:
        region.store.write(segment_key(cluster.pk, chain_of(days_ago(9)), 0), b"log")
    before = stored(region, cluster.pk)

    def change_once() -> None:
        region.store.on_request = lambda: None
        if change == "days are raised":
            set_days(alice, cluster, 30)
        elif change == "database is stale":
            Installation.objects.update_or_create(pk=1, defaults={"stale_since": Now()})
        else:
            make_backup(cluster, state=BackupState.PENDING if change == "backup begins" else BackupState.COMPLETED)

    region.store.on_request = change_once
    periodic.clean_up_store()
    assert stored(region, cluster.pk) == before


@pytest.mark.parametrize("state", [BackupState.PENDING, BackupState.FAILED])
def test_segments_stay_while_an_engine_may_be_writing_a_backup(
    cluster: Cluster, region: FakeRegion, state: BackupState
) -> None:
    region.store.write(segment_key(cluster.pk, chain_of(days_ago(9)), 0), b"log")
    backup = make_backup(cluster, state=state)
    run_clock()
    assert stored(region, cluster.pk) == ["archive"]
    Backup.objects.filter(pk=backup.pk).update(state=BackupState.FAILED, finished_at=days_ago(1))
    run_clock(hours=1)
    assert stored(region, cluster.pk) == []


@pytest.mark.parametrize("reason", ["stale", "paused", "unreachable", "maintenance"])
def test_the_cleanup_waits_while_the_database_or_region_is_in_doubt(
    cluster: Cluster, region: FakeRegion, reason: str
) -> None:
    if reason == "stale":
        Installation.objects.update_or_create(pk=1, defaults={"stale_since": Now()})
    elif reason == "paused":
        Cluster.objects.filter(pk=cluster.pk).update(pause_reason=PauseReason.STALE_DATABASE)
    else:
        Region.objects.filter(pk="pretend").update(**{f"{reason}_since": Now()})
    run_jobs("store_cleanup")
    assert region.store.requests == 0
    assert reloaded(cluster).cleanup_due_at <= database_now()


def test_a_manifest_of_a_failed_request_goes_after_an_hour_and_other_unknown_backups_stay(
    cluster: Cluster, region: FakeRegion
) -> None:
    pin, unknown = (f"{cluster.pk}/1/{number}/manifest.json" for number in (PINNED_NUMBERS[5], 1_790_000_000))
    for key in (pin, unknown):
        region.store.write(key, manifest_of(days_ago(9), since=days_ago(9)))
    run_clock()
    assert region.store.objects.keys() == {pin, unknown}
    region.store.modified_at = dict.fromkeys((pin, unknown), days_ago(1))
    run_clock(hours=1)
    assert region.store.objects.keys() == {unknown}


def test_a_failing_store_is_tried_once_per_pass_and_blocks_no_other_region(
    acorn: Organization, region: FakeRegion, other_region: FakeRegion
) -> None:
    failing, working = make_clusters(acorn, 3), make_clusters(acorn, 2, region="other")
    Cluster.objects.filter(organization=acorn).update(cleanup_due_at=Now())
    region.faults["store"] = [StoreUnavailable("The backup store is not responding.")] * 3
    other_region.faults["store"] = [KeyError("a bug")]
    periodic.clean_up_store()
    assert sorted(reloaded(row).cleanup_error for row in failing) == ["", "", "The backup store is not responding."]
    assert sorted(due_in(row) is None for row in working) == [False, True]


def test_a_pass_is_bounded_and_clusters_with_nothing_to_expire_cost_nothing(
    acorn: Organization, region: FakeRegion, other_region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    rows = make_clusters(acorn, 50)
    with CaptureQueriesContext(connection) as queries:
        assert not JOBS["store_cleanup"].is_due()
    assert len(queries) == 1
    monkeypatch.setattr(periodic, "CLEANUPS_PER_PASS", 3)
    Cluster.objects.filter(pk__in=[row.pk for row in rows[:5]]).update(cleanup_due_at=Now())
    periodic.clean_up_store()
    assert (Cluster.objects.filter(cleanup_due_at__isnull=False).count(), region.store.requests) == (2, 3 * 2)


def test_a_request_during_a_cleanup_is_not_lost(cluster: Cluster, region: FakeRegion) -> None:
    row = store_cleanup.claim_due()
    assert (row, store_cleanup.claim_due()) == (cluster, None)
    assert row is not None
    orphans.request_cleanup(cluster.pk)
    store_cleanup.record_failure(row, "The store refuses.", is_temporary=False)
    assert JOBS["store_cleanup"].is_due()


# --- deletion reports -------------------------------------------------------------------------------------------------


def test_the_report_follows_the_archive_and_the_last_backup_until_the_store_is_empty(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    backup, last_at = store_backup(alice, cluster, region, days_ago(20)), days_ago(3)
    region.add_point(cluster.pk, last_at)
    delete(alice, cluster)
    assert report_of(cluster)["kept"][1].startswith("Log archive, until ")
    run_clock()
    until = last_at + timedelta(days=7, hours=1)
    assert report_of(cluster) == {
        "removed": ["Node 0"],
        "kept": [name_of(backup), f"Log archive, until {format_minute(until)}"],
        "archive_kept_until": f"{until:%Y-%m-%dT%H:%M:%SZ}",
        "store_emptied_at": None,
        "store_error": "",
    }

    Cluster.objects.filter(pk=cluster.pk).update(archive_days=2)  # as if five days had passed
    run_clock(hours=1)
    report = report_of(cluster)
    assert (report["removed"], report["kept"]) == (["Node 0", "Log archive"], [name_of(backup)])
    assert (report["archive_kept_until"], report["store_emptied_at"]) == (None, None)
    assert (stored(region, cluster.pk), reloaded(cluster).archive_days, due_in(cluster)) == (["1", "archive"], 0, None)

    services.delete_backup(actor=alice.actor, backup_id=backup.pk)
    run_clock()
    report = report_of(cluster)
    assert (report["removed"], report["kept"]) == (["Node 0", "Log archive", name_of(backup)], [])
    assert datetime.fromisoformat(report["store_emptied_at"]) >= backup.created_at.replace(microsecond=0)
    assert (stored(region, cluster.pk), due_in(cluster)) == ([], None)


def test_a_purge_in_a_locked_bucket_is_confirmed_only_when_the_last_version_is_gone(
    alice: Person, cluster: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    with versioned_store() as s3:
        s3.create(object_lock=True)
        store = StoreClient(s3.settings)
        monkeypatch.setattr(region, "bucket", lambda: store)
        monkeypatch.setattr(region, "delete_backup", store.remove)
        backup = store_backup(alice, cluster, region, days_ago(1))
        s3.hide(write_point(store, cluster.pk, days_ago(0)))
        store.write(f"{cluster.pk}/1/1790000000/manifest.json", b"of a backup that the database has lost")
        manifest = f"{cluster.pk}/1/{backup.number}/manifest.json"
        segment = next(key for key in s3.versions() if "/archive/" in key)
        for key in (manifest, segment):
            s3.client.enable_object_legal_hold(s3.settings.bucket, key)
        delete(alice, cluster, purge=True)

        for key, name in ((manifest, name_of(backup)), (segment, "Log archive")):
            run_clock(hours=1)
            report = report_of(cluster)
            assert f"{name}, being deleted" in report["kept"]
            assert (report["store_emptied_at"], report["store_error"][:11]) == (None, "Object Lock")
            s3.client.disable_object_legal_hold(s3.settings.bucket, key)
        run_clock(hours=1)
        report = report_of(cluster)
        assert (s3.versions(), report["kept"], report["store_error"]) == ([], [], "")
        assert report["store_emptied_at"]
        assert set(report["removed"]) == {"Node 0", name_of(backup), "Log archive"}


def test_a_purge_leaves_a_copy_the_backup_that_it_is_still_reading(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    backup = store_backup(alice, cluster, region, days_ago(1))
    copy = services.drill_backup(actor=alice.actor, backup_id=backup.pk).cluster
    delete(alice, cluster, purge=True)
    run_clock()
    assert (stored(region, cluster.pk), report_of(cluster)["store_emptied_at"]) == (["1", "archive"], None)
    reconcile_until_idle(copy)
    run_clock()
    assert stored(region, cluster.pk) == []
    assert report_of(cluster)["store_emptied_at"]


def test_a_forced_deletion_is_confirmed_only_after_its_engine_is_gone(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    Operation.objects.filter(cluster=cluster, kind=OperationKind.DELETE).update(state="succeeded")
    orphans.record_force_delete(cluster, by="alice")
    soft_delete_cluster(cluster)
    services.backups.purge_backups(cluster)
    periodic.clean_up_store()
    assert report_of(cluster)["store_emptied_at"] is None
    region.add_point(cluster.pk, days_ago(0))
    run_clock()
    assert (stored(region, cluster.pk), due_in(cluster)) == ([], None)
    assert report_of(cluster)["store_emptied_at"]


@pytest.mark.parametrize("has_backup", [False, True])
def test_a_region_without_a_store_confirms_only_clusters_that_never_used_one(
    alice: Person, region: FakeRegion, other_region: FakeRegion, has_backup: bool
) -> None:
    cluster = create_healthy(alice, cluster_request())
    if has_backup:
        create_backup(alice, cluster)
    delete(alice, cluster)
    region.faults["store"] = [Permanent("The region has no backup store.")]
    periodic.clean_up_store()
    report = report_of(cluster)
    assert (report["store_emptied_at"] is None, bool(report["store_error"])) == (has_backup, has_backup)


# --- orphans ----------------------------------------------------------------------------------------------------------


def test_a_deleted_clusters_archive_is_no_orphan_but_a_backup_without_a_row_is(
    alice: Person, cluster: Cluster, region: FakeRegion, other_region: FakeRegion
) -> None:
    region.add_point(cluster.pk, days_ago(3))
    region.store.write(f"{cluster.pk}/1/1790000000/manifest.json", b'{"format": 2}')
    delete(alice, cluster)
    run_clock()
    periodic.take_inventories()
    assert not Orphan.objects.filter(cluster_id=cluster.pk).exists()

    Cluster.objects.filter(pk=cluster.pk).update(archive_days=2)
    run_clock(hours=1)
    periodic.take_inventories()
    assert (stored(region, cluster.pk), report_of(cluster)["store_emptied_at"]) == (["1"], None)

    orphans.remove(actor=OPERATOR, orphan_id=Orphan.objects.get(cluster_id=cluster.pk, region="pretend").pk)
    run_clock()
    assert stored(region, cluster.pk) == []
    assert report_of(cluster)["store_emptied_at"]


def test_deleting_an_orphan_empties_its_folder_unless_another_region_can_adopt_it(
    region: FakeRegion, other_region: FakeRegion
) -> None:
    unknown, neighbour = uuid4(), uuid4()
    for cluster_id in (unknown, neighbour):
        region.add_point(cluster_id, days_ago(0), segments=600)
    periodic.take_inventories()
    running = Region.objects.get(pk="other")
    orphans.record_found(running, [FoundCluster(unknown, parts=("an engine", orphans.IN_STORE))])
    entry = orphans.remove(actor=OPERATOR, orphan_id=Orphan.objects.get(cluster_id=unknown, region="pretend").pk)
    run_clock()
    entry.refresh_from_db()
    assert "also found in the region other" in entry.error_message
    assert len(stored(region, unknown)) == 601

    orphans.record_found(running, [])
    run_clock(hours=1)
    entry.refresh_from_db()
    assert (entry.state, stored(region, unknown), len(stored(region, neighbour))) == (OrphanState.GONE, [], 601)


def test_an_adopted_cluster_keeps_its_whole_archive(cluster: Cluster, region: FakeRegion) -> None:
    found = FoundCluster(uuid4(), manifest=region.clusters[cluster.pk].manifest, parts=("an engine",))
    orphans.record_found(cluster.region, [found])
    adopted = orphans.adopt(actor=OPERATOR, orphan_id=Orphan.objects.get(cluster_id=found.cluster_id).pk)
    assert adopted.archive_days == 35
    assert due_in(adopted) is not None
