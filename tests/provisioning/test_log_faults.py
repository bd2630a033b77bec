"""A cluster whose log is unavailable or has lost records: the reconciler leaves its nodes alone, and says why."""

from __future__ import annotations

import pytest

from provisioning import services
from provisioning.backends.engine.node import NodeStatus
from provisioning.services.cluster.clusters import restart_cluster
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    latest_operation,
    reconcile_now,
    reconcile_until_idle,
)

pytestmark = [pytest.mark.faults, pytest.mark.django_db]

LOST, UNAVAILABLE = NodeStatus.LOG_LOST_RECORDS, NodeStatus.LOG_UNAVAILABLE
FAULTS = {
    "a log node has lost records": {1: LOST},
    "a node without a log has lost records": {4: LOST},
    "no majority": dict.fromkeys(range(5), UNAVAILABLE),
}
CHANGES = {
    "none": None,
    "restart": (restart_cluster, {}),
    "fewer nodes": (services.resize_cluster, {"size": "resilient"}),
    "upgrade": (services.upgrade_cluster, {"release": LATER_RELEASE, "without_backup": True}),
}


@pytest.fixture
def five_nodes(alice, region):
    return create_healthy(alice, cluster_request(size="resilient-plus", channel="next", release=CURRENT_RELEASE))


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("change", CHANGES)
def test_no_node_is_stopped_or_retired_until_the_log_is_back(alice, five_nodes, region, fault, change):
    if request := CHANGES[change]:
        request[0](actor=alice.actor, cluster_id=five_nodes.pk, **request[1])
    region.clusters[five_nodes.pk].blocked = FAULTS[fault]
    region.calls.clear()
    reconcile_now(five_nodes, 4)
    assert region.calls == []

    region.clusters[five_nodes.pk].blocked = {}
    reconcile_until_idle(five_nodes)
    assert latest_operation(five_nodes, alice).state == "succeeded"


def test_a_backup_can_be_restored_instead_of_a_salvage(alice, five_nodes, region):
    backup = create_backup(alice, five_nodes)
    region.clusters[five_nodes.pk].blocked = {1: LOST}
    reconcile_now(five_nodes)
    services.restore_backup(actor=alice.actor, cluster_id=five_nodes.pk, backup_id=backup.pk)
    reconcile_until_idle(five_nodes)
    assert latest_operation(five_nodes, alice).state == "succeeded"
