"""An unused cluster sleeps, wakes for every operation, and is billed only once a client is back."""

from datetime import UTC, datetime, timedelta

import pytest
from django.template.loader import render_to_string

from billing.models import InstanceGap, UsageSpan
from common.errors import Permanent
from provisioning import reconciler, services
from provisioning.domain.sleep import ObservedSleep
from provisioning.domain.spec import ObservedCluster, ReleaseState
from provisioning.models import Cluster, ClusterReading, ClusterUse, Region
from provisioning.monitoring import readings
from provisioning.reconciler import engine_access, periodic
from provisioning.selectors.moves import find_recovery_source
from provisioning.services.moves.requests import move_cluster
from provisioning.services.operator.sanctions import use
from tenants.db_time import database_now
from tests.provisioning.simulation import faults
from tests.provisioning.simulation.histories import let_sleep, run_history_of_sleeper, start_sleeper
from tests.provisioning.simulation.requests import REQUESTS
from tests.provisioning.simulation.world import HOUR

SEEDS = [pytest.param(seed, marks=() if seed < 1 else pytest.mark.chaos) for seed in range(200)]
WAKING_REQUESTS = "back_up", "revoke_access", "restart", "resize", "expand_disk", "upgrade", "restore_backup", "move"


@pytest.fixture
def judge(world):
    judge = start_sleeper(world)
    let_sleep(world)
    assert world.row.is_asleep
    return judge


def list_billed(world):
    return set(UsageSpan.objects.filter(resource=world.cluster_id, until=None).values_list("meter", flat=True))


@pytest.mark.parametrize("seed", SEEDS)
def test_a_sleepers_history_keeps_the_rule(world, seed):
    with world.explaining_failures():
        run_history_of_sleeper(world, seed)


def test_a_sleeper_is_healthy_and_pays_for_storage_until_a_client_is_back(world, judge):
    operations = world.row.operations.count()
    world.engine.wake()
    world.run(HOUR)
    assert (world.shown.phase, world.row.is_asleep, list_billed(world)) == ("healthy", True, {"storage"})
    assert not InstanceGap.objects.filter(resource=world.cluster_id)

    world.has_clients = True
    world.run(10)

    assert (world.row.is_asleep, list_billed(world)) == (False, {"storage", "running_time"})
    assert world.row.operations.count() == operations


def test_a_cluster_that_only_its_own_duties_keep_awake_is_not_billed_until_a_client_is_back(world):
    start_sleeper(world)
    world.engine.has_own_duties = True
    let_sleep(world)
    assert not world.row.is_asleep
    assert list_billed(world) == {"storage"}

    world.has_clients = True
    world.run(90)

    assert list_billed(world) == {"storage", "running_time"}


@pytest.mark.product
def test_each_operation_wakes_a_sleeper_and_succeeds(world, judge):
    for name in WAKING_REQUESTS:
        with world.explaining_failures():
            assert judge.send_at_rest(name).state == "succeeded"
            let_sleep(world)
            assert world.row.is_asleep


@pytest.mark.parametrize("name", ["restore_backup", "upgrade", "resize"])
def test_an_operation_changes_neither_a_sleepers_bill_nor_the_time_that_the_console_shows(world, judge, name):
    judge.send_at_rest("back_up")
    let_sleep(world)
    spans = UsageSpan.objects.filter(resource=world.cluster_id, meter="running_time")
    # The triggers follow the real clock, and not the simulated one.
    slept_at = datetime.now(UTC).replace(microsecond=0) - timedelta(hours=10)
    Cluster.objects.update(asleep_since=slept_at)
    spans.delete()
    ended = {"since": slept_at - timedelta(hours=1), "until": slept_at}
    spans.create(
        organization_id=world.row.organization_id, resource_id=world.cluster_id, meter="running_time", level=1, **ended
    )
    shown = render_to_string("console/sleep/why_awake.html", {"cluster": world.shown})
    assert "No running time has been billed since" in shown

    judge.send_at_rest(name)
    let_sleep(world)

    assert list(spans.values("since", "until")) == [ended]
    assert render_to_string("console/sleep/why_awake.html", {"cluster": world.shown}) == shown


def test_a_sleeper_is_suspended_without_a_wake_and_stays_so(world, judge):
    judge.send_at_rest("suspend")

    world.has_clients = True
    world.run(HOUR)

    assert (world.engine.wakes, world.engine.serves, world.row.asleep_since) == (0, False, None)


def test_turning_sleep_off_wakes_it_for_good(world, judge):
    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, sleeps_when_unused=False)

    world.run(HOUR)

    assert (world.engine.wakes, world.engine.nodes[0].may_doze) == (1, False)
    assert "running_time" in list_billed(world)


@pytest.mark.parametrize("has_senders", [True, False])
def test_it_wakes_when_its_owner_no_longer_accepts_lost_webhooks(world, has_senders):
    start_sleeper(world)
    world.region.wakes_slowly = True
    world.engine.has_senders = has_senders
    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, sleeps_with_webhooks=True)
    let_sleep(world)

    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, sleeps_with_webhooks=False)
    world.run(600)

    assert world.engine.wakes == 1
    assert world.row.is_asleep is not has_senders
    assert ("running_time" in list_billed(world)) is has_senders


def test_it_is_billed_as_usual_once_its_region_has_no_waker(world, judge):
    world.region.has_waker = False

    world.run(600)

    assert not world.row.is_asleep
    assert "running_time" in list_billed(world)


def test_the_preview_of_a_move_says_that_the_target_has_no_waker(world, judge):
    world.regions["south"].has_waker = False
    periodic.sync_region_records()

    preview = services.preview(move_cluster, actor=world.actor, cluster_id=world.cluster_id, region="south")

    assert "billed as usual" in str(preview.warnings)
    assert world.row.sleep_warning == ""


def test_a_revocation_wakes_it_during_maintenance(world, judge):
    Region.objects.filter(pk="north").update(maintenance_since=database_now())

    judge.send("revoke_access")

    assert world.engine.serves


def test_a_region_too_full_for_a_wake_is_an_outage_after_a_minute(world, judge):
    world.engine.lacks_room = True
    world.has_clients = True
    world.run(50)
    assert world.shown.phase == "healthy"

    world.run(20)

    assert (world.shown.phase, world.row.is_announced_unhealthy) == ("unhealthy", True)
    assert list_billed(world) == {"storage"}


@pytest.mark.product
def test_only_the_first_scheduled_backup_wakes_it(world, judge):
    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, backup_every_hours=1)

    world.run(2.2 * HOUR)

    assert (world.engine.wakes, world.row.backups.filter(reason="scheduled").count()) == (1, 1)
    assert not Cluster.objects.backup_overdue()


@pytest.mark.parametrize("has_work", [True, False])
def test_the_regular_checks_neither_wake_nor_misjudge_it(world, has_work):
    start_sleeper(world)
    world.engine.has_work = has_work
    let_sleep(world)
    world.run(600)
    now = database_now()

    readings.read_due()
    is_known = use.observe(world.row, now)

    assert (is_known, world.engine.wakes) == (True, 0)
    assert (ClusterUse.objects.get(cluster=world.cluster_id).used_at == now) == has_work
    assert not ClusterReading.objects.filter(cluster=world.cluster_id)


def test_a_use_that_flowplane_has_missed_begins_a_new_sleep(world, judge):
    world.has_clients = True
    world.stop_flowplane(5)
    world.stop_flowplane(5)
    world.has_clients = False
    used_at = database_now()
    world.stop_flowplane(HOUR)

    world.run(10)

    assert world.row.asleep_since > used_at


def test_the_clock_process_wakes_it_for_a_revocation_without_a_worker(world, judge):
    audience = world.row.audience
    services.revoke_access(actor=world.actor, cluster_id=world.cluster_id)

    for _ in range(2):
        world.stop_flowplane(2)
        engine_access.deliver_due()

    assert not world.engine.nodes[0].accepts(audience.token_version, audience.revocation_number)


@pytest.mark.parametrize("is_clock_first", [True, False])
def test_it_wakes_with_the_revocations_of_its_sleep(world, judge, is_clock_first):
    audience = world.row.audience
    services.revoke_access(actor=world.actor, cluster_id=world.cluster_id)

    if is_clock_first:
        engine_access.deliver_due()
    else:
        reconciler.reconcile_once(world.cluster_id)

    assert world.engine.wakes == 1
    assert not world.engine.nodes[0].accepts(audience.token_version, audience.revocation_number)


@pytest.mark.parametrize("change", ["none", "use", "restore"])
def test_a_backup_of_its_sleep_counts_until_it_was_last_seen_asleep(world, judge, change):
    judge.send_at_rest("back_up")
    if change == "use":
        world.has_clients = True
        world.run(10)
    if change == "restore":
        judge.send_at_rest("restore_backup")
    let_sleep(world)
    world.run(600)
    seen_at = world.row.observed_at
    taken_at = world.row.backups.latest("number").taken_at

    faults.cause(world, "lost_region")
    world.run(10)

    assert find_recovery_source(world.row, "south").at == (seen_at if change == "none" else taken_at)


def test_an_undo_with_nothing_to_do_succeeds_only_after_the_wake(world, judge):
    judge.send("restore_backup")
    judge.send("cancel")

    world.run(60, until=lambda: not world.list_open_operations())

    assert world.engine.serves


def test_a_node_that_waits_for_room_is_reported_and_not_restarted(world, judge):
    engine = world.engine
    engine.lacks_room = engine.reports_lack_of_room = True
    world.has_clients = True

    world.run(HOUR / 2)

    assert (world.shown.phase, world.row.is_announced_unhealthy, engine.nodes[0].starts) == ("unhealthy", True, 1)
    assert "no memory to wake" in str(world.row.conditions)


@pytest.mark.parametrize("name", ["suspend", "resize"])
def test_a_use_is_billed_at_its_size_although_a_request_comes_before_flowplane_sees_it(world, judge, name):
    world.engine.wake()
    world.run(20)
    # The triggers follow the real clock, and not the simulated one.
    now = datetime.now(UTC).replace(microsecond=0)
    slept_at = now - timedelta(hours=10)
    used_since = now - timedelta(hours=4)
    size = world.row.size_id
    Cluster.objects.update(asleep_since=slept_at, unchanged_until=slept_at)
    Cluster.objects.update(unchecked_sleeps=[])
    spans = UsageSpan.objects.filter(resource=world.cluster_id, meter="running_time")
    spans.delete()
    world.engine.note_use()
    world.engine.nodes[0].used_since = int(used_since.timestamp())

    world.finish(REQUESTS[name](world))

    span = spans.get(size=size)
    assert span.since == used_since
    assert now <= span.until <= datetime.now(UTC)
    assert world.row.unchecked_sleeps == []


def test_a_wake_right_after_the_sleep_is_noticed_although_the_watch_misses_both(world):
    start_sleeper(world)
    world.has_clients = False
    world.watch_misses_changes = True
    world.run(HOUR, until=lambda: world.row.is_asleep)
    assert world.row.is_asleep

    world.has_clients = True
    world.run(40)

    assert "running_time" in list_billed(world)


def test_an_unused_cluster_sleeps_soon_after_the_operation_that_kept_it_awake(world):
    judge = start_sleeper(world)
    world.has_clients = False
    world.watch_misses_changes = True
    backup = judge.send("back_up")
    world.engine.nodes[0].needed_until = world.clock.seconds
    world.finish(backup)

    world.run(30)

    assert world.row.is_asleep


def test_a_cluster_that_maintenance_keeps_awake_stays_within_its_regions_request_budget(world):
    start_sleeper(world)
    world.region.observe_requests = 10
    Region.objects.filter(pk="north").update(cluster_count=1000, maintenance_since=database_now())
    let_sleep(world)
    before = world.region.observations

    world.run(600)

    assert world.region.observations - before <= 1


@pytest.mark.parametrize("repairs_asleep", [True, False])
def test_drift_wakes_a_sleeper_only_if_its_repair_needs_the_node(world, judge, repairs_asleep):
    world.region.drift = "StatefulSet engine differs"
    world.region.repairs_asleep = repairs_asleep
    Cluster.objects.update(due_at=database_now())

    world.run(120)

    assert world.region.drift == ""
    assert (world.region.wakes == 0) is repairs_asleep


def test_a_sleeper_gets_new_settings_once_a_self_test_has_started_with_them(world, judge):
    world.repeat_jobs("region_settings")
    world.region.pool = "second"

    world.run(600)
    assert world.engine.template_pool == "first"
    assert "RegionSettingsChanged" in str(world.row.conditions)

    world.region.pools.add("second")
    world.run(900)
    assert (world.engine.template_pool, world.region.wakes) == ("second", 0)


def test_a_repair_that_the_region_refuses_wakes_no_sleeper(world, judge):
    world.region.drift = "StatefulSet engine differs"
    world.region.faults["repair"] = [Permanent("The region rejected the StatefulSet.")] * 1000
    Cluster.objects.update(due_at=database_now())

    world.run(600)

    assert len(world.region.faults["repair"]) < 1000
    assert world.region.wakes == 0


def test_a_sleeper_whose_data_is_gone_is_stopped_so_that_no_call_wakes_it(world, judge, monkeypatch):
    stops = []
    observed = ObservedCluster(exists=True, release=ReleaseState.READY, sleep=ObservedSleep(lacks_data=True))
    monkeypatch.setattr(world.region, "observe", lambda _desired: observed)
    monkeypatch.setattr(world.region, "stop", lambda _desired, nodes, **_: stops.append(nodes))
    Cluster.objects.update(due_at=database_now())

    reconciler.reconcile_once(world.cluster_id)

    assert stops == [(0,)]
    assert "its data are missing" in str(world.row.conditions)
