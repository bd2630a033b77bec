"""Force deletion, orphans, unrequested deletions, missing clusters and stale database detection."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from common.errors import Conflict, ControlPlaneError
from provisioning import selectors, services
from provisioning.backends.base import FoundCluster
from provisioning.domain.enums import BackupState, OperationState, OrphanState, PauseReason, Phase
from provisioning.errors import RegionUnreachable
from provisioning.models import Backup, Cluster, Installation, Operation, Orphan
from provisioning.models import Region as RegionRow
from provisioning.reconciler import periodic
from provisioning.services import orphans, stale_database
from tenants import services as tenancy
from tenants.models import Audience, AuditEvent, Credential, CredentialSecret
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person, make_credential, make_person
from tests.periodic_jobs import run_jobs
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import OPERATOR, latest_operation, make_due, reconcile_now, reconcile_until_idle

pytestmark = [pytest.mark.faults, pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    reconcile_until_idle(cluster)
    return fresh(cluster)


@pytest.fixture
def region_row(region: FakeRegion) -> RegionRow:
    return RegionRow.objects.get(pk="pretend")


def fresh(cluster: Cluster) -> Cluster:
    return Cluster.objects.get(pk=cluster.pk)


# --- force ------------------------------------------------------------------------------------------------------------


def test_forced_deletion_in_an_unreachable_region_is_cleaned_up_later(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    assert not selectors.operation(alice.actor, operation.pk).can_force
    region.faults["observe"] = [RegionUnreachable("The region is unreachable.")]
    reconcile_now(healthy)
    assert selectors.operation(alice.actor, operation.pk).can_force
    services.force_operation(actor=alice.actor, operation_id=operation.pk)
    assert fresh(healthy).deleted_at is not None
    assert Audience.objects.get(pk=healthy.pk).closed_at is not None
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.SUCCEEDED, "forced")
    assert healthy.pk in region.clusters, "forcing must not touch the region"
    region.faults["delete"] = [RegionUnreachable("The region is unreachable.")]
    run_jobs("removals")
    entry = Orphan.objects.get(cluster_id=healthy.pk)
    assert (entry.state, entry.attempts, entry.error_message) == ("removing", 1, "The region is unreachable.")
    Orphan.objects.update(due_at=Now())
    run_jobs("removals")
    entry.refresh_from_db()
    assert (entry.state, entry.due_at) == ("gone", None)
    assert healthy.pk not in region.clusters
    assert services.create_cluster(actor=alice.actor, request=cluster_request()).cluster.name == healthy.name


def test_force_fences_off_a_running_reconciliation(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    region.faults["observe"] = [RegionUnreachable("The region is unreachable.")]
    reconcile_now(healthy)
    make_due(healthy)
    assert Cluster.objects.claim(healthy.pk, ttl=timedelta(seconds=20))
    inputs = selectors.load_reconcile_input(healthy.pk)
    services.force_operation(actor=alice.actor, operation_id=operation.pk)
    with pytest.raises(ControlPlaneError, match="took over"):
        services.record_reconciliation(inputs, services.ReconcileResult(None, None, due_in_seconds=1))
    assert fresh(healthy).due_at is None


@pytest.mark.parametrize("change", [services.suspend_cluster, services.request_deletion])
def test_progressing_operation_cannot_be_forced(
    alice: Person, healthy: Cluster, change: Callable[..., Operation]
) -> None:
    operation = change(actor=alice.actor, cluster_id=healthy.pk)
    with pytest.raises(ControlPlaneError) as caught:
        services.force_operation(actor=alice.actor, operation_id=operation.pk)
    assert caught.value.code == "not_forceable"


# --- backup removal ---------------------------------------------------------------------------------------------------


def test_a_backup_is_removed_from_its_store(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    backup = Backup.objects.get(cluster=healthy)
    services.delete_backup(actor=alice.actor, backup_id=backup.pk)
    region.faults["delete_backup"] = [RegionUnreachable("The store is unreachable.")]
    run_jobs("removals")
    Orphan.objects.update(due_at=Now())
    run_jobs("removals")
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED
    assert [(ref.cluster_id, ref.number) for ref in region.dropped] == [(healthy.pk, backup.number)]


# --- orphans ----------------------------------------------------------------------------------------------------------


def test_orphan_is_recorded_but_not_touched(
    alice: Person, healthy: Cluster, region: FakeRegion, region_row: RegionRow
) -> None:
    orphan = FoundCluster(
        uuid4(), manifest={"organization": str(alice.organization.pk)}, parts=("an engine, pid 7",), fencing_token=3
    )
    region.orphans.append(orphan)
    periodic.take_inventories()
    periodic.take_inventories()
    entry = Orphan.objects.get(region=region_row)
    assert (entry.cluster_id, entry.state, entry.found) == (orphan.cluster_id, "found", ["an engine, pid 7"])
    assert entry.organization_id == alice.organization.pk
    assert "delete" not in region.verbs()
    region.orphans.clear()
    periodic.take_inventories()
    entry.refresh_from_db()
    assert (entry.state, entry.ended_at is not None) == (OrphanState.GONE, True)


def test_an_unreadable_manifest_does_not_replace_the_stored_one(region_row: RegionRow) -> None:
    key = uuid4()
    orphans.record_found(region_row, [FoundCluster(key, {"name": "lost"})])
    orphans.record_found(region_row, [FoundCluster(key, fencing_token=3)])
    assert Orphan.objects.get(cluster_id=key).manifest == {"name": "lost", "epoch": "3"}


def test_orphan_is_removed_on_operator_request(region: FakeRegion, region_row: RegionRow) -> None:
    orphan = FoundCluster(uuid4(), parts=("a folder",), since=datetime(2026, 1, 1, tzinfo=UTC))
    orphans.record_found(region_row, [orphan])
    entry = Orphan.objects.get(cluster_id=orphan.cluster_id)
    orphans.remove(actor=OPERATOR, orphan_id=entry.pk)
    with pytest.raises(Conflict):
        orphans.remove(actor=OPERATOR, orphan_id=entry.pk)
    run_jobs("removals")
    entry.refresh_from_db()
    assert entry.state == OrphanState.GONE
    assert region.fencing_tokens[orphan.cluster_id] == periodic.FINAL_FENCING_TOKEN
    assert AuditEvent.objects.filter(action="operator.leftover.removal_requested").count() == 1


def lose_row(cluster: Cluster) -> None:
    """Delete the cluster's rows, as if the database had been restored from an older copy."""
    audience = cluster.audience
    Operation.objects.filter(cluster=cluster).delete()
    cluster.delete()
    audience.delete()


def test_a_cluster_whose_row_was_lost_is_adopted_and_not_touched(
    alice: Person, healthy: Cluster, region: FakeRegion, region_row: RegionRow
) -> None:
    services.revoke_access(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    audience = Audience.objects.get(pk=healthy.pk).value
    manifest = dict(region.clusters[healthy.pk].manifest)
    region.clusters[healthy.pk].manifest = {**manifest, "audience": audience, "spec_generation": "7"}
    lose_row(fresh(healthy))
    periodic.take_inventories()
    entry = Orphan.objects.get(cluster_id=healthy.pk)
    preview, error = orphans.preview_adoption(entry)
    assert (preview is not None and preview.name, error) == (healthy.name, "")
    starts = region.starts
    adopted = orphans.adopt(actor=OPERATOR, orphan_id=entry.pk)
    reconcile_now(adopted, times=2)
    view = selectors.cluster(alice.actor, healthy.pk)
    assert view.phase is Phase.HEALTHY
    assert view.row.audience.value == audience
    assert view.row.spec_generation == 8
    assert region.starts == starts
    entry.refresh_from_db()
    assert entry.state == OrphanState.ADOPTED


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"organization": str(uuid4())}, "names no known organization"),
        ({"organization": "nonsense"}, "names no known organization"),
        ({"plan_type": "gigantic"}, "manifest is incomplete or invalid"),
        ({"name": None}, "manifest is incomplete or invalid"),
    ],
)
def test_orphan_with_an_invalid_manifest_is_not_adopted(
    alice: Person, region_row: RegionRow, change: dict[str, Any], message: str
) -> None:
    manifest = {"organization": str(alice.organization.pk), "name": "lost", "stage": "dev", "plan_type": "small"}
    manifest |= {"channel": "stable", "release": CURRENT_RELEASE, "partitions": "1", "data_epoch": "0", **change}
    found = FoundCluster(uuid4(), manifest={key: value for key, value in manifest.items() if value is not None})
    orphans.record_found(region_row, [found])
    entry = Orphan.objects.get(cluster_id=found.cluster_id)
    with pytest.raises(Conflict, match=message):
        orphans.adopt(actor=OPERATOR, orphan_id=entry.pk)
    assert not Cluster.objects.filter(pk=found.cluster_id).exists()


def test_deleted_cluster_is_never_adopted(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    kept = region.clusters[healthy.pk]
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    reconcile_until_idle(healthy)
    region.clusters[healthy.pk] = kept
    periodic.take_inventories()
    entry = Orphan.objects.get(cluster_id=healthy.pk)
    with pytest.raises(Conflict, match="with this id was deleted"):
        orphans.adopt(actor=OPERATOR, orphan_id=entry.pk)


# --- unrequested deletions --------------------------------------------------------------------------------------------


def mark_deleted(region: FakeRegion, count: int) -> list[Cluster]:
    """Create clusters and mark them for deletion without a request, as a bug might."""
    clusters = [
        services.create_cluster(actor=person.actor, request=cluster_request()).cluster for person in make_people(count)
    ]
    for cluster in clusters:
        reconcile_until_idle(cluster)
    Cluster.objects.filter(pk__in=[row.pk for row in clusters]).update(lifecycle="deleted", delete_after=Now())
    return clusters


def make_people(count: int) -> list[Person]:
    return [make_person() for _ in range(count)]


def test_too_many_unrequested_deletions_are_all_paused(plans: None, region: FakeRegion) -> None:
    lost = mark_deleted(region, 4)
    region.calls.clear()
    for cluster in lost:
        reconcile_now(cluster)
    assert "delete" not in region.verbs()
    assert len(region.clusters) == 4
    assert fresh(lost[0]).deleted_at is None


@pytest.mark.parametrize(("live", "mistaken", "are_removed"), [(399, 4, False), (400, 4, True)])
def test_large_region_allows_one_percent_unrequested_deletions(
    alice: Person, plans: None, region: FakeRegion, *, live: int, mistaken: int, are_removed: bool
) -> None:
    lost = mark_deleted(region, mistaken)
    make_clusters(alice.organization, live - Cluster.objects.live().filter(region="pretend").count())
    region.calls.clear()
    for cluster in lost:
        reconcile_now(cluster)
    assert region.verbs().count("delete") == (mistaken if are_removed else 0)


def test_requested_deletions_are_not_limited(plans: None, region: FakeRegion) -> None:
    people = make_people(6)
    clusters = [services.create_cluster(actor=person.actor, request=cluster_request()).cluster for person in people]
    for cluster, person in zip(clusters, people, strict=True):
        reconcile_until_idle(cluster)
        services.request_deletion(actor=person.actor, cluster_id=cluster.pk, purge=True)
    for cluster in clusters:
        reconcile_until_idle(cluster)
    assert region.clusters == {}


def test_paused_deletion_can_be_reverted_by_an_operator(alice: Person, plans: None, region: FakeRegion) -> None:
    lost = mark_deleted(region, 4)
    reconcile_now(lost[0])
    row = fresh(lost[0])
    assert row.failures == 1
    assert row.due_at is not None
    row.lifecycle, row.delete_after = "running", None
    row.save()
    reconcile_now(lost[0], times=2)
    assert region.is_running(lost[0].pk)


# --- missing clusters -------------------------------------------------------------------------------------------------


@pytest.fixture
def suspended(alice: Person, healthy: Cluster, region: FakeRegion) -> Cluster:
    """An old, suspended cluster. No reconciliation checks whether it still exists."""
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    Cluster.objects.filter(pk=healthy.pk).update(created_at=Now() - timedelta(days=1))
    return fresh(healthy)


def test_missing_cluster_is_recorded_once_and_resolved_when_it_returns(suspended: Cluster, region: FakeRegion) -> None:
    periodic.take_inventories()
    assert not Orphan.objects.exists()
    resources = region.clusters.pop(suspended.pk)
    for _ in range(2):
        periodic.take_inventories()
    entry = Orphan.objects.get()
    assert (entry.kind, entry.state, entry.cluster_id) == ("loss", OrphanState.MISSING, suspended.pk)
    assert (entry.organization_id, entry.ended_at, entry.due_at) == (suspended.organization_id, None, None)
    for action in (orphans.adopt, orphans.remove):
        with pytest.raises(Conflict, match="nothing to adopt or delete"):
            action(actor=OPERATOR, orphan_id=entry.pk)
    region.clusters[suspended.pk] = resources
    periodic.take_inventories()
    entry.refresh_from_db()
    assert (entry.state, entry.ended_at is not None) == (OrphanState.RESOLVED, True)
    assert region.verbs().count("start") == 1


def test_new_deleted_or_unreachable_clusters_are_not_missing(
    alice: Person, suspended: Cluster, region: FakeRegion
) -> None:
    pending = services.create_cluster(actor=alice.actor, request=cluster_request(name="asked-for")).cluster
    Cluster.objects.filter(pk=pending.pk).update(created_at=Now() - timedelta(days=1))
    resources = region.clusters.pop(suspended.pk)
    region.faults["inventory"] = [RegionUnreachable("The region is unreachable.")]
    periodic.take_inventories()
    assert not Orphan.objects.exists(), "an unreachable region was treated as empty"
    Cluster.objects.filter(pk=suspended.pk).update(created_at=Now())
    periodic.take_inventories()
    assert not Orphan.objects.exists(), "the cluster may have been created after the inventory"
    Cluster.objects.filter(pk=suspended.pk).update(created_at=Now() - timedelta(days=1), lifecycle="deleted")
    periodic.take_inventories()
    assert not Orphan.objects.exists()
    region.clusters[suspended.pk] = resources


def test_cluster_with_only_backups_left_is_missing(suspended: Cluster, region: FakeRegion) -> None:
    del region.clusters[suspended.pk]
    region.orphans.append(FoundCluster(suspended.pk, manifest={}, parts=(orphans.IN_STORE,)))
    periodic.take_inventories()
    assert Orphan.objects.get().state == OrphanState.MISSING


# --- stale database ---------------------------------------------------------------------------------------------------


def make_database_stale(region: FakeRegion) -> None:
    """Give the region a higher sequence number than this database has sent to it."""
    if not region.region_record:
        periodic.sync_region_records()
    later = int(region.region_record["beat"]) + 100
    region.region_record = {**region.region_record, "beat": later}
    periodic.sync_region_records()


def test_current_database_pauses_nothing(healthy: Cluster, region: FakeRegion) -> None:
    for _ in range(3):
        periodic.sync_region_records()
    assert not stale_database.is_stale()
    assert fresh(healthy).pause_reason == ""


@pytest.fixture
def idle(healthy: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """A healthy cluster with no changes since the last sync, and no allowance for long transactions."""
    monkeypatch.setattr(stale_database, "LONGEST_TRANSACTION", timedelta(0))
    periodic.sync_region_records()
    region.calls.clear()
    return healthy


def test_region_record_is_not_rewritten_while_idle(idle: Cluster, region: FakeRegion) -> None:
    before = region.region_record
    reconcile_now(idle)
    periodic.sync_region_records()
    assert region.verbs() == []
    assert region.region_record is before


def test_repairs_and_requests_advance_the_sequence(alice: Person, idle: Cluster, region: FakeRegion) -> None:
    sequences = [region.region_record["beat"]]
    region.clusters[idle.pk].nodes[0].running = False
    reconcile_now(idle)
    assert region.verbs() == ["start"], "expected a repair, which has no audit event"
    for _ in range(2):
        periodic.sync_region_records()
        sequences.append(region.region_record["beat"])
    services.suspend_cluster(actor=alice.actor, cluster_id=idle.pk)
    for _ in range(2):
        periodic.sync_region_records()
        sequences.append(region.region_record["beat"])
    assert [sequence - sequences[0] for sequence in sequences] == [0, 1, 1, 2, 2]


def test_late_commit_of_a_long_transaction_advances_the_sequence(
    alice: Person, idle: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=idle.pk)
    Installation.objects.update(sequence_at=Now())
    before = region.region_record["beat"]
    periodic.sync_region_records()
    assert region.region_record["beat"] == before
    monkeypatch.setattr(stale_database, "LONGEST_TRANSACTION", timedelta(minutes=1))
    periodic.sync_region_records()
    assert region.region_record["beat"] == before + 1


def test_lost_region_record_is_rewritten(idle: Cluster, region: FakeRegion) -> None:
    before, region.region_record = region.region_record, {}
    periodic.sync_region_records()
    assert region.region_record["beat"] == before["beat"]


def test_stale_copy_is_detected_after_catching_up_while_the_region_was_unreachable(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    """The copy's own sequence number is unrelated to the one that a newer database stored in the region."""
    periodic.sync_region_records()
    copy, sent = Installation.objects.get(pk=1).sequence, RegionRow.objects.get(pk="pretend").sequence
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    periodic.sync_region_records()
    newer = region.region_record
    Installation.objects.update(sequence=copy)
    RegionRow.objects.filter(pk="pretend").update(sequence=sent)
    region.faults["read_region_record"] = [RegionUnreachable("The region is unreachable.")] * 3
    services.create_cluster(actor=alice.actor, request=cluster_request(name="beside"))
    for _ in range(3):
        periodic.sync_region_records()
    assert Installation.objects.get(pk=1).sequence > newer["beat"]
    assert region.region_record is newer
    periodic.sync_region_records()
    assert stale_database.is_stale()
    assert fresh(healthy).pause_reason == PauseReason.STALE_DATABASE
    stale_database.acknowledge(actor=OPERATOR)
    for _ in range(2):
        periodic.sync_region_records()
    assert not stale_database.is_stale(), "the stale database was detected twice"


@pytest.mark.parametrize(
    ("sent", "record"),
    [(0, {"sent_to": ["pretend"]}), (1, {}), (1, {"sent_to": ["its-other-name"]})],
    ids=["region added again", "sent by an earlier release", "sent through another row for the same region"],
)
def test_untracked_region_record_is_compared_with_the_current_sequence(
    healthy: Cluster, region: FakeRegion, sent: int, record: dict[str, Any]
) -> None:
    periodic.sync_region_records()
    RegionRow.objects.update(sequence=sent)
    current = Installation.objects.get(pk=1).sequence
    for sequence, is_later in ((current, False), (current + 1, True)):
        region.region_record = {"beat": sequence} | record
        assert stale_database.detect_stale(RegionRow.objects.get(pk="pretend"), region.region_record) is is_later


def test_stale_database_keeps_only_differing_clusters_paused(
    alice: Person, bob: Person, healthy: Cluster, region: FakeRegion
) -> None:
    other = services.create_cluster(actor=bob.actor, request=cluster_request(name="other")).cluster
    reconcile_until_idle(other)
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    region.calls.clear()
    make_database_stale(region)
    for _ in range(4):
        reconcile_now(healthy)
        reconcile_now(other)
    assert region.calls == []
    assert (fresh(healthy).pause_reason, fresh(other).pause_reason) == (PauseReason.STALE_DATABASE, "")
    view = latest_operation(healthy, alice)
    assert view.error_code == "held_back"
    assert "restored from an older copy" in view.waits_for
    stale_database.unpause_cluster(actor=OPERATOR, cluster=fresh(healthy))
    reconcile_until_idle(healthy)
    assert region.verbs() == ["stop"]


def test_stale_database_deletes_nothing(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    services.delete_backup(actor=alice.actor, backup_id=Backup.objects.get(cluster=healthy).pk)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy, limit=4)
    region.calls.clear()
    make_database_stale(region)
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    for _ in range(4):
        reconcile_now(healthy)
        run_jobs("removals")
    assert region.calls == []
    assert healthy.pk in region.clusters
    assert fresh(healthy).pause_reason == PauseReason.STALE_DATABASE
    stale_database.acknowledge(actor=OPERATOR)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=fresh(healthy))
    reconcile_until_idle(healthy)
    run_jobs("removals")
    assert healthy.pk not in region.clusters
    assert region.dropped != []


def test_credentials_issued_since_the_copy_are_reported(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    kept = make_credential(alice, audience_id=healthy.pk).credential
    lost = make_credential(alice, audience_id=healthy.pk).credential
    revoked = make_credential(alice, audience_id=healthy.pk).credential
    rotated = tenancy.add_secret(actor=alice.actor, credential_id=kept.pk)
    Credential.objects.filter(pk=revoked.pk).update(revoked_at=Now())
    periodic.sync_region_records()
    Credential.objects.filter(pk=lost.pk).delete()
    Credential.objects.filter(pk=revoked.pk).update(revoked_at=None)
    CredentialSecret.objects.filter(pk=rotated.secret_row.pk).delete()
    make_database_stale(region)
    row = Installation.objects.get(pk=1)
    assert row.stale_since is not None
    reported = {(entry["client_id"], entry["state"]) for entry in row.report["credentials"]}
    assert reported == {(lost.client_id, "lost"), (revoked.client_id, "revoked again"), (kept.client_id, "lost")}
    assert AuditEvent.objects.filter(action="installation.set_back").count() == 1
    periodic.sync_region_records()
    assert AuditEvent.objects.filter(action="installation.set_back").count() == 1, (
        "the stale database was detected twice"
    )


def test_higher_fencing_token_in_the_region_pauses_the_cluster(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    region.fencing_tokens[healthy.pk] = 10**6
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_now(healthy, times=3)
    assert region.is_running(healthy.pk)
    assert fresh(healthy).pause_reason == PauseReason.STALE_DATABASE
    assert latest_operation(healthy, alice).error_code == "held_back"
    stale_database.unpause_cluster(actor=OPERATOR, cluster=fresh(healthy))
    reconcile_until_idle(healthy)
    assert not region.is_running(healthy.pk), "unpausing must move past the region's fencing token"


def test_stale_database_skips_past_lost_fencing_tokens(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    region.fencing_tokens[healthy.pk] = 10**6
    make_database_stale(region)
    reconcile_until_idle(healthy)
    assert fresh(healthy).pause_reason == "", "the observed state matches the desired state"
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    reconcile_until_idle(healthy)
    assert not region.is_running(healthy.pk)


def test_unreachable_region_is_compared_later(healthy: Cluster, region: FakeRegion) -> None:
    region.faults["read_region_record"] = [RegionUnreachable("The region is unreachable.")]
    periodic.sync_region_records()
    assert region.region_record == {}
    periodic.sync_region_records()
    assert region.region_record["beat"] > 0
