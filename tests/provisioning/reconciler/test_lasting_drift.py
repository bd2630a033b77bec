"""Drift that a repair cannot change is reported, and holds up only a new cluster that is not isolated."""

from uuid import UUID

import pytest

from common.errors import Permanent
from provisioning import services
from provisioning.backends.kubernetes.repair_limit import MAX_REPAIRS, RepairLimit
from provisioning.errors import RepairLimitReached
from provisioning.models import Cluster
from provisioning.monitoring.operator_alerts import FAILURES_IN_A_ROW, OPERATOR_ALERTS
from provisioning.services.cluster.clusters import restart_cluster
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    latest_operation,
    reconcile_now,
    reconcile_until_idle,
)


@pytest.fixture
def cluster(alice, region):
    row = create_healthy(alice, cluster_request())
    region.clusters[row.pk].drift = "Service gateway differs at .spec"
    return row


def test_operations_go_on_once_repairs_have_changed_nothing(alice, region, cluster):
    limit = RepairLimit()
    region.repair = lambda *_, **__: limit.run(cluster.pk, lambda: None)
    failing = OPERATOR_ALERTS["failing"].select(Cluster.objects.filter(pk=cluster.pk))

    assert create_backup(alice, cluster)
    reconcile_now(cluster, MAX_REPAIRS + FAILURES_IN_A_ROW)
    assert failing.exists()

    limit = RepairLimit()
    reconcile_now(cluster)
    assert failing.exists(), "the next round of repairs must not end the alert"

    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state == "succeeded"


def test_a_region_that_refuses_the_objects_takes_backups_but_stops_no_node(alice, region, cluster):
    region.faults["repair"] = [Permanent("A policy in the region rejected the Service.")] * 10
    assert create_backup(alice, cluster)
    assert latest_operation(cluster, alice).state == "succeeded"

    restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster)
    assert latest_operation(cluster, alice).state == "failed"
    assert region.is_running(cluster.pk)


@pytest.mark.parametrize(("kind", "succeeds"), [("NetworkPolicy", False), ("Service", True)])
def test_a_creation_succeeds_only_with_its_isolation(alice, region, kind, succeeds):
    row = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    start = region.start

    def start_with_drift(*args, **kwargs):
        start(*args, **kwargs)
        region.clusters[row.pk].drift = f"{kind} engine differs at .spec"

    region.start = start_with_drift
    region.faults["repair"] = [RepairLimitReached("It keeps changing.")] * 10
    reconcile_now(row, 6)
    assert (latest_operation(row, alice).state == "succeeded") is succeeds

    region.faults["repair"] = []
    reconcile_now(row, 3)
    assert latest_operation(row, alice).state == "succeeded"


def test_refused_repairs_do_not_count_towards_the_limit():
    def refuse():
        raise Permanent("A policy in the region rejected the Service.")

    limit = RepairLimit()
    for _ in range(MAX_REPAIRS + 1):
        with pytest.raises(Permanent):
            limit.run(UUID(int=1), refuse)
