"""A cluster serves in at most one region during a move, and in exactly one after it, however the move ends."""

from contextlib import suppress
from datetime import timedelta
from itertools import count

import pytest
from django.db import transaction
from django.db.models.functions import Now

from billing.models import Resource
from common.errors import Conflict, Temporary
from provisioning import services
from provisioning.errors import NoCapacity, RegionUnreachable
from provisioning.models import Cluster, Move, OperationStep, Orphan, PendingMaintenance, Region
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.reconciler import periodic
from provisioning.services import orphans, regions, stale_database
from provisioning.services.maintenance.periodic import run_maintenance
from provisioning.services.moves.requests import MOVE_STEPS, move_cluster
from provisioning.services.operator import draining
from provisioning.sql import MAX_WORKER_CRASHES
from tenants.db_time import database_now
from tests.engine_releases import OLDER_RELEASE
from tests.provisioning.helpers import (
    OPERATOR,
    act_on_region,
    create_backup,
    expect_error,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)
from tests.provisioning.moves.conftest import clear_remains, run_until, serves

pytestmark = pytest.mark.product


class Crash(BaseException):
    pass


@pytest.fixture
def move(alice, cluster):
    return lambda region="other": move_cluster(actor=alice.actor, cluster_id=cluster.pk, region=region)


def assert_stays(cluster, region, other):
    reconcile_now(cluster, 2)
    clear_remains()
    assert (reloaded(cluster).region_id, serves(region, cluster)) == ("pretend", True)
    assert (other.clusters, other.store.objects) == ({}, {})


def test_a_cluster_moves_away_and_back_with_its_address_and_backups(alice, cluster, region, other, dns, move):
    create_backup(alice, cluster)
    stored = set(region.store.objects)

    operation = run_until(move(""), "seal")
    stored.add(region.add_point(cluster.pk, database_now()))
    assert run_until(operation).state == "succeeded"
    assert {step.state for step in operation.steps.all()} == {"done"}
    other.store.objects[f"{cluster.pk}/erasures/sealed"] = b"later"
    region.store.objects[f"{cluster.pk}/erasures/sealed"] = b"earlier"
    clear_remains()

    assert (serves(other, cluster), region.clusters, region.store.objects) == (True, {}, {})
    assert stored < other.store.objects.keys()
    assert other.store.objects[f"{cluster.pk}/erasures/sealed"] == b"later"
    assert reloaded(cluster).endpoint_grpc == cluster.endpoint_grpc
    assert dns.records == {f"{cluster.pk}.pretend.example": f"{cluster.pk}.other.example"}
    assert [Region.objects.get(pk=slug).cluster_count for slug in ("pretend", "other")] == [0, 1]
    assert Resource.objects.get(pk=cluster.pk).region == "other"

    assert run_until(move("pretend")).state == "succeeded"
    assert_stays(cluster, region, other)
    assert dns.records == {}
    assert cluster.backups.get(reason="for_move", state="completed") == reloaded(cluster).data_source


def test_moving_back_waits_until_the_old_data_is_gone(cluster, region, other, move):
    run_until(move())
    back = move("pretend")
    reconcile_now(cluster, 2)
    assert "earlier move" in back.steps.first().waits_for
    clear_remains()
    assert run_until(back).state == "succeeded"
    assert_stays(cluster, region, other)


@pytest.mark.parametrize("parity", [0, 1])
def test_a_worker_may_crash_after_any_step(cluster, region, other, move, monkeypatch, parity):
    record, numbers = services.record_reconciliation, count()

    def crash_or_record(*arguments):
        assert not (serves(region, cluster) and serves(other, cluster))
        if next(numbers) % 2 == parity:
            raise Crash
        record(*arguments)

    monkeypatch.setattr(services, "record_reconciliation", crash_or_record)
    for faults in (region.faults, region.faults_after, other.faults, other.faults_after):
        faults |= {verb: [Crash()] for verb in ("start", "back_up", "set_freeze")}
    operation = move()
    for _ in range(30):
        with suppress(Crash):
            run_until(operation)
    assert (operation.state, serves(region, cluster), serves(other, cluster)) == ("succeeded", False, True)


@pytest.mark.parametrize("step", MOVE_STEPS[:-1])
def test_a_move_can_be_cancelled_until_the_switch(alice, cluster, region, other, move, step):
    services.cancel_operation(actor=alice.actor, operation_id=run_until(move(), step).pk)
    assert not OPERATOR_ALERTS["backup_failed"].select(cluster.backups.all())
    assert not OperationStep.objects.filter(started_at__isnull=False, finished_at=None)
    assert_stays(cluster, region, other)


@pytest.mark.parametrize("fault", ["no room", "exits", "backup", "silence", "crashes", "bug"])
def test_a_move_that_fails_leaves_the_cluster_serving(cluster, region, other, move, fault):
    other.faults["start"], other.crash_on_start = [NoCapacity("Full.")] * (fault == "no room"), fault == "exits"
    operation = run_until(move(), "final_backup" if fault == "backup" else "catch_up")
    region.failing.add(fault)
    if fault in ("silence", "bug"):
        other.faults["observe"] = [RegionUnreachable("Down.") if fault == "silence" else KeyError()]
        Move.objects.update(step_since=Now() - timedelta(minutes=6))
    if fault == "crashes":
        Cluster.objects.update(worker_crashes=MAX_WORKER_CRASHES, lease_expires_at=Now())
        reconcile_now(cluster)
    assert (run_until(operation).state, operation.error_code) == ("failed", "move_failed")
    assert_stays(cluster, region, other)


def test_a_revocation_does_not_wait_for_a_move(alice, cluster, region, other, move):
    run_until(move(), "catch_up")
    assert run_until(services.revoke_access(actor=alice.actor, cluster_id=cluster.pk)).state == "succeeded"
    assert_stays(cluster, region, other)


def test_a_maintenance_does_not_keep_a_cluster_frozen(alice, cluster, region, other, move):
    operation = run_until(move(), "final_backup")
    regions.start_maintenance(actor=OPERATOR, slug="pretend")
    assert run_until(operation).state == "failed"
    assert_stays(cluster, region, other)


def test_after_the_switch_a_move_goes_only_forward_and_waits_for_its_record(alice, cluster, other, dns, move):
    operation, dns.faults = run_until(move(), "switch_region"), [Temporary("Down.")] * 3
    assert "no longer" in expect_error(services.cancel_operation, actor=alice.actor, operation_id=operation.pk).message
    reconcile_now(cluster, 3)
    operation.refresh_from_db()
    assert (serves(other, cluster), operation.state) == (True, "running")
    assert (run_until(operation).state, len(dns.records)) == ("succeeded", 1)

    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    reconcile_until_idle(cluster)
    clear_remains()
    assert dns.records == {}


def test_a_suspended_cluster_moves_without_ever_serving(alice, cluster, region, other, move):
    run_until(services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk))
    move()
    for _ in range(20):
        reconcile_now(cluster)
        assert (serves(region, cluster), serves(other, cluster)) == (False, False)
    assert not other.is_running(cluster.pk)
    run_until(services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk))
    assert serves(other, cluster)


def test_a_move_is_refused_with_its_reason(alice, cluster, move, settings):
    for slug, fields, reason in (
        ("pretend", {}, "already there"),
        ("local", {}, "another kind"),
        ("mars\0", {}, "no such region. Available: other"),
        ("other", {"required_labels": ["country=de"]}, "not labelled country=de"),
        ("", {"release": OLDER_RELEASE}, "Upgrade the cluster to 1.7.0"),
    ):
        with transaction.atomic():
            Cluster.objects.update(name="orders", **fields)
            assert reason in expect_error(move, region=slug).message
            transaction.set_rollback(True)
    settings.DNS_KUBECONFIG = None
    assert "no DNS" in expect_error(move).message


def test_a_move_keeps_other_changes_and_deletions_of_backups_out(alice, cluster, move):
    operation = run_until(move(), "seal")
    assert "moving" in expect_error(services.suspend_cluster, actor=alice.actor, cluster_id=cluster.pk).message
    assert expect_error(services.delete_backup, actor=alice.actor, backup_id=cluster.backups.get().pk)
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, name="renamed")
    assert run_until(operation).state == "succeeded"


def test_an_older_database_deletes_nothing_and_adopts_the_moved_cluster(
    cluster, region, other, move, fake_local_region
):
    operation = run_until(move(), "seal")
    with transaction.atomic():
        run_until(operation)
        clear_remains()
        transaction.set_rollback(True)
    stale_database.mark_stale()
    stale_database.acknowledge(actor=OPERATOR)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=cluster)
    clear_remains()
    Move.objects.update(due_at=Now() - timedelta(hours=1))
    periodic.take_inventories()

    orphans.adopt(actor=OPERATOR, orphan_id=Orphan.objects.get(region="other").pk)
    reconcile_now(cluster)

    row = reloaded(cluster)
    assert (row.region_id, row.pause_reason, serves(other, cluster), other.starts) == ("other", "", True, 1)


def test_draining_moves_each_cluster_in_its_window_or_at_once(cluster, other):
    assert "“orders”: It can go to “other”." in act_on_region("drain", "pretend", pace="windows", is_dry_run=True)
    act_on_region("drain", "pretend", pace="windows")
    draining.plan_moves()
    run_maintenance()
    assert PendingMaintenance.objects.get(state="waiting").due_at > database_now() + timedelta(days=6)
    with pytest.raises(Conflict):
        act_on_region("drain", "pretend", pace="windows")
    assert "(1) are cancelled" in act_on_region("stop-draining", "pretend", is_dry_run=True)

    act_on_region("drain", "pretend", pace="now")
    draining.plan_moves()
    run_maintenance()

    assert run_until(Move.objects.get().operation).state == "succeeded"
    assert (serves(other, cluster), Region.objects.get(pk="pretend").cluster_count) == (True, 0)
