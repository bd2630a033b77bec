"""A region's new settings reach its replicated clusters without an outage."""

from datetime import timedelta

import pytest
from django.db.models.functions import Now

from common.errors import Permanent
from provisioning import services
from provisioning.models import Cluster, Operation
from provisioning.services.cluster import automatic_restarts, region_settings
from tests.periodic_jobs import run_jobs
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


def count_restarts():
    return Operation.objects.filter(kind="restart").count()


def test_one_cluster_tries_new_settings_before_the_others_get_them(create_outdated):
    run_jobs("region_settings")
    first, *_ = create_outdated("resilient", "resilient", "resilient")
    for _ in range(2):
        run_jobs("automatic_restarts")
    assert count_restarts() == 1

    reconcile_now(first, 8)
    run_jobs("automatic_restarts")

    assert count_restarts() == 3


def test_a_failed_first_restart_holds_the_settings_back_until_they_are_corrected(create_outdated, region):
    run_jobs("region_settings")
    first, second = create_outdated("resilient", "resilient")
    region.faults["start"] = [Permanent("A policy in the region rejected the pod.")] * 3
    run_jobs("automatic_restarts")
    reconcile_now(first, 3)
    run_jobs("automatic_restarts")
    assert list(Operation.objects.filter(kind="restart").values_list("state", flat=True)) == ["failed"]

    region.faults.clear()
    region.settings_digest = "corrected"
    Operation.objects.update(created_at=Now() - automatic_restarts.RESTART_INTERVAL)
    for _ in range(3):
        reconcile_now(first, 8)
        reconcile_now(second, 8)
        run_jobs("automatic_restarts")

    for row in (first, second):
        assert row.operations.filter(kind="restart").latest("created_at").state == "succeeded"
    assert not region_settings.select_outdated(Cluster.objects.all())


def test_clusters_count_as_outdated_and_become_due_as_soon_as_the_settings_change(alice, region, monkeypatch):
    monkeypatch.setattr(region_settings, "RESTART_TIME", timedelta())
    row = create_healthy(alice, cluster_request())
    Cluster.objects.update(due_at=Now() + timedelta(hours=6))
    run_jobs("region_settings")
    assert not region_settings.select_outdated(Cluster.objects.all())

    region.settings_digest = "new"
    run_jobs("region_settings", "region_settings")

    assert list(region_settings.select_outdated(Cluster.objects.all())) == [row]
    assert Cluster.objects.filter(due_at__lt=Now() + timedelta(seconds=1)).exists()


def test_a_failed_first_restart_is_repeated_although_an_older_cluster_waits(create_outdated, region, monkeypatch):
    run_jobs("region_settings")
    older, first = create_outdated("resilient", "resilient")
    run_jobs("region_settings")
    monkeypatch.setattr(automatic_restarts, "_BLOCKS_RESTART", automatic_restarts.IS_OPEN)
    region.faults["start"] = [Permanent("The quota is too small.")] * 3
    automatic_restarts.request_restart(first, automatic_restarts.NEW_SETTINGS)
    reconcile_now(first, 3)
    region.faults.clear()
    reconcile_now(first, 8)

    run_jobs("automatic_restarts")

    assert first.operations.filter(kind="restart").count() == 2
    assert not older.operations.filter(kind="restart").exists()


def test_settings_are_on_trial_until_the_first_restart_has_succeeded(create_outdated, region, monkeypatch):
    monkeypatch.setattr(region_settings, "RESTART_TIME", timedelta())
    run_jobs("region_settings")
    assert not region_settings.are_on_trial("pretend", "")
    (first,) = create_outdated("resilient")
    assert region_settings.are_on_trial("pretend", "new"), "a worker may see them before the clock process does"
    run_jobs("automatic_restarts", "region_settings", "region_settings")
    assert region_settings.are_on_trial("pretend", "new")

    reconcile_now(first, 8)
    run_jobs("region_settings")

    assert not region_settings.are_on_trial("pretend", "new")
