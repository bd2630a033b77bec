"""A region's new settings reach its replicated clusters without an outage."""

import pytest

from common.errors import Permanent
from provisioning import services
from provisioning.models import Operation
from provisioning.services.cluster import automatic_restarts
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import create_healthy, reconcile_now, reloaded


@pytest.fixture
def create_outdated(alice, region):
    def create(*sizes):
        put_on_plan(alice, "team")
        rows = [create_healthy(alice, cluster_request(name=f"c{n}", size=size)) for n, size in enumerate(sizes)]
        region.settings_digest = "new"
        for row in rows:
            reconcile_now(row)
        return rows

    return create


def test_a_replicated_cluster_is_rolled_and_a_single_node_is_left_running(create_outdated):
    single, replicated = create_outdated("small", "resilient")

    automatic_restarts.restart_outdated()
    for _ in range(8):
        reconcile_now(replicated)
        assert reloaded(replicated).unavailable_since is None

    restart = Operation.objects.get(kind="restart")
    assert (restart.cluster, restart.state) == (replicated, "succeeded")
    assert "RegionSettingsChanged" not in str(reloaded(replicated).conditions)
    assert "RegionSettingsChanged" in str(reloaded(single).conditions)


def test_restarts_that_do_not_end_hold_back_the_rest(create_outdated, monkeypatch):
    monkeypatch.setattr(automatic_restarts, "PARALLEL_RESTARTS", 1)
    create_outdated("resilient", "resilient")
    for _ in range(2):
        automatic_restarts.restart_outdated()
    assert Operation.objects.filter(kind="restart").count() == 1


def test_a_restart_that_has_stalled_its_cluster_holds_back_the_rest(alice, create_outdated, region, monkeypatch):
    monkeypatch.setattr(automatic_restarts, "PARALLEL_RESTARTS", 1)
    first, second = create_outdated("resilient", "resilient")
    region.faults["start"] = [Permanent("A policy in the region rejected the pod.")] * 10
    automatic_restarts.restart_outdated()
    reconcile_now(first, 3)
    assert first.operations.get(kind="restart").state == "failed"

    automatic_restarts.restart_outdated()
    assert not second.operations.filter(kind="restart").exists()

    services.request_deletion(actor=alice.actor, cluster_id=first.pk, purge=True)
    automatic_restarts.restart_outdated()
    assert second.operations.filter(kind="restart").exists()
