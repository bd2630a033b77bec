"""One decision recovers a lost region's clusters, and their old engines never come back."""

import json
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db.models import F
from django.db.models.functions import Now

from billing.models import UsageSpan
from common.errors import Conflict, Temporary
from provisioning import selectors, services
from provisioning.domain.spec import Lifecycle
from provisioning.errors import NoCapacity, RegionUnreachable
from provisioning.models import Cluster, Move, Region
from provisioning.reconciler import moving
from provisioning.selectors import moves
from provisioning.services import regions
from provisioning.services.moves.requests import recover_cluster
from provisioning.services.operator import lost_regions
from tenants.db_time import database_now
from tenants.models import Departure
from tests.engine_releases import OLDER_RELEASE
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_bucket import FakeBucket
from tests.provisioning.helpers import act_on_region, create_backup, create_healthy, reconcile_now, reloaded
from tests.provisioning.moves.conftest import clear_remains, run_until, serves


@pytest.fixture
def archived_at(cluster, region):
    at = database_now().replace(microsecond=0) - timedelta(seconds=40)
    region.add_point(cluster.pk, at - timedelta(days=1))
    region.add_point(cluster.pk, at)
    return at


def cut_off(region):
    region.faults["observe"] = [RegionUnreachable("Down.")] * 100
    regions.record_unreachable("pretend", "Down.")


def bring_back(region):
    region.faults.clear()
    regions.record_reachable(Region.objects.get(pk="pretend"))


def declare(region):
    cut_off(region)
    act_on_region("declare-lost", "pretend")
    for _ in range(2):
        lost_regions.recover_due()
    return Move.objects.get().operation


def is_billed(cluster):
    return UsageSpan.objects.filter(resource=cluster.pk, meter="running_time", until=None).exists()


def earlier_audiences(cluster):
    return selectors.desired_of(reloaded(cluster), lifecycle=Lifecycle.RUNNING).placement.earlier_audiences


def test_a_recovery_reopens_a_departure_whose_settlement_it_has_lost(alice, region, other, archived_at):
    departure = Departure.objects.create(pk=uuid4(), organization=alice.organization, settled_at=Now())

    run_until(declare(region))

    departure.refresh_from_db()
    assert departure.settled_at is None


def test_the_old_engine_is_fenced_before_the_new_one_starts(alice, cluster, region, other, archived_at, client):
    stored, operation = set(region.store.objects), declare(region)
    reconcile_now(cluster, 3)
    assert (region.store.objects[f"{cluster.pk}/owner"], other.clusters, is_billed(cluster)) == (b"2", {}, False)
    last_at = archived_at + timedelta(seconds=35)
    region.add_point(cluster.pk, last_at)

    assert run_until(operation).state == "succeeded"
    clear_remains()

    row = reloaded(cluster)
    assert (row.data_source.as_of, row.endpoint_grpc, row.requires_data) == (last_at, cluster.endpoint_grpc, True)
    assert (serves(other, cluster), is_billed(cluster), stored < other.store.objects.keys()) == (True, True, True)
    assert list(region.store.objects) == [f"{cluster.pk}/owner"]
    assert (row.audience.value, earlier_audiences(cluster)) == (f"{cluster.pk}/2", (f"{cluster.pk}/1",))
    services.revoke_access(actor=alice.actor, cluster_id=cluster.pk)
    assert earlier_audiences(cluster) == ()
    assert [client.get("/placement", {"cluster": it}).json()["placement"] for it in (cluster.pk, "x")] == [2, 0]


def test_a_sleeper_is_restored_to_when_it_was_last_seen_asleep(cluster, region, other, archived_at):
    seen_at = database_now().replace(microsecond=0) + timedelta(seconds=1)
    Cluster.objects.update(unchanged_since=seen_at, unchanged_until=seen_at)

    run_until(declare(region))

    source = reloaded(cluster).data_source
    manifest = json.loads(other.store.objects[f"{cluster.pk}/1/{source.number}/manifest.json"])
    assert (source.as_of, manifest["until"]) == (seen_at, 1000 * seen_at.timestamp())


def test_a_region_that_returns_stops_the_old_engine_and_keeps_its_data_for_a_week(cluster, region, archived_at):
    run_until(declare(region))
    bring_back(region)
    clear_remains()
    assert not region.is_running(cluster.pk)
    Move.objects.update(kept_until=Now())
    clear_remains()
    assert region.clusters == {}
    assert not Region.objects.get(pk="pretend").capacity.is_open
    act_on_region("declare-back", "pretend")
    assert Region.objects.get(pk="pretend").capacity.is_open


def test_the_preview_names_the_time_what_may_repeat_and_who_is_left(alice, cluster, region, other, archived_at):
    asks, old = (create_healthy(alice, cluster_request(name=name, stage="prod")) for name in ("asks", "old"))
    plain = create_healthy(alice, cluster_request(name="plain"))
    backup = create_backup(alice, plain)
    services.update_cluster(actor=alice.actor, cluster_id=asks.pk, recovers_automatically=False)
    Cluster.objects.filter(pk=old.pk).update(release=OLDER_RELEASE)
    with pytest.raises(Conflict, match="Drain it"):
        act_on_region("declare-lost", "pretend")
    cut_off(region)
    with pytest.raises(Conflict, match="lost"):
        recover_cluster(actor=alice.actor, cluster_id=plain.pk)

    notes = act_on_region("declare-lost", "pretend", is_dry_run=True)

    for part in (f"{archived_at:%H:%M:%S}", "may repeat", "“asks”. The team", "“plain”. Without", "upgrade to 1.7.0"):
        assert part in notes
    assert declare(region).cluster == cluster
    assert "may repeat" in str(services.preview(recover_cluster, actor=alice.actor, cluster_id=plain.pk).warnings)
    run_until(recover_cluster(actor=alice.actor, cluster_id=plain.pk))
    assert (serves(other, plain), reloaded(plain).data_source) == (True, backup)
    bring_back(region)
    reconcile_now(asks)
    assert (serves(region, asks), is_billed(asks)) == (True, True)


def test_an_engine_is_not_fenced_if_nothing_can_replace_it(cluster, region):
    assert run_until(declare(region)).state == "failed"
    assert (region.store.objects, reloaded(cluster).placement, JOBS["recoveries"].is_due()) == ({}, 0, False)


def test_a_later_outage_needs_its_own_declaration(cluster, region, archived_at):
    cut_off(region)
    act_on_region("declare-lost", "pretend")
    assert JOBS["recoveries"].is_due()
    bring_back(region)
    cut_off(region)
    assert not JOBS["recoveries"].is_due()


def test_the_second_site_stands_in_for_a_lost_store(alice, cluster, region, other, archived_at, settings, monkeypatch):
    settings.SECOND_SITES = {"pretend": {**settings.BACKUP_STORE, "bucket": "second"}}
    site, uncopied = FakeBucket(dict(region.store.objects)), create_backup(alice, cluster)
    region.faults["store"] = [Temporary("Down.")] * 100
    monkeypatch.setattr(moves, "StoreClient", lambda *_: site)
    operation = run_until(declare(region), "fence")
    assert Move.objects.get().step_since > database_now(), "an engine that reaches its store learns of this later"
    run_until(operation)
    Cluster.objects.update(placement=F("placement") + 1)  # as after a further move
    unfenced = region.add_point(cluster.pk, database_now())
    bring_back(region)
    clear_remains()
    assert (serves(other, cluster), reloaded(cluster).data_source.as_of) == (True, archived_at)
    assert f"{cluster.pk}/1/{uncopied.number}/manifest.json" in other.store.objects
    assert unfenced not in other.store.objects
    assert list(region.store.objects) == [f"{cluster.pk}/owner"]


def test_a_suspended_cluster_is_recovered_without_a_start(alice, cluster, region, other, archived_at):
    run_until(services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk))
    assert (run_until(declare(region)).state, other.clusters) == ("succeeded", {})
    run_until(services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk))
    assert serves(other, cluster)


@pytest.mark.parametrize("step", ["check_target", "copy_backups"])
def test_a_region_that_returns_before_the_switch_keeps_its_cluster(cluster, region, other, archived_at, step):
    operation = run_until(declare(region), step)
    bring_back(region)
    assert "responds again" in run_until(operation).error_message
    reconcile_now(cluster, 3)
    assert (serves(region, cluster), is_billed(cluster), other.clusters) == (True, True, {})
    assert region.starts == (1 if step == "check_target" else 2), "a fenced engine needs its new placement"


def test_a_cluster_that_cannot_start_is_recovered_once_more(alice, cluster, region, other, archived_at):
    other.faults["start"] = [NoCapacity("Full.")] * 100
    run_until(declare(region), "switch_region")
    reconcile_now(cluster, 4)
    bring_back(region)
    act_on_region("declare-back", "pretend")
    again = recover_cluster(actor=alice.actor, cluster_id=cluster.pk, region="pretend")
    clear_remains()
    assert (run_until(again).state, serves(region, cluster)) == ("succeeded", True)


def test_the_fence_waits_longer_if_the_previous_store_is_silent(cluster, region, archived_at, settings, monkeypatch):
    def refuse(*_):
        raise Temporary("Down.")

    settings.REGION_STORES = settings.REGION_STORES | {"pretend": {**settings.BACKUP_STORE, "bucket": "new"}}
    monkeypatch.setattr(moving, "StoreClient", refuse)
    run_until(declare(region), "fence")
    assert Move.objects.get().step_since > database_now()


def test_a_recovery_into_the_former_region_drops_the_abandoned_points(alice, cluster, region, other, archived_at):
    archived, other.faults["start"] = set(region.store.objects), [NoCapacity("Full.")] * 100
    run_until(declare(region), "switch_region")
    reconcile_now(cluster, 4)
    Move.objects.update(reads_second_site=True, needs_copy=False)
    abandoned = region.add_point(cluster.pk, database_now())
    bring_back(region)
    act_on_region("declare-back", "pretend")
    again = recover_cluster(actor=alice.actor, cluster_id=cluster.pk, region="pretend")
    clear_remains()
    assert run_until(again).state == "succeeded"
    assert region.store.objects.keys() & {abandoned, *archived} == archived
