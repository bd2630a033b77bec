"""A region's new settings reach its replicated clusters without an outage."""

from datetime import timedelta
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db.models import F
from django.db.models.functions import Now

from common.errors import Permanent, Temporary
from provisioning import selectors, services
from provisioning.domain.self_tests import Check, Outcome
from provisioning.models import Cluster, Operation, Region, SelfTest
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services.cluster import automatic_restarts, region_settings
from provisioning.services.self_tests import runs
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
    run_jobs("region_settings", "automatic_restarts")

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


def get_region():
    return Region.objects.get(pk="pretend")


def stall_first_restart(first, region):
    """Have the first restart fail for a reason that concerns only its cluster."""
    region.faults["start"] = [Permanent("A quota in this cluster's namespace refuses the pod.")] * 3
    run_jobs("region_settings", "automatic_restarts")
    reconcile_now(first, 3)
    assert first.operations.get(kind="restart").state == "failed"
    region.faults.clear()


def run_self_test():
    """Run the queued test as far as its cluster's start. The region has no engine for the other checks."""

    def stop_after_start(result):
        if result.check == Check.START and result.outcome == Outcome.PASSED:
            raise runs.Interrupted

    assert runs.query_queued().exists()
    return runs.run_now(get_region(), runs.RunOptions(on_result=stop_after_start))


def test_settings_are_on_trial_until_a_cluster_has_served_with_them(create_outdated):
    (first,) = create_outdated("resilient")
    run_jobs("region_settings", "automatic_restarts")
    reconcile_now(first)
    assert get_region().tried_settings != "new"

    reconcile_now(first, 8)

    assert (get_region().tried_settings, get_region().settings_tried_by_replicas) == ("new", "new")


def test_a_restart_by_a_worker_with_the_earlier_settings_is_no_trial(create_outdated, region):
    first, *_ = create_outdated("resilient", "resilient", "resilient")
    run_jobs("region_settings", "automatic_restarts")
    region.settings_digest = ""
    reconcile_now(first, 8)
    assert first.operations.get(kind="restart").state == "succeeded"
    region.settings_digest = "new"

    run_jobs("automatic_restarts")

    assert count_restarts() == 2


def test_a_worker_with_the_earlier_settings_does_not_take_back_a_trial(create_outdated, region):
    first, second = create_outdated("resilient", "small")
    run_jobs("region_settings", "automatic_restarts")
    reconcile_now(first, 8)
    region.settings_digest = ""

    reconcile_now(second)

    assert get_region().tried_settings == "new"


def test_a_single_node_passes_the_trial_only_for_single_nodes(alice, create_outdated):
    create_outdated("resilient", "resilient")
    run_jobs("region_settings")

    create_healthy(alice, cluster_request(name="later"))
    run_jobs("automatic_restarts")

    assert get_region().tried_settings == "new"
    assert count_restarts() == 1


def test_self_tests_overrule_a_first_restart_that_has_failed_for_its_clusters_sake(create_outdated, region):
    first, *_ = create_outdated("resilient", "resilient", "resilient")
    stall_first_restart(first, region)

    for _ in ("with one node", "with three"):
        run_jobs("automatic_restarts", "region_settings")
        assert count_restarts() == 1
        run_self_test()
        SelfTest.objects.update(created_at=Now() - region_settings.SELF_TEST_INTERVAL)
    run_jobs("automatic_restarts", "region_settings")

    assert count_restarts() == 3
    assert not runs.query_queued().exists()


def test_a_self_test_tries_the_settings_for_sleepers_and_is_repeated_if_it_fails(alice, region, monkeypatch):
    monkeypatch.setattr(region_settings, "RESTART_TIME", timedelta())
    create_healthy(alice, cluster_request())
    Cluster.objects.update(is_asleep=True, due_at=Now() + timedelta(hours=6))
    region.settings_digest = "new"
    region.faults["start"] = [Permanent("A policy in the region rejected the pod.")]
    run_jobs("region_settings")
    assert run_self_test().results[Check.START]["outcome"] == Outcome.FAILED
    run_jobs("region_settings")
    assert not runs.query_queued().exists()
    assert not Cluster.objects.filter(due_at__lt=Now() + timedelta(hours=1)).exists()

    monkeypatch.setattr(region_settings, "SELF_TEST_INTERVAL", timedelta())
    run_jobs("region_settings")
    run_self_test()
    run_jobs("region_settings")

    assert get_region().tried_settings == "new"
    assert Cluster.objects.filter(due_at__lt=Now() + timedelta(seconds=1)).exists()
    assert not runs.query_queued().exists()


def test_no_self_test_runs_while_no_cluster_waits_for_it(create_outdated):
    create_outdated("small", "resilient")

    run_jobs("region_settings", "automatic_restarts", "region_settings")

    assert not SelfTest.objects.exists()


def explain_held_back():
    alert = OPERATOR_ALERTS["settings_held"]
    return [alert.explain(row) for row in alert.select(Cluster.objects.all())]


def let_trial_time_pass():
    Region.objects.update(settings_changed_at=F("settings_changed_at") - region_settings.TRIAL_TIME)
    Cluster.objects.update(observed_at=F("observed_at") - region_settings.TRIAL_TIME)


def test_the_operator_learns_why_a_trial_does_not_reach_the_sleepers(alice, region):
    create_healthy(alice, cluster_request())
    Cluster.objects.update(is_asleep=True)
    region.settings_digest = "new"
    region.faults["start"] = [Permanent("A policy in the region rejected the pod.")]
    run_jobs("region_settings")
    run_self_test()
    assert explain_held_back() == []

    let_trial_time_pass()

    (reason,) = explain_held_back()
    assert "self-test has failed: A policy in the region rejected the pod." in reason
    Region.objects.update(maintenance_since=Now())
    assert "cannot be tested while it is in maintenance" in explain_held_back()[0]


def test_the_operator_learns_of_a_check_of_the_zones_that_never_ends(create_outdated, region, monkeypatch):
    create_outdated("small")
    undecided = Mock(side_effect=Temporary("The scheduler has not tried every zone yet."))
    monkeypatch.setattr(region, "find_lacking_zones", undecided, raising=False)
    run_jobs("region_settings")
    Region.objects.update(tried_settings="new")

    let_trial_time_pass()

    assert explain_held_back() == ["The new settings have not been checked in the zones of the region’s volumes yet."]


def find_tried_settings(row):
    return selectors.load_reconcile_input(row.pk).desired.tried_settings


def test_settings_reach_no_cluster_in_whose_zone_they_select_no_machine(create_outdated, region, monkeypatch):
    monkeypatch.setattr(region_settings, "RESTART_TIME", timedelta())
    stranded, other = create_outdated("resilient", "resilient")
    answers = [Temporary("The scheduler has not tried every zone yet."), {stranded.pk: "north-b"}, {}]
    monkeypatch.setattr(region, "find_lacking_zones", Mock(side_effect=answers), raising=False)
    run_jobs("region_settings")
    Region.objects.update(tried_settings="new", settings_tried_by_replicas="new")
    assert find_tried_settings(other) != "new"

    run_jobs("region_settings", "automatic_restarts")
    let_trial_time_pass()

    assert [find_tried_settings(row) == "new" for row in (stranded, other)] == [False, True]
    assert [it.cluster for it in Operation.objects.filter(kind="restart")] == [other]
    (reason,) = explain_held_back()
    assert "select no machine in north-b" in reason

    Cluster.objects.update(due_at=Now() + timedelta(hours=6))
    run_jobs("region_settings", "region_settings")

    assert (find_tried_settings(stranded), explain_held_back()) == ("new", [])
    assert Cluster.objects.filter(pk=stranded.pk, due_at__lt=Now() + timedelta(seconds=1)).exists()


def test_the_check_of_the_zones_goes_on_until_it_finds_nothing(region, monkeypatch):
    has_moved_away = {uuid4(): "north-b"}
    find_lacking_zones = Mock(side_effect=[has_moved_away, {}])
    monkeypatch.setattr(region, "find_lacking_zones", find_lacking_zones, raising=False)
    region.settings_digest = "new"

    run_jobs(*["region_settings"] * 3)

    assert find_lacking_zones.call_count == 2
