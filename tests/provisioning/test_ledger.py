"""Force deletion, orphans, unrequested deletions, missing clusters and stale database detection."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from common.errors import Conflict, ControlPlaneError
from provisioning import selectors, services, sweeper
from provisioning.backends.base import Find
from provisioning.errors import RegionUnreachable
from provisioning.models import Backup, Cluster, Installation, Leftover, Operation
from provisioning.models import Region as RegionRow
from provisioning.services import installation, leftovers
from provisioning.states import BackupState, Hold, LeftoverState, OperationState, Phase
from tenants import services as tenancy
from tenants.models import Audience, AuditEvent, Credential, CredentialSecret
from tests.factories import Person, make_credential, make_person
from tests.provisioning.conftest import ask, make_clusters
from tests.provisioning.helpers import OPERATOR, latest, make_due, turn, turn_until_rest
from tests.provisioning.pretend import PretendRegion

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("nothing_else")]


@pytest.fixture
def healthy(alice: Person, region: PretendRegion) -> Cluster:
    cluster = services.create_cluster(actor=alice.actor, request=ask()).cluster
    turn_until_rest(cluster)
    return fresh(cluster)


@pytest.fixture
def place(region: PretendRegion) -> RegionRow:
    return RegionRow.objects.get(pk="pretend")


def fresh(cluster: Cluster) -> Cluster:
    return Cluster.objects.get(pk=cluster.pk)


# --- force ------------------------------------------------------------------------------------------------------------


def test_forced_deletion_in_an_unreachable_region_is_cleaned_up_later(
    alice: Person, healthy: Cluster, region: PretendRegion
) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    assert not selectors.operation(alice.actor, operation.pk).can_force
    region.faults["observe"] = [RegionUnreachable("The region is unreachable.")]
    turn(healthy)
    assert selectors.operation(alice.actor, operation.pk).can_force
    services.force_operation(actor=alice.actor, operation_id=operation.pk)
    assert fresh(healthy).deleted_at is not None
    assert Audience.objects.get(pk=healthy.pk).closed_at is not None
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == (OperationState.SUCCEEDED, "forced")
    assert healthy.pk in region.clusters, "forcing must not touch the region"
    region.faults["delete"] = [RegionUnreachable("The region is unreachable.")]
    sweeper.tidy_stores()
    entry = Leftover.objects.get(cluster_id=healthy.pk)
    assert (entry.state, entry.attempts, entry.error_message) == ("removing", 1, "The region is unreachable.")
    Leftover.objects.update(due_at=Now())
    sweeper.tidy_stores()
    entry.refresh_from_db()
    assert (entry.state, entry.due_at) == ("gone", None)
    assert healthy.pk not in region.clusters
    assert services.create_cluster(actor=alice.actor, request=ask()).cluster.name == healthy.name


def test_force_fences_off_a_running_reconciliation(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    region.faults["observe"] = [RegionUnreachable("The region is unreachable.")]
    turn(healthy)
    make_due(healthy)
    assert Cluster.objects.claim(healthy.pk, ttl=timedelta(seconds=20))
    subject = selectors.turn_subject(healthy.pk)
    services.force_operation(actor=alice.actor, operation_id=operation.pk)
    with pytest.raises(ControlPlaneError, match="took over"):
        services.record_turn(subject, services.TurnOutcome(None, None, due_in_seconds=1))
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


def test_a_backup_is_removed_from_its_store(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    backup = Backup.objects.get(cluster=healthy)
    services.delete_backup(actor=alice.actor, backup_id=backup.pk)
    region.faults["drop_backup"] = [RegionUnreachable("The store is unreachable.")]
    sweeper.tidy_stores()
    Leftover.objects.update(due_at=Now())
    sweeper.tidy_stores()
    backup.refresh_from_db()
    assert backup.state == BackupState.REMOVED
    assert [(ref.cluster_id, ref.number) for ref in region.dropped] == [(healthy.pk, backup.number)]


# --- orphans ----------------------------------------------------------------------------------------------------------


def test_orphan_is_recorded_but_not_touched(
    alice: Person, healthy: Cluster, region: PretendRegion, place: RegionRow
) -> None:
    orphan = Find(uuid4(), card={"organization": str(alice.organization.pk)}, parts=("an engine, pid 7",), epoch=3)
    region.strays.append(orphan)
    sweeper.take_inventories()
    sweeper.take_inventories()
    entry = Leftover.objects.get(region=place)
    assert (entry.cluster_id, entry.state, entry.found) == (orphan.cluster_id, "found", ["an engine, pid 7"])
    assert entry.organization_id == alice.organization.pk
    assert "delete" not in region.verbs()
    region.strays.clear()
    sweeper.take_inventories()
    entry.refresh_from_db()
    assert (entry.state, entry.ended_at is not None) == (LeftoverState.GONE, True)


def test_orphan_is_removed_on_operator_request(region: PretendRegion, place: RegionRow) -> None:
    orphan = Find(uuid4(), parts=("a folder",), since=datetime(2026, 1, 1, tzinfo=UTC))
    leftovers.note_finds(place, [orphan])
    entry = Leftover.objects.get(cluster_id=orphan.cluster_id)
    leftovers.remove(actor=OPERATOR, leftover_id=entry.pk)
    with pytest.raises(Conflict):
        leftovers.remove(actor=OPERATOR, leftover_id=entry.pk)
    sweeper.tidy_stores()
    entry.refresh_from_db()
    assert entry.state == LeftoverState.GONE
    assert region.epochs[orphan.cluster_id] == sweeper.LAST_EPOCH
    assert AuditEvent.objects.filter(action="operator.leftover.removal_requested").count() == 1


def lose_row(cluster: Cluster) -> None:
    """Delete the cluster's rows, as if the database had been restored from an older copy."""
    audience = cluster.audience
    Operation.objects.filter(cluster=cluster).delete()
    cluster.delete()
    audience.delete()


def test_a_cluster_whose_row_was_lost_is_adopted_and_not_touched(
    alice: Person, healthy: Cluster, region: PretendRegion, place: RegionRow
) -> None:
    services.revoke_access(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    audience = Audience.objects.get(pk=healthy.pk).value
    manifest = dict(region.clusters[healthy.pk].card)
    region.clusters[healthy.pk].card = {**manifest, "audience": audience, "spec_generation": "7"}
    lose_row(fresh(healthy))
    sweeper.take_inventories()
    entry = Leftover.objects.get(cluster_id=healthy.pk)
    preview, error = leftovers.adoption_of(entry)
    assert (preview is not None and preview.name, error) == (healthy.name, "")
    starts = region.starts
    adopted = leftovers.adopt(actor=OPERATOR, leftover_id=entry.pk)
    turn(adopted, times=2)
    view = selectors.cluster(alice.actor, healthy.pk)
    assert view.phase is Phase.HEALTHY
    assert view.row.audience.value == audience
    assert view.row.spec_generation == 8
    assert region.starts == starts
    entry.refresh_from_db()
    assert entry.state == LeftoverState.ADOPTED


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
    alice: Person, place: RegionRow, change: dict[str, Any], message: str
) -> None:
    manifest = {"organization": str(alice.organization.pk), "name": "lost", "stage": "dev", "plan_type": "small"}
    manifest |= {"channel": "stable", "release": "1.0.0", "partitions": "1", "data_epoch": "0", **change}
    found = Find(uuid4(), card={key: value for key, value in manifest.items() if value is not None})
    leftovers.note_finds(place, [found])
    entry = Leftover.objects.get(cluster_id=found.cluster_id)
    with pytest.raises(Conflict, match=message):
        leftovers.adopt(actor=OPERATOR, leftover_id=entry.pk)
    assert not Cluster.objects.filter(pk=found.cluster_id).exists()


def test_deleted_cluster_is_never_adopted(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    kept = region.clusters[healthy.pk]
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    turn_until_rest(healthy)
    region.clusters[healthy.pk] = kept
    sweeper.take_inventories()
    entry = Leftover.objects.get(cluster_id=healthy.pk)
    with pytest.raises(Conflict, match="with this id was deleted"):
        leftovers.adopt(actor=OPERATOR, leftover_id=entry.pk)


# --- unrequested deletions --------------------------------------------------------------------------------------------


def mark_deleted(region: PretendRegion, count: int) -> list[Cluster]:
    """Create clusters and mark them for deletion without a request, as a bug might."""
    clusters = [services.create_cluster(actor=person.actor, request=ask()).cluster for person in make_people(count)]
    for cluster in clusters:
        turn_until_rest(cluster)
    Cluster.objects.filter(pk__in=[row.pk for row in clusters]).update(lifecycle="deleted", delete_after=Now())
    return clusters


def make_people(count: int) -> list[Person]:
    return [make_person() for _ in range(count)]


def test_too_many_unrequested_deletions_are_all_paused(plans: None, region: PretendRegion) -> None:
    lost = mark_deleted(region, 4)
    region.calls.clear()
    for cluster in lost:
        turn(cluster)
    assert "delete" not in region.verbs()
    assert len(region.clusters) == 4
    assert fresh(lost[0]).deleted_at is None


@pytest.mark.parametrize(("live", "mistaken", "are_removed"), [(399, 4, False), (400, 4, True)])
def test_large_region_allows_one_percent_unrequested_deletions(
    alice: Person, plans: None, region: PretendRegion, *, live: int, mistaken: int, are_removed: bool
) -> None:
    lost = mark_deleted(region, mistaken)
    make_clusters(alice.organization, live - Cluster.objects.live().filter(region="pretend").count())
    region.calls.clear()
    for cluster in lost:
        turn(cluster)
    assert region.verbs().count("delete") == (mistaken if are_removed else 0)


def test_requested_deletions_are_not_limited(plans: None, region: PretendRegion) -> None:
    people = make_people(6)
    clusters = [services.create_cluster(actor=person.actor, request=ask()).cluster for person in people]
    for cluster, person in zip(clusters, people, strict=True):
        turn_until_rest(cluster)
        services.request_deletion(actor=person.actor, cluster_id=cluster.pk, purge=True)
    for cluster in clusters:
        turn_until_rest(cluster)
    assert region.clusters == {}


def test_paused_deletion_can_be_reverted_by_an_operator(alice: Person, plans: None, region: PretendRegion) -> None:
    lost = mark_deleted(region, 4)
    turn(lost[0])
    row = fresh(lost[0])
    assert row.failures == 1
    assert row.due_at is not None
    row.lifecycle, row.delete_after = "running", None
    row.save()
    turn(lost[0], times=2)
    assert region.is_running(lost[0].pk)


# --- missing clusters -------------------------------------------------------------------------------------------------


@pytest.fixture
def suspended(alice: Person, healthy: Cluster, region: PretendRegion) -> Cluster:
    """An old, suspended cluster. No reconciliation checks whether it still exists."""
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    Cluster.objects.filter(pk=healthy.pk).update(created_at=Now() - timedelta(days=1))
    return fresh(healthy)


def test_missing_cluster_is_recorded_once_and_resolved_when_it_returns(
    suspended: Cluster, region: PretendRegion
) -> None:
    sweeper.take_inventories()
    assert not Leftover.objects.exists()
    resources = region.clusters.pop(suspended.pk)
    for _ in range(2):
        sweeper.take_inventories()
    entry = Leftover.objects.get()
    assert (entry.kind, entry.state, entry.cluster_id) == ("loss", LeftoverState.MISSING, suspended.pk)
    assert (entry.organization_id, entry.ended_at, entry.due_at) == (suspended.organization_id, None, None)
    for action in (leftovers.adopt, leftovers.remove):
        with pytest.raises(Conflict, match="nothing to adopt or delete"):
            action(actor=OPERATOR, leftover_id=entry.pk)
    region.clusters[suspended.pk] = resources
    sweeper.take_inventories()
    entry.refresh_from_db()
    assert (entry.state, entry.ended_at is not None) == (LeftoverState.SETTLED, True)
    assert region.verbs().count("start") == 1


def test_new_deleted_or_unreachable_clusters_are_not_missing(
    alice: Person, suspended: Cluster, region: PretendRegion
) -> None:
    pending = services.create_cluster(actor=alice.actor, request=ask(name="asked-for")).cluster
    Cluster.objects.filter(pk=pending.pk).update(created_at=Now() - timedelta(days=1))
    resources = region.clusters.pop(suspended.pk)
    region.faults["inventory"] = [RegionUnreachable("The region is unreachable.")]
    sweeper.take_inventories()
    assert not Leftover.objects.exists(), "an unreachable region was treated as empty"
    Cluster.objects.filter(pk=suspended.pk).update(created_at=Now())
    sweeper.take_inventories()
    assert not Leftover.objects.exists(), "the cluster may have been created after the inventory"
    Cluster.objects.filter(pk=suspended.pk).update(created_at=Now() - timedelta(days=1), lifecycle="deleted")
    sweeper.take_inventories()
    assert not Leftover.objects.exists()
    region.clusters[suspended.pk] = resources


def test_cluster_with_only_backups_left_is_missing(suspended: Cluster, region: PretendRegion) -> None:
    del region.clusters[suspended.pk]
    region.strays.append(Find(suspended.pk, card={}, parts=(leftovers.IN_STORE,)))
    sweeper.take_inventories()
    assert Leftover.objects.get().state == LeftoverState.MISSING


# --- stale database ---------------------------------------------------------------------------------------------------


def set_back(region: PretendRegion) -> None:
    """Give the region a higher sequence number than this database has sent to it."""
    if not region.register:
        sweeper.keep_registers()
    later = int(region.register["beat"]) + 100
    region.register = {**region.register, "beat": later}
    sweeper.keep_registers()


def test_current_database_pauses_nothing(healthy: Cluster, region: PretendRegion) -> None:
    for _ in range(3):
        sweeper.keep_registers()
    assert not installation.is_set_back()
    assert fresh(healthy).hold == ""


@pytest.fixture
def rested(healthy: Cluster, region: PretendRegion, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """A healthy cluster with no changes since the last sync, and no allowance for long transactions."""
    monkeypatch.setattr(installation, "LONGEST_CHANGE", timedelta(0))
    sweeper.keep_registers()
    region.calls.clear()
    return healthy


def test_region_record_is_not_rewritten_while_idle(rested: Cluster, region: PretendRegion) -> None:
    before = region.register
    turn(rested)
    sweeper.keep_registers()
    assert region.verbs() == []
    assert region.register is before


def test_repairs_and_requests_advance_the_sequence(alice: Person, rested: Cluster, region: PretendRegion) -> None:
    sequences = [region.register["beat"]]
    region.clusters[rested.pk].brokers[0].running = False
    turn(rested)
    assert region.verbs() == ["start"], "expected a repair, which has no audit event"
    for _ in range(2):
        sweeper.keep_registers()
        sequences.append(region.register["beat"])
    services.suspend_cluster(actor=alice.actor, cluster_id=rested.pk)
    for _ in range(2):
        sweeper.keep_registers()
        sequences.append(region.register["beat"])
    assert [sequence - sequences[0] for sequence in sequences] == [0, 1, 1, 2, 2]


def test_late_commit_of_a_long_transaction_advances_the_sequence(
    alice: Person, rested: Cluster, region: PretendRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=rested.pk)
    Installation.objects.update(beat_at=Now())
    before = region.register["beat"]
    sweeper.keep_registers()
    assert region.register["beat"] == before
    monkeypatch.setattr(installation, "LONGEST_CHANGE", timedelta(minutes=1))
    sweeper.keep_registers()
    assert region.register["beat"] == before + 1


def test_lost_region_record_is_rewritten(rested: Cluster, region: PretendRegion) -> None:
    before, region.register = region.register, {}
    sweeper.keep_registers()
    assert region.register["beat"] == before["beat"]


def test_stale_copy_is_detected_after_catching_up_while_the_region_was_unreachable(
    alice: Person, healthy: Cluster, region: PretendRegion
) -> None:
    """The copy's own sequence number is unrelated to the one that a newer database stored in the region."""
    sweeper.keep_registers()
    copy, sent = Installation.objects.get(pk=1).beat, RegionRow.objects.get(pk="pretend").beat
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    sweeper.keep_registers()
    newer = region.register
    Installation.objects.update(beat=copy)
    RegionRow.objects.filter(pk="pretend").update(beat=sent)
    region.faults["read_register"] = [RegionUnreachable("The region is unreachable.")] * 3
    services.create_cluster(actor=alice.actor, request=ask(name="beside"))
    for _ in range(3):
        sweeper.keep_registers()
    assert Installation.objects.get(pk=1).beat > newer["beat"]
    assert region.register is newer
    sweeper.keep_registers()
    assert installation.is_set_back()
    assert fresh(healthy).hold == Hold.SET_BACK
    installation.acknowledge(actor=OPERATOR)
    for _ in range(2):
        sweeper.keep_registers()
    assert not installation.is_set_back(), "the stale database was detected twice"


@pytest.mark.parametrize(
    ("sent", "record"),
    [(0, {"sent_to": ["pretend"]}), (1, {}), (1, {"sent_to": ["its-other-name"]})],
    ids=["region added again", "sent by an earlier release", "sent through another row for the same region"],
)
def test_untracked_region_record_is_compared_with_the_current_sequence(
    healthy: Cluster, region: PretendRegion, sent: int, record: dict[str, Any]
) -> None:
    sweeper.keep_registers()
    RegionRow.objects.update(beat=sent)
    current = Installation.objects.get(pk=1).beat
    for sequence, is_later in ((current, False), (current + 1, True)):
        region.register = {"beat": sequence} | record
        assert installation.compare(RegionRow.objects.get(pk="pretend"), region.register) is is_later


def test_stale_database_keeps_only_differing_clusters_paused(
    alice: Person, bob: Person, healthy: Cluster, region: PretendRegion
) -> None:
    other = services.create_cluster(actor=bob.actor, request=ask(name="other")).cluster
    turn_until_rest(other)
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    region.calls.clear()
    set_back(region)
    for _ in range(4):
        turn(healthy)
        turn(other)
    assert region.calls == []
    assert (fresh(healthy).hold, fresh(other).hold) == (Hold.SET_BACK, "")
    view = latest(healthy, alice)
    assert view.error_code == "held_back"
    assert "restored from an older copy" in view.waits_for
    installation.release_hold(actor=OPERATOR, cluster=fresh(healthy))
    turn_until_rest(healthy)
    assert region.verbs() == ["stop"]


def test_stale_database_deletes_nothing(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    services.delete_backup(actor=alice.actor, backup_id=Backup.objects.get(cluster=healthy).pk)
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy, most=4)
    region.calls.clear()
    set_back(region)
    Cluster.objects.filter(pk=healthy.pk).update(delete_after=Now())
    for _ in range(4):
        turn(healthy)
        sweeper.tidy_stores()
    assert region.calls == []
    assert healthy.pk in region.clusters
    assert fresh(healthy).hold == Hold.SET_BACK
    installation.acknowledge(actor=OPERATOR)
    installation.release_hold(actor=OPERATOR, cluster=fresh(healthy))
    turn_until_rest(healthy)
    sweeper.tidy_stores()
    assert healthy.pk not in region.clusters
    assert region.dropped != []


def test_credentials_issued_since_the_copy_are_reported(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    kept = make_credential(alice, audience_id=healthy.pk).credential
    lost = make_credential(alice, audience_id=healthy.pk).credential
    revoked = make_credential(alice, audience_id=healthy.pk).credential
    rotated = tenancy.add_secret(actor=alice.actor, credential_id=kept.pk)
    Credential.objects.filter(pk=revoked.pk).update(revoked_at=Now())
    sweeper.keep_registers()
    Credential.objects.filter(pk=lost.pk).delete()
    Credential.objects.filter(pk=revoked.pk).update(revoked_at=None)
    CredentialSecret.objects.filter(pk=rotated.secret_row.pk).delete()
    set_back(region)
    row = Installation.objects.get(pk=1)
    assert row.set_back_at is not None
    reported = {(entry["client_id"], entry["state"]) for entry in row.report["credentials"]}
    assert reported == {(lost.client_id, "lost"), (revoked.client_id, "live again"), (kept.client_id, "lost")}
    assert AuditEvent.objects.filter(action="installation.set_back").count() == 1
    sweeper.keep_registers()
    assert AuditEvent.objects.filter(action="installation.set_back").count() == 1, (
        "the stale database was detected twice"
    )


def test_higher_fencing_token_in_the_region_pauses_the_cluster(
    alice: Person, healthy: Cluster, region: PretendRegion
) -> None:
    region.epochs[healthy.pk] = 10**6
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn(healthy, times=3)
    assert region.is_running(healthy.pk)
    assert fresh(healthy).hold == Hold.SET_BACK
    assert latest(healthy, alice).error_code == "held_back"
    installation.release_hold(actor=OPERATOR, cluster=fresh(healthy))
    turn_until_rest(healthy)
    assert not region.is_running(healthy.pk), "unpausing must move past the region's fencing token"


def test_stale_database_skips_past_lost_fencing_tokens(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    region.epochs[healthy.pk] = 10**6
    set_back(region)
    turn_until_rest(healthy)
    assert fresh(healthy).hold == "", "the observed state matches the desired state"
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    turn_until_rest(healthy)
    assert not region.is_running(healthy.pk)


def test_unreachable_region_is_compared_later(healthy: Cluster, region: PretendRegion) -> None:
    region.faults["read_register"] = [RegionUnreachable("The region is unreachable.")]
    sweeper.keep_registers()
    assert region.register == {}
    sweeper.keep_registers()
    assert region.register["beat"] > 0
