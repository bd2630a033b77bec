"""Fleet upgrades through the reconciler: rehearsal, waves, stops, and what operators do about them."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db.models.functions import Now

from common.errors import Conflict
from provisioning import selectors, services
from provisioning.errors import InvalidSpec
from provisioning.models import Backup, Channel, Cluster, PendingMaintenance, Region, Release
from provisioning.services.maintenance.due import actor_in
from provisioning.services.maintenance.waves.planning import start_for_end_of_support
from tenants.db_time import database_now
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import reconcile_now, reloaded
from tests.provisioning.waves.fleet import Fleet, control, latest, start, touched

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


@pytest.mark.product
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

    assert LATER_RELEASE not in {it.pk for row in selectors.catalogue().channels for it in row.releases.all()}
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
