"""Background work of the clock process (backup removal, orphans, schedules, restore tests), and adoption."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any
from uuid import UUID, uuid4

import pytest
from django.db import transaction
from django.db.models.functions import Now

from common.errors import Conflict, Permanent
from provisioning import executor, selectors, services
from provisioning.backends.base import FoundCluster
from provisioning.domain.enums import BackupReason, BackupState, OrphanKind, OrphanState, PauseReason
from provisioning.domain.spec import BackupRef, Lifecycle
from provisioning.errors import RegionUnreachable, StoreUnavailable
from provisioning.models import Backup, Cluster, Operation, Orphan, Region
from provisioning.reconciler import periodic
from provisioning.services import drills, orphans
from provisioning.services.cluster import schedules
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import (
    OPERATOR,
    create_backup,
    create_healthy,
    expect_error,
    race,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)
from tests.provisioning.rows import make_backup, make_healthy

database = pytest.mark.django_db


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    return create_healthy(alice, cluster_request(channel="next", release=CURRENT_RELEASE))


@pytest.fixture
def other(alice: Person, healthy: Cluster) -> Cluster:
    """A second cluster with the same organization and size."""
    return create_healthy(alice, cluster_request(name="other", channel="next", release=CURRENT_RELEASE))


@pytest.fixture
def elsewhere(region: FakeRegion) -> Iterator[FakeRegion]:
    """A second region named `elsewhere`. It also replaces the local backend, so the real one is never called."""
    second, local = FakeRegion(), executor.BACKENDS["local"]
    executor.BACKENDS["elsewhere"] = executor.BACKENDS["local"] = lambda _slug: second
    executor.backend_of.cache_clear()
    Region.objects.create(slug="elsewhere", name="Elsewhere", backend="elsewhere", domain="elsewhere.example")
    yield second
    del executor.BACKENDS["elsewhere"]
    executor.BACKENDS["local"] = local
    executor.backend_of.cache_clear()


def orphans_of(cluster: Cluster, **fields: Any) -> list[Orphan]:
    return list(Orphan.objects.filter(cluster_id=cluster.pk, **fields))


def make_orphans_due() -> None:
    """Make all scheduled orphan removals due now."""
    Orphan.objects.exclude(due_at=None).update(due_at=Now())


# --- backup removal ---------------------------------------------------------------------------------------------------


@database
@pytest.mark.parametrize("cause", ["retention", "purge"])
def test_a_backup_that_is_being_read_is_not_removed(
    alice: Person, healthy: Cluster, region: FakeRegion, cause: str
) -> None:
    backup = make_backup(healthy, number=5, reason=BackupReason.SCHEDULED.value)
    copy = services.create_cluster(
        actor=alice.actor, request=cluster_request(name="copy", channel="next", from_backup=backup.pk)
    ).cluster
    region.slow = True
    reconcile_now(copy, times=2)
    region.slow = False
    if cause == "retention":
        Cluster.objects.filter(pk=healthy.pk).update(backups_kept=0)
        create_backup(alice, healthy)
    else:
        services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
        reconcile_until_idle(healthy)
    periodic.clean_up_regions()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVING
    assert BackupRef(healthy.pk, 5) not in region.dropped
    assert expect_error(services.delete_backup, actor=alice.actor, backup_id=backup.pk).code == "backup_not_usable"
    region.finish()
    reconcile_until_idle(copy)
    periodic.clean_up_regions()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED


@database
def test_unreachable_region_is_called_once_per_pass_and_does_not_block_others(
    alice: Person, bob: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    for number in range(1, 2 * periodic.REMOVALS_PER_PASS):
        make_backup(healthy, number=number, state=BackupState.REMOVING.value)
        orphans.record_failed_backup(healthy, number + 1000)
    Orphan.objects.update(due_at=Now() - timedelta(minutes=1))
    remote = make_healthy(
        services.create_cluster(actor=bob.actor, request=cluster_request(name="there", region="elsewhere")).cluster
    )
    backup = make_backup(remote, state=BackupState.REMOVING.value)
    orphans.record_failed_backup(remote, 1000)
    make_orphans_due()
    region.calls.clear()
    region.faults["delete_backup"] = [RegionUnreachable("The store is unreachable.")] * 99
    periodic.clean_up_regions()
    assert region.verbs() == ["delete_backup"], "an unreachable region must be called only once per pass"
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED
    assert [entry.state for entry in orphans_of(remote)] == [OrphanState.GONE]


@database
@pytest.mark.parametrize("error", [Permanent("The region has no backup store."), ValueError("a bug")])
def test_failing_removals_back_off_and_do_not_block_others(
    alice: Person, healthy: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    batch_size = periodic.REMOVALS_PER_PASS
    stuck = [
        make_backup(healthy, number=number, state=BackupState.REMOVING.value) for number in range(1, batch_size + 1)
    ]
    last = make_backup(healthy, number=batch_size + 1, state=BackupState.REMOVING.value)
    removed: list[int] = []

    def drop(ref: BackupRef) -> bool:
        if ref.number <= batch_size:
            raise error
        removed.append(ref.number)
        return True

    monkeypatch.setattr(region, "delete_backup", drop)
    # On a busy machine, the first backoff could expire before the second pass.
    backoff = orphans._backoff
    monkeypatch.setattr(orphans, "_backoff", lambda attempts: 1000 * backoff(attempts))
    for _ in range(2):
        periodic.clean_up_regions()
    assert removed == [last.number]
    entries = orphans_of(healthy)
    assert [(entry.state, entry.attempts) for entry in entries] == [("removing", 1)] * len(stuck)
    assert all(entry.error_message for entry in entries)
    make_orphans_due()
    periodic.clean_up_regions()
    assert {entry.attempts for entry in orphans_of(healthy)} == {2}


@database
def test_failed_removal_is_retried_through_the_orphan_list(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = make_backup(healthy, number=5, state=BackupState.REMOVING.value)
    region.faults["delete_backup"] = [RegionUnreachable("The store is unreachable.")]
    periodic.clean_up_regions()
    (entry,) = orphans_of(healthy)
    assert (entry.reference, entry.error_message) == ("5", "The store is unreachable.")
    make_orphans_due()
    periodic.clean_up_regions()
    backup.refresh_from_db()
    entry.refresh_from_db()
    assert (backup.state, entry.state) == (BackupState.REMOVED, OrphanState.GONE)


@database
def test_large_backup_is_removed_incrementally_without_backoff(
    alice: Person, healthy: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup = make_backup(healthy, number=5, state=BackupState.REMOVING.value)
    monkeypatch.setattr(region, "delete_backup", lambda _ref: False)
    for _ in range(6):
        periodic.clean_up_regions()
        make_orphans_due()
    (entry,) = orphans_of(healthy)
    assert entry.attempts == 0
    monkeypatch.undo()
    periodic.clean_up_regions()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED


# --- orphans ----------------------------------------------------------------------------------------------------------


def in_store(cluster_id: UUID) -> FoundCluster:
    return FoundCluster(cluster_id, parts=(orphans.IN_STORE,))


@database
def test_an_orphan_keeps_its_backups_while_the_store_does_not_answer(region: FakeRegion, elsewhere: FakeRegion) -> None:
    region.add_point(unknown := uuid4(), datetime.now(UTC))
    periodic.take_inventories()
    region.faults["store"] = [StoreUnavailable("The store does not answer.")]
    region.orphans.append(FoundCluster(running := uuid4(), parts=("an engine",)))
    periodic.take_inventories()
    entries = Orphan.objects.filter(state=OrphanState.FOUND).values_list("cluster_id", "found")
    # Stored entries have this text, and are recognized by it.
    assert dict(entries) == {unknown: ["Backups in the region's store."], running: ["an engine"]}
    assert Orphan.objects.get(cluster_id=unknown).since is None
    region.store.objects.clear()
    periodic.take_inventories()
    assert dict(entries.all()) == {running: ["an engine"]}


@database
def test_kept_backups_of_a_deleted_cluster_are_not_orphans(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    reconcile_until_idle(healthy)
    region.orphans.append(in_store(healthy.pk))
    periodic.take_inventories()
    assert orphans_of(healthy) == []
    region.orphans[:] = [replace(in_store(healthy.pk), parts=("The process 7, java.", orphans.IN_STORE))]
    periodic.take_inventories()
    (entry,) = orphans_of(healthy)
    assert entry.state == OrphanState.FOUND, "a process is an orphan even if the backups are known"
    orphans.remove(actor=OPERATOR, orphan_id=entry.pk)
    periodic.clean_up_regions()
    region.orphans[:] = [in_store(healthy.pk)]
    periodic.take_inventories()
    assert [entry.state for entry in orphans_of(healthy)] == [OrphanState.GONE]
    backup.refresh_from_db()
    assert backup.state == BackupState.COMPLETED


@database
def test_backup_being_removed_is_not_reported_as_an_orphaned_cluster(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    copy = services.drill_backup(actor=alice.actor, backup_id=create_backup(alice, healthy).pk).cluster
    for _ in range(3):
        reconcile_until_idle(copy)
    assert reloaded(copy).deleted_at is not None
    orphans.record_failed_backup(copy, 1)
    region.orphans.append(in_store(copy.pk))
    periodic.take_inventories()
    assert [entry.kind for entry in orphans_of(copy)] == [OrphanKind.BACKUP]


@database
def test_inventory_does_not_close_a_pending_removal(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    """The removal sets the fence that stops a delayed worker from starting the cluster again."""
    orphan = FoundCluster(uuid4(), parts=("The folder",))
    region.orphans.append(orphan)
    periodic.take_inventories()
    orphans.remove(actor=OPERATOR, orphan_id=Orphan.objects.get(cluster_id=orphan.cluster_id).pk)
    region.orphans.clear()
    periodic.take_inventories()
    assert Orphan.objects.get(cluster_id=orphan.cluster_id).state == OrphanState.REMOVING
    periodic.clean_up_regions()
    assert region.fencing_tokens[orphan.cluster_id] == periodic.FINAL_FENCING_TOKEN


# --- adoption ---------------------------------------------------------------------------------------------------------


def lose_row(cluster: Cluster, *, with_backups: bool = True) -> None:
    """Delete the cluster's rows, as if the database had been restored from an older copy."""
    audience = cluster.audience
    Cluster.objects.filter(pk=cluster.pk).update(data_source=None)
    Operation.objects.filter(cluster=cluster).delete()
    if with_backups:
        Backup.objects.filter(cluster=cluster).delete()
    cluster.delete()
    audience.delete()


def adopt(cluster_id: UUID) -> Cluster:
    periodic.take_inventories()
    entry = Orphan.objects.get(cluster_id=cluster_id, state=OrphanState.FOUND)
    preview, _ = orphans.preview_adoption(entry)
    row = orphans.adopt(actor=OPERATOR, orphan_id=entry.pk)
    assert preview is not None
    assert (preview.lifecycle, preview.data_source_id is None) == (row.lifecycle, row.data_source_id is None)
    return Cluster.objects.select_related("audience", "region", "size", "release", "data_source").get(pk=row.pk)


@database
def test_manifest_does_not_affect_the_digest(healthy: Cluster) -> None:
    desired = selectors.desired_of(healthy, lifecycle=Lifecycle.RUNNING)
    assert desired.manifest["lifecycle"] == "running"
    assert replace(desired, manifest={}).digest == desired.digest


@database
def test_adoption_keeps_the_source_backup(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    copy = create_healthy(alice, cluster_request(name="copy", channel="next", from_backup=backup.pk))
    desired = selectors.load_reconcile_input(copy.pk).desired.data
    lose_row(reloaded(copy))
    region.calls.clear()
    adopted = adopt(copy.pk)
    assert adopted.data_source_id == backup.pk
    reconcile_now(adopted, times=2)
    assert selectors.load_reconcile_input(copy.pk).desired.data == desired
    assert (reloaded(adopted).pause_reason, region.calls) == ("", [])


@database
def test_adoption_recreates_a_lost_source_backup_row(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    backup = create_backup(alice, healthy)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    reconcile_until_idle(healthy)
    desired = selectors.load_reconcile_input(healthy.pk).desired.data
    assert desired.source == BackupRef(healthy.pk, backup.number)
    lose_row(reloaded(healthy))
    region.calls.clear()
    adopted = adopt(healthy.pk)
    reconcile_now(adopted, times=2)
    assert selectors.load_reconcile_input(healthy.pk).desired.data == desired
    assert (reloaded(adopted).pause_reason, region.calls) == ("", [])
    recreated = Backup.objects.get(cluster=healthy.pk)
    assert (recreated.number, recreated.state, recreated.organization) == (
        backup.number,
        BackupState.FAILED,
        alice.organization,
    )


@database
@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("", "does not name the backup"),
        ("nonsense", "does not name the backup"),
        ("of another organization", "belongs to another organization"),
    ],
)
def test_cluster_with_unknown_data_source_is_not_adopted_and_keeps_running(
    alice: Person,
    charlie: Person,
    healthy: Cluster,
    region: FakeRegion,
    elsewhere: FakeRegion,
    source: str,
    message: str,
) -> None:
    if source == "of another organization":
        source = f"{create_healthy(charlie, cluster_request(name='theirs')).pk}/7"
    manifest = {**region.clusters[healthy.pk].manifest, "data_epoch": "3", "data_source": source}
    region.clusters[healthy.pk].manifest = manifest
    lose_row(reloaded(healthy))
    periodic.take_inventories()
    entry = Orphan.objects.get(cluster_id=healthy.pk)
    with pytest.raises(Conflict, match=message):
        orphans.adopt(actor=OPERATOR, orphan_id=entry.pk)
    assert region.is_running(healthy.pk)
    assert not Cluster.objects.filter(pk=healthy.pk).exists()


@database
@pytest.mark.parametrize("lifecycle", ["suspended", "deleted"])
def test_stopped_cluster_is_adopted_as_suspended(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion, lifecycle: str
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    region.clusters[healthy.pk].manifest = {**region.clusters[healthy.pk].manifest, "lifecycle": lifecycle}
    lose_row(reloaded(healthy))
    region.calls.clear()
    adopted = adopt(healthy.pk)
    reconcile_now(adopted, times=3)
    row = reloaded(adopted)
    assert (row.lifecycle, row.pause_reason, region.calls) == (Lifecycle.SUSPENDED, "", [])


@database
def test_outdated_manifest_does_not_start_a_stopped_engine(
    alice: Person, healthy: Cluster, region: FakeRegion, elsewhere: FakeRegion
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    region.clusters[healthy.pk].manifest = {**region.clusters[healthy.pk].manifest, "lifecycle": "running"}
    lose_row(reloaded(healthy))
    region.calls.clear()
    adopted = adopt(healthy.pk)
    reconcile_now(adopted, times=3)
    assert (reloaded(adopted).pause_reason, region.calls) == (PauseReason.STALE_DATABASE, [])
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert reloaded(adopted).pause_reason == "", "the observed state matches the desired state"


# --- restore tests ----------------------------------------------------------------------------------------------------


@database
def test_an_organization_has_one_drill_at_a_time(
    alice: Person, charlie: Person, healthy: Cluster, other: Cluster, region: FakeRegion
) -> None:
    first, second = make_backup(healthy), make_backup(other)
    theirs = make_backup(create_healthy(charlie, cluster_request(name="theirs")))
    copy = services.drill_backup(actor=alice.actor, backup_id=first.pk).cluster
    error = expect_error(services.drill_backup, actor=alice.actor, backup_id=second.pk)
    assert error.code == "change_under_way"
    assert "only one restore test at a time" in error.message
    services.drill_backup(actor=charlie.actor, backup_id=theirs.pk)
    for _ in range(3):
        reconcile_until_idle(copy)
    services.drill_backup(actor=alice.actor, backup_id=second.pk)


@database
def test_scheduled_drill_waits_for_the_running_one(
    alice: Person, healthy: Cluster, other: Cluster, region: FakeRegion
) -> None:
    backups = [make_backup(healthy), make_backup(other)]
    Cluster.objects.filter(pk__in=[healthy.pk, other.pk]).update(drill_every_days=7)
    Cluster.objects.filter(pk=healthy.pk).update(drill_due_at=Now() - timedelta(minutes=1))
    Cluster.objects.filter(pk=other.pk).update(drill_due_at=Now())
    assert schedules.start_due_drills() == 1
    assert schedules.start_due_drills() == 0
    waits_until = reloaded(other).drill_due_at
    assert waits_until is not None
    assert waits_until > datetime.now(UTC)
    copy = Cluster.objects.get(drill_of=backups[0])
    for _ in range(3):
        reconcile_until_idle(copy)
    Cluster.objects.filter(pk=other.pk).update(drill_due_at=Now())
    assert schedules.start_due_drills() == 1
    assert Cluster.objects.filter(drill_of=backups[1]).count() == 1


def committed_backup(person: Person, name: str = "orders") -> Backup:
    request = cluster_request(name=name, region="local")
    return make_backup(make_healthy(services.create_cluster(actor=person.actor, request=request).cluster))


@pytest.fixture
def soft_delete_clusters(committed: Person) -> Iterator[None]:
    """Soft-delete the committed clusters, so that later tests find no open restore test and nothing due."""
    yield
    Cluster.objects.filter(organization=committed.organization).update(deleted_at=Now(), due_at=None)


@pytest.mark.usefixtures("soft_delete_clusters")
def test_only_one_of_two_concurrent_drills_starts(committed: Person) -> None:
    backups = [committed_backup(committed, name) for name in ("a", "b")]
    results = race([partial(services.drill_backup, actor=committed.actor, backup_id=backup.pk) for backup in backups])
    assert sorted(result.code if result else "" for result in results) == ["", "change_under_way"]
    copies = Cluster.objects.filter(organization=committed.organization, drill_of__isnull=False)
    assert copies.count() == 1


@pytest.mark.usefixtures("soft_delete_clusters")
def test_drill_timeout_does_not_overwrite_a_concurrent_success(committed: Person) -> None:
    backup = committed_backup(committed)
    copy = services.drill_backup(actor=committed.actor, backup_id=backup.pk).cluster
    Cluster.objects.filter(pk=copy.pk).update(created_at=Now() - timedelta(hours=2))
    succeeded = threading.Event()

    def succeed() -> None:
        with transaction.atomic():
            row = Cluster.objects.select_for_update(of=("self",), no_key=True).get(pk=copy.pk)
            drills.record_success(row, datetime.now(UTC))
            succeeded.set()
            time.sleep(1.0)  # let the other thread read the row and block on this transaction

    def time_out() -> None:
        assert succeeded.wait(30)
        schedules.fail_timed_out_drills()

    assert race([succeed, time_out]) == [None, None]
    backup.refresh_from_db()
    assert (backup.verified_at is not None, backup.error_message) == (True, "")


# --- schedules --------------------------------------------------------------------------------------------------------


@database
def test_crash_between_claim_and_request_loses_no_backup(
    alice: Person, healthy: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=24)
    due_at = reloaded(healthy).backup_due_at

    def killed(**_: Any) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(schedules, "back_up_cluster", killed)
    with pytest.raises(KeyboardInterrupt):
        schedules.start_due_backups()
    assert reloaded(healthy).backup_due_at == due_at
    monkeypatch.undo()
    assert schedules.start_due_backups() == 1
    assert Backup.objects.filter(cluster=healthy, state=BackupState.PENDING).count() == 1


@database
def test_rejected_backup_is_retried_an_hour_later(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=24)
    Cluster.objects.filter(pk=healthy.pk).update(conditions=[])
    assert schedules.start_due_backups() == 0
    due_at = reloaded(healthy).backup_due_at
    assert due_at is not None
    assert timedelta(minutes=50) < due_at - datetime.now(UTC) < timedelta(minutes=70)
    assert not Backup.objects.filter(cluster=healthy).exists()
