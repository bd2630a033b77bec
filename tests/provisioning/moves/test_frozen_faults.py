"""While clients wait for a move, a known error ends it within seconds, and its message names the cause."""

from datetime import timedelta

import pytest
from django.db.models import F

from common.errors import Temporary
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.stores.store import translate_store_errors
from provisioning.domain.data_loss import DataLoss
from provisioning.errors import RegionUnreachable
from provisioning.models import Cluster, Move, Operation
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services.moves.requests import move_cluster
from tests.provisioning.helpers import latest_operation, reconcile_now
from tests.provisioning.moves.conftest import run_until, serves


@pytest.fixture
def operation(alice, cluster):
    return move_cluster(actor=alice.actor, cluster_id=cluster.pk, region="other")


def refuse_connection():
    with translate_store_errors():
        raise ConnectionRefusedError


@pytest.mark.parametrize(
    ("step", "fault", "cause"),
    [
        ("catch_up", "target’s store", "backup store"),
        ("final_backup", "source’s store", "backup store"),
        ("final_backup", "source’s disk", "disk is full"),
        ("catch_up", "target’s disk", "disk is full"),
        ("catch_up", "target", "region is not responding"),
    ],
)
def test_a_known_error_lifts_the_freeze(alice, cluster, region, other, operation, step, fault, cause):
    run_until(operation, step)
    failing = other if "target" in fault else region
    region.slow = True
    region.writes_backups = False
    if "store" in fault:
        failing.store.on_request = refuse_connection
    elif "disk" in fault:
        failing.clusters[cluster.pk].blocked = {0: NodeStatus.DISK_FULL}
    else:
        failing.faults["observe"] = [RegionUnreachable("Down.")] * 3
    reconcile_now(cluster, 2)
    Move.objects.update(failing_since=F("failing_since") - timedelta(seconds=10))
    reconcile_now(cluster)

    shown = latest_operation(cluster, alice)
    assert shown.state == "failed"
    assert cause in shown.error_message
    assert "keeps trying" not in shown.error_message
    region.clusters[cluster.pk].blocked = {}
    reconcile_now(cluster)
    assert serves(region, cluster)


@pytest.mark.parametrize("step", ["copy_backups", "final_backup"])
def test_a_lost_majority_ends_the_move_without_a_claim_that_all_data_is_kept(alice, cluster, region, operation, step):
    run_until(operation, step)
    region.clusters[cluster.pk].data_loss = DataLoss(empty_nodes=(0, 1), surviving_nodes=(2,))
    reconcile_now(cluster)

    message = latest_operation(cluster, alice).error_message
    assert message.startswith("The data is missing on nodes 0 and 1")
    assert message.endswith("The cluster stays in its region.")


def test_a_single_error_does_not_end_a_move(other, operation):
    run_until(operation, "catch_up")
    other.faults["observe"] = [RegionUnreachable("Down.")]
    assert run_until(operation).state == "succeeded"


def test_a_cluster_is_not_frozen_while_a_store_is_down(cluster, region, other, operation):
    run_until(operation, "start_target")
    other.store.on_request = refuse_connection
    reconcile_now(cluster, 6)
    assert serves(region, cluster)
    alert = OPERATOR_ALERTS["failing"]
    assert "backup store" in alert.explain(alert.select(Cluster.objects.filter(pk=cluster.pk)).get())

    other.store.on_request = lambda: None
    assert run_until(operation).state == "succeeded"


def test_the_frozen_steps_share_their_five_minutes(alice, cluster, region, operation):
    run_until(operation, "final_backup")
    region.slow = True
    Move.objects.update(sealed_since=F("sealed_since") - timedelta(minutes=5))
    reconcile_now(cluster)
    assert "took too long" in latest_operation(cluster, alice).error_message


def test_two_brief_errors_do_not_end_a_move(cluster, region, operation):
    run_until(operation, "final_backup")
    region.slow = True
    region.writes_backups = False
    for _ in range(2):
        region.faults["observe"] = [Temporary("Busy.")]
        reconcile_now(cluster, 3)
        Move.objects.update(failing_since=F("failing_since") - timedelta(seconds=10))
    operation.refresh_from_db()
    assert operation.state == "running"


def test_a_target_that_stops_responding_ends_the_move(alice, cluster, region, other, operation):
    run_until(operation, "catch_up")
    other.clusters[cluster.pk].nodes[0].is_hung = True
    reconcile_now(cluster, 2)
    Move.objects.update(failing_since=F("failing_since") - timedelta(seconds=30))
    # Data that took minutes to copy may still be loading.
    Operation.objects.filter(pk=operation.pk).update(created_at=Move.objects.get().sealed_since - timedelta(minutes=2))
    reconcile_now(cluster)
    assert not serves(region, cluster)

    Operation.objects.filter(pk=operation.pk).update(created_at=Move.objects.get().sealed_since)
    reconcile_now(cluster, 2)

    assert "does not respond in the new region" in latest_operation(cluster, alice).error_message
    assert serves(region, cluster)
