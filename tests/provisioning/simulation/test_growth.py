"""Disks are expanded, and clusters grow by themselves, in simulated time."""

from datetime import timedelta

import pytest
from django.db.models import F

from billing.errors import LimitReached
from billing.models import LimitException, UsageSpan
from provisioning import services
from provisioning.domain.catalogue import SIZES
from provisioning.errors import OperationInProgress
from provisioning.models import Cluster, Size
from provisioning.monitoring import readings
from provisioning.selectors.quota import cluster_quota
from provisioning.services.cluster import automatic_growth
from tenants.models import OutgoingMail
from tests.provisioning.conftest import cluster_request
from tests.provisioning.simulation import engines, faults
from tests.provisioning.simulation.engines import NodeFault
from tests.provisioning.simulation.histories import start_cluster
from tests.provisioning.simulation.judge import Judge


@pytest.fixture
def built_in_sizes(world):
    """Hide the simulation's own sizes, which differ by only a few MiB."""
    Size.objects.exclude(pk__in=[size.slug for size in SIZES]).update(is_offered=False)
    yield
    Size.objects.update(is_offered=True)


def start(world, size="micro", **ceilings):
    request = cluster_request(region="north", size=size, **ceilings)
    operation = services.create_cluster(actor=world.actor, request=request)
    world.cluster_id = operation.cluster_id
    world.finish(operation)
    return Judge(world)


def watch(world, rounds=3, seconds=80):
    """Let the clock process read the figures and act on them."""
    for _ in range(rounds):
        readings.read_due()
        automatic_growth.grow_due()
        world.run(seconds)


def list_mails(world):
    mails = OutgoingMail.objects.filter(address=world.actor.label).order_by("created_at")
    return list(mails.values_list("kind", flat=True))


def read_billed_mib(world):
    return UsageSpan.objects.get(resource=world.cluster_id, meter="storage", until=None).level


@pytest.mark.parametrize(("history_share", "steps", "gib"), [(0.25, 2, 8), (1, 3, 32)])
def test_a_load_that_fills_the_disk_in_an_hour_reaches_four_times_that(world, history_share, steps, gib):
    start(world, max_disk_gib=32)
    engine = world.engine
    node = engine.nodes[0]

    for minutes in range(4, 241, 4):
        engine.needed_disk_mib = 1024 * minutes // 60
        engine.history_mib = int(history_share * engine.needed_disk_mib)
        assert not engine.is_short
        assert engine.history_mib <= node.history_limit_mib
        watch(world, 1, 240)

    assert node.starts == 1
    assert read_billed_mib(world) == 1024 * gib
    assert list_mails(world) == ["cluster_grown"] * steps


def test_an_import_reaches_the_largest_disk_with_the_four_daily_changes_that_ebs_allows(world):
    LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=2**20)
    start(world, max_disk_gib=1024)

    for _ in range(4):
        world.engine.needed_disk_mib = world.row.disk_mib * 3 // 4
        watch(world, 2, 240)

    assert world.row.disk_mib == 2**20
    assert list_mails(world).count("cluster_grown") == 4


@pytest.mark.parametrize(("expanded_gib", "factor"), [(None, 4), (16, 2)])
def test_a_resize_counts_among_the_daily_changes_if_it_has_enlarged_the_volume(world, expanded_gib, factor):
    LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=2**20)
    start(world, max_disk_gib=1024)
    cluster = {"actor": world.actor, "cluster_id": world.cluster_id}
    if expanded_gib:
        world.finish(services.expand_disk(**cluster, disk_gib=expanded_gib))
    world.row.operations.update(finished_at=F("finished_at") - timedelta(hours=24))
    world.finish(services.resize_cluster(**cluster, size="small-plus"))
    disk_mib = world.row.disk_mib

    world.engine.needed_disk_mib = disk_mib * 3 // 4
    watch(world, 2, 240)

    assert world.row.disk_mib == factor * disk_mib


def test_a_resize_that_was_rolled_back_counts_among_the_daily_changes(world):
    start(world, max_disk_gib=64)
    node = world.engine.nodes[0]
    node.fault = NodeFault.CANNOT_START
    resize = world.finish(services.resize_cluster(actor=world.actor, cluster_id=world.cluster_id, size="small-plus"))
    node.fault = None
    world.run(300)
    assert (resize.state, world.row.size_id, world.row.disk_mib) == ("failed", "micro", 1024)

    world.engine.needed_disk_mib = 800
    watch(world, 2, 240)

    assert world.row.disk_mib == 4 * 1024


def test_a_day_after_an_expansion_the_disk_only_doubles_again(world):
    start(world, max_disk_gib=64)
    world.engine.needed_disk_mib = 800
    watch(world)
    world.row.operations.update(finished_at=F("finished_at") - timedelta(hours=24))

    world.engine.needed_disk_mib = 1600
    watch(world, 3, 240)

    assert world.row.disk_mib == 4096


def test_without_ceilings_nothing_grows(world):
    start(world)
    world.engine.needed_disk_mib = world.engine.needed_memory_mib = 1000

    watch(world)

    assert world.row.operations.count() == 1
    assert list_mails(world) == []


def test_a_reached_ceiling_is_mailed_once_and_can_be_raised(world):
    start(world, max_disk_gib=3)
    world.engine.needed_disk_mib = 2500
    watch(world, 5)
    assert (world.row.disk_mib, world.row.growth_obstacles) == (3072, {"disk": "ceiling"})

    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, max_disk_gib=64)
    watch(world)

    assert (world.row.disk_mib, world.row.growth_obstacles) == (12288, {})
    assert list_mails(world) == ["cluster_grown", "growth_blocked", "cluster_grown"]


def test_the_disk_grows_as_far_as_the_plan_allows(world):
    start(world, "resilient", max_disk_gib=64)
    LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=10_000)
    world.engine.needed_disk_mib = 2500

    watch(world)

    assert read_billed_mib(world) == 3 * 3072
    assert world.row.growth_obstacles == {"disk": "plan"}


@pytest.mark.parametrize(("size", "gib"), [("micro", 64), ("single-large", 80)])
def test_a_ceiling_from_an_earlier_plan_does_not_lift_the_default_bound(world, size, gib):
    own = LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=2**20)
    start(world, size, disk_gib=50, max_disk_gib=1024)
    own.delete()
    world.engine.history_mib = 20 * 1024

    watch(world)

    assert (world.row.disk_mib, world.row.growth_obstacles) == (gib * 1024, {"disk": "plan"})


def test_a_disk_that_never_arrives_is_not_billed_and_is_tried_again_later(world):
    start(world, max_disk_gib=4)
    world.region.can_grow_disks = False
    world.engine.needed_disk_mib = 800
    watch(world, 4, 1000)
    assert (read_billed_mib(world), world.row.operations.filter(state="failed").count()) == (1024, 1)

    world.region.can_grow_disks = True
    watch(world, 2, 1000)

    assert (read_billed_mib(world), world.row.growth_obstacles) == (2048, {})
    assert list_mails(world) == ["growth_blocked", "cluster_grown"]


def start_slow_expansion(world):
    """Return an expansion that takes the plan's last room, and whose volume has not grown yet."""
    judge = start(world)
    LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=2048)
    world.region.can_grow_disks = False
    operation = judge.send("expand_disk")
    world.run(5)
    return operation


def cancel(world, operation):
    services.cancel_operation(actor=world.actor, operation_id=operation.pk)


def supersede(world, _operation):
    world.finish(Judge(world).send("restart"))


def miss_deadline(world, operation):
    assert world.finish(operation).state == "failed"


def retry_and_cancel(world, operation):
    miss_deadline(world, operation)
    services.retry_operation(actor=world.actor, operation_id=operation.pk)
    cancel(world, operation)


def read_counted_mib(world):
    return cluster_quota(world.actor).disk.used_mib


@pytest.mark.parametrize("end", [cancel, supersede, miss_deadline, retry_and_cancel])
def test_the_disk_of_an_ended_expansion_is_counted_and_is_billed_once_it_arrives(world, end):
    end(world, start_slow_expansion(world))
    world.run(60)
    assert not world.list_open_operations()
    assert (read_counted_mib(world), read_billed_mib(world)) == (2048, 1024)

    world.engine.nodes[0].disk_mib = 3000
    world.run(900)

    assert (read_counted_mib(world), read_billed_mib(world)) == (2048, 2048)
    assert world.engine.nodes[0].history_limit_mib == 512


def test_a_disk_that_arrives_after_its_cancellation_counts_among_the_daily_changes(world):
    cancel(world, start_slow_expansion(world))
    world.engine.nodes[0].disk_mib = 2048
    world.run(900)
    world.region.can_grow_disks = True
    LimitException.objects.update(max_disk_mib=2**20)
    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, max_disk_gib=64)

    world.engine.needed_disk_mib = 1536
    watch(world, 4, 240)

    assert world.row.disk_mib == 4 * 2048


def test_an_expansion_that_never_reached_the_region_costs_nothing(world):
    cancel(world, start(world).send("expand_disk"))

    world.engine.nodes[0].disk_mib = 3000
    world.run(900)

    assert (read_counted_mib(world), read_billed_mib(world)) == (1024, 1024)


def test_a_repeated_expansion_needs_its_room_only_once(world):
    cancel(world, start_slow_expansion(world))
    world.region.can_grow_disks = True

    world.finish(Judge(world).send("expand_disk"))

    assert read_billed_mib(world) == 2048


def test_a_refused_expansion_holds_no_room(world):
    judge = start(world)
    world.region.refuses_expansions = True

    world.finish(judge.send("expand_disk"))

    assert read_counted_mib(world) == 1024


@pytest.mark.parametrize("end", [cancel, miss_deadline])
def test_a_disk_that_does_not_arrive_frees_its_room_and_is_billed_if_it_comes_after_all(world, end):
    end(world, start_slow_expansion(world))
    world.run(31 * 60)
    assert read_counted_mib(world) == 1024

    world.engine.nodes[0].disk_mib = 2048
    world.run(900)

    assert (read_counted_mib(world), read_billed_mib(world)) == (2048, 2048)


def test_a_disk_that_arrives_after_its_room_was_taken_is_billed_and_ends_all_growth(world):
    cancel(world, start_slow_expansion(world))
    world.run(31 * 60)
    other = services.create_cluster(actor=world.actor, request=cluster_request(name="other", region="north"))

    world.engine.nodes[0].disk_mib = 2048
    world.run(900)

    assert (read_counted_mib(world), read_billed_mib(world), world.shown.phase) == (3072, 2048, "healthy")
    with pytest.raises(LimitReached):
        services.expand_disk(actor=world.actor, cluster_id=other.cluster_id, disk_gib=2)


def grow_one_of_three(world, *, is_refused=False):
    judge = start(world, "resilient")
    LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=3 * 2048)
    world.region.can_grow_disks = False
    world.region.refuses_expansions = is_refused
    assert world.finish(judge.send("expand_disk")).state == "failed"
    world.engine.nodes[1].disk_mib = 3000
    world.run(31 * 60)
    return judge


@pytest.mark.parametrize("is_refused", [False, True])
def test_the_one_volume_that_has_grown_is_billed_and_counted(world, is_refused):
    grow_one_of_three(world, is_refused=is_refused)

    assert (world.row.disk_mib, read_counted_mib(world), read_billed_mib(world)) == (1024, 4096, 4096)


@pytest.mark.parametrize(("name", "each_mib"), [("expand_disk", 2048), ("move", 1024)])
def test_the_bill_follows_when_the_volumes_are_even_again(world, name, each_mib):
    judge = grow_one_of_three(world)
    world.region.can_grow_disks = True

    world.finish(judge.send(name))
    world.run(900)

    assert (read_counted_mib(world), read_billed_mib(world)) == (3 * each_mib, 3 * each_mib)


def test_a_refused_disk_is_not_billed_for_the_volume_of_a_resize_that_went_back(world):
    judge = start(world)
    world.region.refuses_expansions = True
    world.finish(judge.send("expand_disk"))
    resize = services.resize_cluster(actor=world.actor, cluster_id=world.cluster_id, size="small-plus")
    world.engine.nodes[0].disk_mib = 2048

    cancel(world, resize)
    world.run(900)

    assert read_billed_mib(world) == 1024


def test_a_cancelled_disk_is_not_billed_for_the_volume_that_a_larger_size_has_left(world):
    cancel(world, start_slow_expansion(world))
    world.region.can_grow_disks = True

    for size in ("small-plus", "micro"):
        world.finish(services.resize_cluster(actor=world.actor, cluster_id=world.cluster_id, size=size))
    world.run(900)

    assert read_billed_mib(world) == 1024


@pytest.mark.parametrize("name", ["resize", "reshape", "upgrade"])
def test_an_expansion_cures_a_full_disk_beside_a_stuck_change(world, name):
    judge = start_cluster(world, "three")
    change = judge.send(name)
    world.run(600, until=lambda: any(node.starts > 1 for node in world.engine.nodes.values()))
    waiting = next(node_id for node_id, node in world.engine.nodes.items() if node.starts == 1)
    faults.cause(world, NodeFault.LOST_MACHINE, waiting)
    world.engine.needed_disk_mib = 1500
    world.run(60)
    assert change.pk in world.list_open_operations()

    expansion = world.finish(judge.send("expand_disk"))

    assert expansion.state == "succeeded"
    assert not world.engine.is_short
    assert world.row.operations.get(pk=change.pk).state != "cancelled"


@pytest.mark.parametrize("seconds", [0, 3])
@pytest.mark.parametrize("name", ["reshape", "upgrade", "restore_backup"])
def test_a_change_and_an_expansion_beside_it_both_succeed(world, name, seconds):
    judge = start_cluster(world, "one")
    change = judge.send(name)
    world.run(seconds)

    expansion = judge.send("expand_disk")

    assert [world.finish(it).state for it in (expansion, change)] == ["succeeded"] * 2
    assert {(node.disk_mib, node.history_limit_mib) for node in world.engine.nodes.values()} == {(2048, 512)}


def test_an_expansion_beside_an_upgrade_waits_for_the_nodes_of_an_earlier_release(world):
    judge = start_cluster(world, "three", "1.8.0")
    judge.send("upgrade")

    expansion = world.finish(judge.send("expand_disk"))

    assert expansion.state == "succeeded"
    assert {node.history_limit_mib for node in world.engine.serving_nodes.values()} == {512}


@pytest.mark.product
def test_the_time_of_a_slow_upgrade_does_not_count_against_an_expansion(world, monkeypatch):
    judge = start_cluster(world, "three", "1.8.0")
    world.run(600)
    monkeypatch.setattr(engines, "START_SECONDS", 540)
    upgrade = judge.send("upgrade")

    expansion = judge.send("expand_disk")

    assert [world.finish(it).state for it in (expansion, upgrade)] == ["succeeded"] * 2


def test_an_upgrade_starts_its_nodes_with_the_disk_that_has_grown_beside_it(world):
    judge = start_cluster(world, "three", "1.8.0")
    upgrade = judge.send("upgrade")
    judge.send("expand_disk")

    world.finish(upgrade)

    assert {node.settings.disk_mib for node in world.engine.nodes.values()} == {2048}


def test_an_expansion_whose_upgrade_is_rolled_back_keeps_its_disks_and_asks_for_a_restart(world):
    judge = start_cluster(world, "three", "1.8.0")
    upgrade = judge.send("upgrade")
    world.region.crashing_release = world.row.release_id
    expansion = judge.send("expand_disk")

    assert world.finish(upgrade).state == "failed"

    assert "Restart or upgrade the cluster" in world.finish(expansion).error_message
    assert read_billed_mib(world) == 3 * 2048
    assert judge.send_at_rest("restart").state == "succeeded"
    assert {node.history_limit_mib for node in world.engine.nodes.values()} == {512}


def test_a_disk_that_a_resize_only_promises_is_no_success(world):
    start(world)
    services.resize_cluster(actor=world.actor, cluster_id=world.cluster_id, size="small-plus")

    with pytest.raises(OperationInProgress):
        services.expand_disk(actor=world.actor, cluster_id=world.cluster_id, disk_gib=2)


def test_an_expansion_must_fit_the_nodes_that_a_rollback_would_bring_back(world):
    judge = start_cluster(world, "five")
    LimitException.objects.create(organization_id=world.actor.organization, max_disk_mib=4 * 2048)
    judge.send("reshape")

    with pytest.raises(LimitReached):
        services.expand_disk(actor=world.actor, cluster_id=world.cluster_id, disk_gib=2)


def test_a_move_frees_the_room_of_an_ended_expansion(world):
    cancel(world, start_slow_expansion(world))

    world.finish(Judge(world).send("move"))

    assert read_counted_mib(world) == 1024


def test_a_node_that_has_missed_an_expansion_is_told_when_it_is_back(world):
    judge = start_cluster(world, "three")
    faults.cause(world, NodeFault.LOST_MACHINE)
    assert judge.send_at_rest("expand_disk").state == "succeeded"

    world.engine.nodes[0].fault = None
    world.run(5)

    assert world.engine.nodes[0].history_limit_mib == 512


@pytest.mark.parametrize("name", ["create", "move", "shrink", "reshape"])
def test_copies_moves_and_resizes_keep_the_disk(world, name):
    judge = start_cluster(world, "one")
    judge.send_at_rest("expand_disk")

    row = Cluster.objects.get(pk=judge.send_at_rest(name).cluster_id)

    nodes = world.regions[row.region_id].engines[row.pk].nodes.values()
    assert {node.settings.disk_mib for node in nodes} == {2048}


def test_a_peak_of_memory_changes_nothing(world):
    start(world, max_size="small-plus")
    world.engine.needed_memory_mib = 380
    watch(world, 1)

    world.engine.needed_memory_mib = 100
    watch(world)

    assert world.row.size_id == "micro"


def test_a_shortage_of_one_minute_restarts_nothing_and_soon_leaves_the_status(world):
    start(world)
    world.engine.needed_memory_mib = 1000
    watch(world, 1, 60)
    assert world.row.is_announced_unhealthy

    world.engine.needed_memory_mib = 100
    world.run(10)

    assert (world.shown.is_available, world.row.is_announced_unhealthy) == (True, False)
    assert world.engine.nodes[0].starts == 1


def test_memory_grows_step_by_step_up_to_its_ceiling(world, built_in_sizes):
    start(world, max_size="small-plus")
    world.engine.needed_memory_mib = 350
    watch(world, 5)
    assert world.row.size_id == "small"

    world.engine.needed_memory_mib = 1000
    watch(world, 6)

    assert (world.row.size_id, world.row.outgrown_sizes) == ("small-plus", ["micro", "small"])
    assert list_mails(world) == ["cluster_grown", "cluster_grown", "growth_blocked"]


def test_a_size_with_a_disk_beyond_the_ceilings_is_left_out(world):
    start(world, "small-plus", max_size="single-4g")
    world.engine.needed_memory_mib = 1000

    watch(world)

    assert (world.row.size_id, world.row.disk_mib) == ("single-4g", 8192)


def test_more_memory_keeps_a_larger_disk(world):
    start(world, "single-large", max_size="single-4g")
    world.engine.needed_memory_mib = 2000

    watch(world)

    assert (world.row.size_id, world.engine.nodes[0].history_limit_mib) == ("single-4g", 5120)


def test_a_cluster_with_cells_gets_more_of_both_without_an_outage(world, built_in_sizes):
    start(world, "resilient-2-cells", max_size="resilient-2-cells-2g", max_disk_gib=8)
    world.engine.needed_memory_mib = 600
    world.engine.needed_disk_mib = 800

    watch(world)

    assert {(it.settings.size.memory_mib, it.disk_mib) for it in world.engine.nodes.values()} == {(2048, 2048)}
    assert world.outages == 0


def test_only_five_clusters_of_a_region_restart_to_grow_at_once(world):
    LimitException.objects.create(organization_id=world.actor.organization, max_clusters=6)
    for number in range(6):
        start(world, name=f"full-{number}", max_size="small")
        world.engine.needed_memory_mib = 380
    for _ in range(3):
        world.run(80)
        readings.read_due()

    automatic_growth.grow_due()

    assert Cluster.objects.filter(size="small").count() == 5


def test_growth_supersedes_no_operation(world):
    judge = start(world, max_size="small")
    world.engine.needed_memory_mib = 380
    watch(world, 1)

    backup = judge.send("back_up")
    watch(world)

    assert world.finish(backup).state == "succeeded"
    assert world.row.size_id == "small"


def test_an_operation_that_is_late_is_reported_as_an_obstacle(world):
    judge = start(world, max_size="small", max_disk_gib=4)
    world.engine.needed_memory_mib, world.engine.needed_disk_mib = 380, 800
    for _ in range(3):
        world.run(80)
        readings.read_due()
    move = judge.send("move")
    automatic_growth.grow_due()
    assert world.row.growth_obstacles == {}

    world.row.operations.filter(pk=move.pk).update(deadline_at=world.row.created_at)
    automatic_growth.grow_due()

    assert world.row.growth_obstacles == {"disk": "health", "memory": "health"}


@pytest.mark.parametrize(
    ("size", "larger"),
    [
        ("micro", "small"),
        ("small", "small-plus"),
        ("small-plus", "single-large"),
        ("single-large", "single-4g"),
        ("single-4g", "single-8g"),
        ("resilient", "resilient-2g"),
        ("resilient-plus", "resilient-plus-2g"),
        ("resilient-6", "resilient-6-4g"),
        ("resilient-10", "resilient-10-4g"),
        ("resilient-2-cells", "resilient-2-cells-2g"),
        ("resilient-4-cells", "resilient-4-cells-2g"),
        ("multicore-8", "multicore-8-2g"),
    ],
)
def test_each_size_of_release_0_4_gets_more_disk_and_more_memory(world, built_in_sizes, size, larger):
    first = Size.objects.get(pk=size)
    start(world, size, max_size=larger, max_disk_gib=2 * first.disk_mib // 1024)
    world.engine.needed_memory_mib = first.memory_mib * 9 // 10
    world.engine.needed_disk_mib = first.disk_mib * 3 // 4

    watch(world)

    nodes = world.engine.nodes.values()
    assert (world.row.size_id, len(nodes)) == (larger, first.nodes)
    assert min(node.settings.size.memory_mib for node in nodes) > first.memory_mib
    assert min(node.disk_mib for node in nodes) >= 2 * first.disk_mib
