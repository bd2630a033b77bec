"""Background work of the clock process (backup removal, orphans, schedules, restore tests), and adoption."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, cast
from uuid import UUID, uuid4

import pytest
from django.db import transaction
from django.db.models.functions import Now

from common.errors import Conflict, Permanent
from provisioning import executor, selectors, services, sweeper
from provisioning.backends.base import Find
from provisioning.backends.engine.store import Store
from provisioning.backends.local.inventory import take_inventory
from provisioning.backends.local.layout import RegionFolder
from provisioning.errors import RegionUnreachable
from provisioning.models import Backup, Cluster, Leftover, Operation, Region
from provisioning.services import drills, leftovers, schedules
from provisioning.spec import BackupRef, Lifecycle
from provisioning.states import BackupReason, BackupState, Hold, LeftoverKind, LeftoverState
from tests.factories import Person
from tests.provisioning.conftest import ask
from tests.provisioning.helpers import OPERATOR, backed_up, fresh, made, race, refusal, turn, turn_until_rest
from tests.provisioning.pretend import PretendRegion
from tests.provisioning.rows import make_backup, make_healthy

database = pytest.mark.django_db


@pytest.fixture
def healthy(alice: Person, region: PretendRegion) -> Cluster:
    return made(alice, ask(channel="next", release="1.0.0"))


@pytest.fixture
def other(alice: Person, healthy: Cluster) -> Cluster:
    """A second cluster with the same organization and size."""
    return made(alice, ask(name="other", channel="next", release="1.0.0"))


@pytest.fixture
def elsewhere(region: PretendRegion) -> Iterator[PretendRegion]:
    """A second region named `elsewhere`. It also replaces the local backend, so the real one is never called."""
    second, local = PretendRegion(), executor.BACKENDS["local"]
    executor.BACKENDS["elsewhere"] = executor.BACKENDS["local"] = lambda _slug: second
    executor.backend_of.cache_clear()
    Region.objects.create(slug="elsewhere", name="Elsewhere", backend="elsewhere", domain="elsewhere.example")
    yield second
    del executor.BACKENDS["elsewhere"]
    executor.BACKENDS["local"] = local
    executor.backend_of.cache_clear()


def ledger(cluster: Cluster, **fields: Any) -> list[Leftover]:
    return list(Leftover.objects.filter(cluster_id=cluster.pk, **fields))


def pass_time() -> None:
    """Make all scheduled orphan removals due now."""
    Leftover.objects.exclude(due_at=None).update(due_at=Now())


# --- backup removal ---------------------------------------------------------------------------------------------------


@database
@pytest.mark.parametrize("cause", ["retention", "purge"])
def test_a_backup_that_is_being_read_is_not_removed(
    alice: Person, healthy: Cluster, region: PretendRegion, cause: str
) -> None:
    backup = make_backup(healthy, number=5, reason=BackupReason.SCHEDULED.value)
    copy = services.create_cluster(
        actor=alice.actor, request=ask(name="copy", channel="next", from_backup=backup.pk)
    ).cluster
    region.slow = True
    turn(copy, times=2)
    region.slow = False
    if cause == "retention":
        Cluster.objects.filter(pk=healthy.pk).update(backups_kept=0)
        backed_up(alice, healthy)
    else:
        services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
        turn_until_rest(healthy)
    sweeper.tidy_stores()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVING
    assert BackupRef(healthy.pk, 5) not in region.dropped
    assert refusal(services.delete_backup, actor=alice.actor, backup_id=backup.pk).code == "backup_not_usable"
    region.finish()
    turn_until_rest(copy)
    sweeper.tidy_stores()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED


@database
def test_unreachable_region_is_called_once_per_pass_and_does_not_block_others(
    alice: Person, bob: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    for number in range(1, 2 * sweeper.REMOVALS_AT_ONCE):
        make_backup(healthy, number=number, state=BackupState.REMOVING.value)
        leftovers.record_backup(healthy, number + 1000)
    Leftover.objects.update(due_at=Now() - timedelta(minutes=1))
    remote = make_healthy(
        services.create_cluster(actor=bob.actor, request=ask(name="there", region="elsewhere")).cluster
    )
    backup = make_backup(remote, state=BackupState.REMOVING.value)
    leftovers.record_backup(remote, 1000)
    pass_time()
    region.calls.clear()
    region.faults["drop_backup"] = [RegionUnreachable("The store is unreachable.")] * 99
    sweeper.tidy_stores()
    assert region.verbs() == ["drop_backup"], "an unreachable region must be called only once per pass"
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED
    assert [entry.state for entry in ledger(remote)] == [LeftoverState.GONE]


@database
@pytest.mark.parametrize("error", [Permanent("The region has no backup store."), ValueError("a bug")])
def test_failing_removals_back_off_and_do_not_block_others(
    alice: Person, healthy: Cluster, region: PretendRegion, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    batch_size = sweeper.REMOVALS_AT_ONCE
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

    monkeypatch.setattr(region, "drop_backup", drop)
    # On a busy machine, the first backoff could expire before the second pass.
    backoff = leftovers._backoff
    monkeypatch.setattr(leftovers, "_backoff", lambda attempts: 1000 * backoff(attempts))
    for _ in range(2):
        sweeper.tidy_stores()
    assert removed == [last.number]
    entries = ledger(healthy)
    assert [(entry.state, entry.attempts) for entry in entries] == [("removing", 1)] * len(stuck)
    assert all(entry.error_message for entry in entries)
    pass_time()
    sweeper.tidy_stores()
    assert {entry.attempts for entry in ledger(healthy)} == {2}


@database
def test_failed_removal_is_retried_through_the_orphan_list(
    alice: Person, healthy: Cluster, region: PretendRegion
) -> None:
    backup = make_backup(healthy, number=5, state=BackupState.REMOVING.value)
    region.faults["drop_backup"] = [RegionUnreachable("The store is unreachable.")]
    sweeper.tidy_stores()
    (entry,) = ledger(healthy)
    assert (entry.reference, entry.error_message) == ("5", "The store is unreachable.")
    pass_time()
    sweeper.tidy_stores()
    backup.refresh_from_db()
    entry.refresh_from_db()
    assert (backup.state, entry.state) == (BackupState.REMOVED, LeftoverState.GONE)


@database
def test_large_backup_is_removed_incrementally_without_backoff(
    alice: Person, healthy: Cluster, region: PretendRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup = make_backup(healthy, number=5, state=BackupState.REMOVING.value)
    monkeypatch.setattr(region, "drop_backup", lambda _ref: False)
    for _ in range(6):
        sweeper.tidy_stores()
        pass_time()
    (entry,) = ledger(healthy)
    assert entry.attempts == 0
    monkeypatch.undo()
    sweeper.tidy_stores()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED


# --- orphans ----------------------------------------------------------------------------------------------------------


def in_store(cluster_id: UUID) -> Find:
    return Find(cluster_id, parts=(leftovers.IN_STORE,))


def test_local_inventory_reports_backups_with_the_expected_text(tmp_path: Path) -> None:
    class FakeStore:
        def cluster_ids(self) -> set[UUID]:
            return {cluster_id}

    cluster_id, folder = uuid4(), RegionFolder(tmp_path)
    for needed in (folder.engines, folder.guards, folder.trash):
        needed.mkdir(parents=True)
    (found,) = take_inventory(folder, cast(Store, FakeStore()))
    assert found == in_store(cluster_id)


@database
def test_kept_backups_of_a_deleted_cluster_are_not_orphans(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    backup = backed_up(alice, healthy)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    turn_until_rest(healthy)
    region.strays.append(in_store(healthy.pk))
    sweeper.take_inventories()
    assert ledger(healthy) == []
    region.strays[:] = [replace(in_store(healthy.pk), parts=("The process 7, java.", leftovers.IN_STORE))]
    sweeper.take_inventories()
    (entry,) = ledger(healthy)
    assert entry.state == LeftoverState.FOUND, "a process is an orphan even if the backups are known"
    leftovers.remove(actor=OPERATOR, leftover_id=entry.pk)
    sweeper.tidy_stores()
    region.strays[:] = [in_store(healthy.pk)]
    sweeper.take_inventories()
    assert [entry.state for entry in ledger(healthy)] == [LeftoverState.GONE]
    backup.refresh_from_db()
    assert backup.state == BackupState.COMPLETED


@database
def test_backup_being_removed_is_not_reported_as_an_orphaned_cluster(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    copy = services.drill_backup(actor=alice.actor, backup_id=backed_up(alice, healthy).pk).cluster
    for _ in range(3):
        turn_until_rest(copy)
    assert fresh(copy).deleted_at is not None
    leftovers.record_backup(copy, 1)
    region.strays.append(in_store(copy.pk))
    sweeper.take_inventories()
    assert [entry.kind for entry in ledger(copy)] == [LeftoverKind.BACKUP]


@database
def test_unknown_backups_keep_a_removal_open_until_they_are_gone(
    region: PretendRegion, elsewhere: PretendRegion
) -> None:
    orphan = Find(uuid4(), parts=("The folder", leftovers.IN_STORE))
    region.strays.append(orphan)
    sweeper.take_inventories()
    entry = Leftover.objects.get(cluster_id=orphan.cluster_id)
    leftovers.remove(actor=OPERATOR, leftover_id=entry.pk)
    for _ in range(3):
        sweeper.tidy_stores()
        region.strays[:] = [in_store(orphan.cluster_id)]
        sweeper.take_inventories()
        pass_time()
    entry = Leftover.objects.get(cluster_id=orphan.cluster_id)
    assert entry.state == LeftoverState.REMOVING
    assert f"remove the folder {orphan.cluster_id}/ from the store" in entry.error_message
    region.strays.clear()
    sweeper.take_inventories()
    sweeper.tidy_stores()
    entry.refresh_from_db()
    assert entry.state == LeftoverState.GONE


@database
def test_inventory_does_not_close_a_pending_removal(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    """The removal sets the fence that stops a delayed worker from starting the cluster again."""
    orphan = Find(uuid4(), parts=("The folder",))
    region.strays.append(orphan)
    sweeper.take_inventories()
    leftovers.remove(actor=OPERATOR, leftover_id=Leftover.objects.get(cluster_id=orphan.cluster_id).pk)
    region.strays.clear()
    sweeper.take_inventories()
    assert Leftover.objects.get(cluster_id=orphan.cluster_id).state == LeftoverState.REMOVING
    sweeper.tidy_stores()
    assert region.epochs[orphan.cluster_id] == sweeper.LAST_EPOCH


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
    sweeper.take_inventories()
    entry = Leftover.objects.get(cluster_id=cluster_id, state=LeftoverState.FOUND)
    preview, _ = leftovers.adoption_of(entry)
    row = leftovers.adopt(actor=OPERATOR, leftover_id=entry.pk)
    assert preview is not None
    assert (preview.lifecycle, preview.data_source_id is None) == (row.lifecycle, row.data_source_id is None)
    return Cluster.objects.select_related("audience", "region", "plan_type", "release", "data_source").get(pk=row.pk)


@database
def test_manifest_does_not_affect_the_digest(healthy: Cluster) -> None:
    desired = selectors.desired_of(healthy, lifecycle=Lifecycle.RUNNING)
    assert desired.card["lifecycle"] == "running"
    assert replace(desired, card={}).digest == desired.digest


@database
def test_adoption_keeps_the_source_backup(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    backup = backed_up(alice, healthy)
    copy = made(alice, ask(name="copy", channel="next", from_backup=backup.pk))
    desired = selectors.turn_subject(copy.pk).desired.data
    lose_row(fresh(copy))
    region.calls.clear()
    adopted = adopt(copy.pk)
    assert adopted.data_source_id == backup.pk
    turn(adopted, times=2)
    assert selectors.turn_subject(copy.pk).desired.data == desired
    assert (fresh(adopted).hold, region.calls) == ("", [])


@database
def test_adoption_recreates_a_lost_source_backup_row(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    backup = backed_up(alice, healthy)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    turn_until_rest(healthy)
    desired = selectors.turn_subject(healthy.pk).desired.data
    assert desired.source == BackupRef(healthy.pk, backup.number)
    lose_row(fresh(healthy))
    region.calls.clear()
    adopted = adopt(healthy.pk)
    turn(adopted, times=2)
    assert selectors.turn_subject(healthy.pk).desired.data == desired
    assert (fresh(adopted).hold, region.calls) == ("", [])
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
        pytest.param(f"{uuid4()}/7", "Adopt that cluster first", id="of an unknown cluster"),
        ("of another organization", "Adopt that cluster first"),
    ],
)
def test_cluster_with_unknown_data_source_is_not_adopted_and_keeps_running(
    alice: Person,
    charlie: Person,
    healthy: Cluster,
    region: PretendRegion,
    elsewhere: PretendRegion,
    source: str,
    message: str,
) -> None:
    if source == "of another organization":
        source = f"{made(charlie, ask(name='theirs')).pk}/7"
    manifest = {**region.clusters[healthy.pk].card, "data_epoch": "3", "data_source": source}
    region.clusters[healthy.pk].card = manifest
    lose_row(fresh(healthy))
    sweeper.take_inventories()
    entry = Leftover.objects.get(cluster_id=healthy.pk)
    with pytest.raises(Conflict, match=message):
        leftovers.adopt(actor=OPERATOR, leftover_id=entry.pk)
    assert region.is_running(healthy.pk)
    assert not Cluster.objects.filter(pk=healthy.pk).exists()


@database
@pytest.mark.parametrize("lifecycle", ["suspended", "deleted"])
def test_stopped_cluster_is_adopted_as_suspended(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion, lifecycle: str
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    region.clusters[healthy.pk].card = {**region.clusters[healthy.pk].card, "lifecycle": lifecycle}
    lose_row(fresh(healthy))
    region.calls.clear()
    adopted = adopt(healthy.pk)
    turn(adopted, times=3)
    row = fresh(adopted)
    assert (row.lifecycle, row.hold, region.calls) == (Lifecycle.SUSPENDED, "", [])


@database
def test_outdated_manifest_does_not_start_a_stopped_engine(
    alice: Person, healthy: Cluster, region: PretendRegion, elsewhere: PretendRegion
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    region.clusters[healthy.pk].card = {**region.clusters[healthy.pk].card, "lifecycle": "running"}
    lose_row(fresh(healthy))
    region.calls.clear()
    adopted = adopt(healthy.pk)
    turn(adopted, times=3)
    assert (fresh(adopted).hold, region.calls) == (Hold.SET_BACK, [])
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    assert fresh(adopted).hold == "", "the observed state matches the desired state"


# --- restore tests ----------------------------------------------------------------------------------------------------


@database
def test_an_organization_has_one_drill_at_a_time(
    alice: Person, charlie: Person, healthy: Cluster, other: Cluster, region: PretendRegion
) -> None:
    first, second = make_backup(healthy), make_backup(other)
    theirs = make_backup(made(charlie, ask(name="theirs")))
    copy = services.drill_backup(actor=alice.actor, backup_id=first.pk).cluster
    error = refusal(services.drill_backup, actor=alice.actor, backup_id=second.pk)
    assert error.code == "change_under_way"
    assert "only one restore test at a time" in error.message
    services.drill_backup(actor=charlie.actor, backup_id=theirs.pk)
    for _ in range(3):
        turn_until_rest(copy)
    services.drill_backup(actor=alice.actor, backup_id=second.pk)


@database
def test_scheduled_drill_waits_for_the_running_one(
    alice: Person, healthy: Cluster, other: Cluster, region: PretendRegion
) -> None:
    backups = [make_backup(healthy), make_backup(other)]
    Cluster.objects.filter(pk__in=[healthy.pk, other.pk]).update(drill_every_days=7)
    Cluster.objects.filter(pk=healthy.pk).update(drill_due_at=Now() - timedelta(minutes=1))
    Cluster.objects.filter(pk=other.pk).update(drill_due_at=Now())
    assert schedules.start_due_drills() == 1
    assert schedules.start_due_drills() == 0
    waits_until = fresh(other).drill_due_at
    assert waits_until is not None
    assert waits_until > datetime.now(UTC)
    copy = Cluster.objects.get(drill_of=backups[0])
    for _ in range(3):
        turn_until_rest(copy)
    Cluster.objects.filter(pk=other.pk).update(drill_due_at=Now())
    assert schedules.start_due_drills() == 1
    assert Cluster.objects.filter(drill_of=backups[1]).count() == 1


def committed_backup(person: Person, name: str = "orders") -> Backup:
    request = ask(name=name, region="local")
    return make_backup(make_healthy(services.create_cluster(actor=person.actor, request=request).cluster))


@pytest.fixture
def bury(committed: Person) -> Iterator[None]:
    """Soft-delete the committed clusters, so that later tests find no open restore test and nothing due."""
    yield
    Cluster.objects.filter(organization=committed.organization).update(deleted_at=Now(), due_at=None)


@pytest.mark.usefixtures("bury")
def test_only_one_of_two_concurrent_drills_starts(committed: Person) -> None:
    backups = [committed_backup(committed, name) for name in ("a", "b")]
    results = race(
        [lambda pk=backup.pk: services.drill_backup(actor=committed.actor, backup_id=pk) for backup in backups]
    )  # type: ignore[misc]
    assert sorted(result.code if result else "" for result in results) == ["", "change_under_way"]
    copies = Cluster.objects.filter(organization=committed.organization, drill_of__isnull=False)
    assert copies.count() == 1


@pytest.mark.usefixtures("bury")
def test_drill_timeout_does_not_overwrite_a_concurrent_success(committed: Person) -> None:
    backup = committed_backup(committed)
    copy = services.drill_backup(actor=committed.actor, backup_id=backup.pk).cluster
    Cluster.objects.filter(pk=copy.pk).update(created_at=Now() - timedelta(hours=2))
    succeeded = threading.Event()

    def succeed() -> None:
        with transaction.atomic():
            row = Cluster.objects.select_for_update(of=("self",), no_key=True).get(pk=copy.pk)
            drills.conclude(row, datetime.now(UTC))
            succeeded.set()
            time.sleep(1.0)  # let the other thread read the row and block on this transaction

    def time_out() -> None:
        assert succeeded.wait(30)
        schedules.end_stale_drills()

    assert race([succeed, time_out]) == [None, None]
    backup.refresh_from_db()
    assert (backup.verified_at is not None, backup.error_message) == (True, "")


# --- schedules --------------------------------------------------------------------------------------------------------


@database
def test_crash_between_claim_and_request_loses_no_backup(
    alice: Person, healthy: Cluster, region: PretendRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=24)
    due_at = fresh(healthy).backup_due_at

    def killed(**_: Any) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(schedules, "back_up_cluster", killed)
    with pytest.raises(KeyboardInterrupt):
        schedules.start_due_backups()
    assert fresh(healthy).backup_due_at == due_at
    monkeypatch.undo()
    assert schedules.start_due_backups() == 1
    assert Backup.objects.filter(cluster=healthy, state=BackupState.WANTED).count() == 1


@database
def test_rejected_backup_is_retried_an_hour_later(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=24)
    Cluster.objects.filter(pk=healthy.pk).update(conditions=[])
    assert schedules.start_due_backups() == 0
    due_at = fresh(healthy).backup_due_at
    assert due_at is not None
    assert timedelta(minutes=50) < due_at - datetime.now(UTC) < timedelta(minutes=70)
    assert not Backup.objects.filter(cluster=healthy).exists()
