"""Fleet upgrades through the reconciler: rehearsal, waves, stops, and what operators do about them."""

from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from common.errors import Conflict
from provisioning import selectors, services
from provisioning.conditions import ARCHIVE_FAILING
from provisioning.errors import InvalidSpec
from provisioning.models import (
    Backup,
    Channel,
    Cluster,
    ClusterReading,
    FleetUpgrade,
    Operation,
    PendingMaintenance,
    Region,
    Release,
)
from provisioning.services.maintenance.due import actor_in
from provisioning.services.maintenance.waves import members
from provisioning.services.maintenance.waves.planning import start_for_end_of_support
from tenants.db_time import database_now
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import reconcile_now, reloaded
from tests.provisioning.waves.fleet import Fleet, control, latest, start, touched

pytestmark = pytest.mark.product

DAY = timedelta(days=1)


@pytest.fixture
def fleet(region):
    return Fleet(region, 4)


@pytest.fixture
def observing(fleet):
    start()
    control("skip-wave")
    fleet.run()
    assert touched() == {fleet.first}
    return fleet


def test_a_good_release_is_rehearsed_and_reaches_one_wave_after_the_other(fleet):
    start()
    assert (fleet.run().wave, touched()) == (0, set())
    assert [row.release_id for row in Cluster.objects.exclude(drill_of=None)] == [LATER_RELEASE] * 3
    assert (fleet.run().wave, touched()) == (1, {fleet.first})
    assert [(fleet.pass_wave().wave, len(touched())) for _ in range(2)] == [(2, 2), (3, 3)]

    (last,) = set(fleet.clusters) - touched()
    services.suspend_cluster(actor=actor_in(last.organization_id), cluster_id=last.pk)
    assert "skip the wave" in fleet.pass_wave().waits_for
    assert control("skip-wave").upgrade.state == "completed"
    services.resume_cluster(actor=actor_in(last.organization_id), cluster_id=last.pk)
    fleet.run()
    assert reloaded(last).release_id == LATER_RELEASE
    fleet.age(2)
    fleet.region.kill(last.pk)
    assert (fleet.pass_wave().state, latest().release.is_stopped) == ("stopped", True)


def test_a_failed_rehearsal_reaches_no_team_and_stops_the_release(region, alice):
    fleet, region.crashing_release = Fleet(region, 1), LATER_RELEASE
    start()
    fleet.tick()
    copy = Cluster.objects.exclude(drill_of=None).get()
    reconcile_now(copy, 3)
    region.kill(copy.pk)
    reconcile_now(copy)
    assert "rehearsal has failed. It was killed." in fleet.run().stop_reason
    assert (PendingMaintenance.objects.count(), Backup.objects.get().error_message) == (0, "")

    assert LATER_RELEASE not in {it.pk for row in selectors.catalogue(uuid4()).channels for it in row.releases.all()}
    with pytest.raises(InvalidSpec, match="was stopped"):
        services.create_cluster(actor=alice.actor, request=cluster_request(release=LATER_RELEASE))
    created = services.create_cluster(actor=alice.actor, request=cluster_request(channel="next"))
    assert created.cluster.release_id == CURRENT_RELEASE

    region.crashing_release = ""
    control("resume")
    fleet.run(3)
    assert fleet.pass_wave().state == "completed"


def test_a_rollback_stops_it_and_an_excluded_cluster_proves_nothing(fleet, region):
    region.crashing_release = LATER_RELEASE
    start()
    control("skip-wave")
    assert "rolled back" in fleet.run().stop_reason
    control("exclude")
    assert (fleet.run().state, latest().wave, touched()) == ("active", 1, {fleet.first})
    control("cancel")
    assert not PendingMaintenance.objects.filter(state="waiting").exists()


def test_failed_commands_stop_it_and_count_once(observing, region):
    node = region.clusters[observing.first.pk].nodes[0]
    node.figures = replace(node.figures, failed_commands=2)
    assert "Commands have failed" in observing.pass_wave().stop_reason
    control("resume")
    assert (observing.run().wave, observing.pass_wave().wave) == (1, 2)


def test_missing_observations_an_unreachable_region_and_a_pause_hold_the_wave(observing):
    observing.age()
    assert observing.run().wave == 1
    assert reloaded(observing.first).due_at <= database_now()
    observing.observe()
    Region.objects.update(unreachable_since=Now())
    assert "not known" in observing.run().waits_for
    Region.objects.update(unreachable_since=None)
    control("pause")
    assert observing.run().wave == 1
    control("resume")
    assert observing.run(1).wave == 2


def test_rolling_back_downgrades_only_where_the_catalogue_allows_it(observing):
    with pytest.raises(Conflict, match="cannot read their data: 1"):
        control("roll-back")
    assert (latest().state, latest().release.is_stopped) == ("active", False)
    Release.objects.filter(pk=LATER_RELEASE).update(downgrades_to=[CURRENT_RELEASE])
    control("roll-back")
    observing.run()
    assert (observing.pass_wave().state, latest().release.is_stopped) == ("completed", True)
    assert not Cluster.objects.exclude(release=CURRENT_RELEASE, timeline=0).exists()


def test_the_end_of_support_starts_one_upgrade_with_notice_and_sets_its_deadline(fleet):
    last_day = (database_now() + 10 * DAY).date()
    Release.objects.filter(pk=CURRENT_RELEASE).update(supported_until=last_day)
    Channel.objects.update(default_release=LATER_RELEASE)
    start_for_end_of_support()
    control("skip-wave")
    fleet.run()
    dated = PendingMaintenance.objects.exclude(deadline=None)
    assert (dated.get().deadline.date(), touched()) == (last_day, set())
    assert dated.get().due_at >= latest().created_at + 7 * DAY
    control("pause")
    assert not dated.exists()
    control("cancel")
    start_for_end_of_support()
    assert latest().state == "cancelled"


def test_the_end_of_support_returns_for_clusters_that_were_left_out(fleet):
    Release.objects.filter(pk=CURRENT_RELEASE).update(supported_until=database_now().date())
    Channel.objects.update(default_release=LATER_RELEASE)
    start_for_end_of_support()
    latest().members.filter(cluster=fleet.first).delete()
    for _ in range(2):
        FleetUpgrade.objects.update(state="completed")
        start_for_end_of_support()
    assert (FleetUpgrade.objects.count(), {it.cluster for it in latest().members.all()}) == (2, {fleet.first})


def test_suspended_time_is_no_observation(observing):
    for change, minutes in ((services.suspend_cluster, 60), (services.resume_cluster, 1)):
        change(actor=actor_in(observing.first.organization_id), cluster_id=observing.first.pk)
        observing.run()
        observing.age(minutes)
    observing.observe()
    assert (observing.run(1).wave, observing.pass_wave().wave) == (1, 2)


def test_a_cluster_without_figures_can_be_excluded(observing):
    ClusterReading.objects.update_or_create(cluster=observing.first, defaults={"read_at": Now(), "nodes": []})
    assert "not known" in observing.run(1).waits_for
    control("exclude")
    assert not observing.run(1).lacks_observations


@pytest.mark.parametrize(("model", "fault"), [(Release, {"is_offered": False}), (Region, {"unreachable_since": Now()})])
def test_a_cluster_that_cannot_start_holds_the_last_wave_until_it_is_skipped(region, model, fault):
    fleet = Fleet(region, 1)
    start()
    control("skip-wave")
    model.objects.update(**fault)
    assert "cannot start" in fleet.run().waits_for
    assert control("skip-wave").upgrade.state == "completed"


def test_earlier_faults_do_not_count_against_the_release(region):
    fleet = Fleet(region, 1, volunteers=0)
    start(is_urgent=False, notice_days=0)
    fleet.run(1)
    assert Operation.objects.filter(pk=latest().members.get(wave=0).rehearsal_id).update(state="failed")
    assert fleet.run(1).state == "active"

    Cluster.objects.update(conditions=[{"type": "Available", "status": "True", "reason": ARCHIVE_FAILING}])
    control("skip-wave")
    fleet.tick()
    assert PendingMaintenance.objects.update(deadline=Now(), due_at=Now())
    assert (fleet.run(1).members.get(wave=1).status, touched()) == ("skipped", set())


def test_a_rollback_counts_and_awaits_unhealthy_clusters(observing):
    Release.objects.filter(pk=LATER_RELEASE).update(downgrades_to=[CURRENT_RELEASE])
    Cluster.objects.update(conditions=[])
    assert "are healthy: 1." in control("roll-back").notes[-1]
    assert "cannot start" in observing.run(1).waits_for


def test_a_second_attempt_gets_no_second_notice(region):
    fleet = Fleet(region, 1)
    start(is_urgent=False)
    control("skip-wave")
    fleet.tick()
    past = database_now()
    PendingMaintenance.objects.update(not_before=past, deadline=past, due_at=past)
    region.crashing_release = LATER_RELEASE
    assert fleet.run().state == "stopped"
    control("resume")
    assert fleet.run(1).members.get(wave=1).maintenance.not_before < past + 2 * DAY


def test_the_observations_of_a_pass_grow_with_the_wave(observing, monkeypatch):
    monkeypatch.setattr(members, "OBSERVATION_BATCH", 0)
    Cluster.objects.update(due_at=Now() + DAY)
    observing.age(6)
    observing.tick()
    assert reloaded(observing.first).due_at <= database_now()
