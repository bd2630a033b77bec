"""A corrected value heals a cluster without a person, whatever operation is open or has stalled."""

import pytest

from provisioning.models import Cluster, Operation, Release, SelfTest
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from tests.periodic_jobs import try_job
from tests.provisioning.simulation.engines import MINUTE
from tests.provisioning.simulation.histories import start_cluster
from tests.provisioning.simulation.world import HOUR


def start_with_jobs(world, shape):
    judge = start_cluster(world, shape)
    world.repeat_jobs("region_settings")
    world.run(MINUTE + 1)
    return judge


def is_stalled(world):
    return OPERATOR_ALERTS["stalled"].select(Cluster.objects.all()).exists()


def stall(judge, name):
    """Have a value rejected, and return an operation that has stalled on it."""
    world = judge.world
    if name == "resume":
        judge.send_at_rest("suspend")
    world.region.has_rejected_value = True
    operation = judge.send(name)
    world.cluster_id = operation.cluster_id
    world.run(HOUR)
    assert is_stalled(world)
    return operation


@pytest.mark.parametrize("name", ["create", "resume", "restart", "set_archive"])
def test_an_operation_that_has_stalled_on_a_rejected_value_completes_once_that_is_corrected(world, name):
    operation = stall(start_with_jobs(world, "one"), name)
    attempts = Operation.objects.get(pk=operation.pk).attempts
    assert attempts <= 2, "Only a change of the values is a reason to try again."

    world.region.has_rejected_value = False
    world.run(5 * MINUTE)

    assert Operation.objects.get(pk=operation.pk).state == "succeeded"
    assert world.engine.serves


def test_a_stalled_cluster_that_serves_is_retried_only_with_values_that_have_passed_their_trial(world):
    operation = stall(start_with_jobs(world, "three"), "restart")
    attempts = Operation.objects.get(pk=operation.pk).attempts
    world.region.has_rejected_value = False
    world.region.pool = "mistyped"

    world.run(10 * MINUTE)

    assert Operation.objects.get(pk=operation.pk).attempts == attempts
    assert world.engine.serves
    assert SelfTest.objects.exists()

    world.region.pool = "first"
    world.run(10 * MINUTE)

    assert Operation.objects.get(pk=operation.pk).state == "succeeded"


def test_a_rename_does_not_keep_a_stalled_cluster_from_healing(world):
    judge = start_with_jobs(world, "three")
    stall(judge, "resume")
    judge.send("update")

    world.region.has_rejected_value = False
    world.run(5 * MINUTE)

    assert world.shown.phase == "healthy"


@pytest.mark.parametrize("shape", ["one", "three", "cells", "cores"])
@pytest.mark.parametrize("name", ["restart", "resize", "upgrade", "restore_backup"])
def test_a_change_succeeds_if_the_value_that_stops_its_pod_is_corrected_in_time(world, name, shape):
    judge = start_with_jobs(world, shape)
    region = world.region
    region.pools.remove("first")
    operation = judge.send(name)
    world.run(MINUTE, until=lambda: any(node.lacks_pool for node in world.engine.nodes.values()))
    world.run(45)

    region.pools.add("second")
    region.pool = "second"

    with world.explaining_failures():
        assert world.finish(operation).state == "succeeded"


@pytest.mark.parametrize("shape", ["one", "three"])
@pytest.mark.parametrize("name", ["restart", "resume", "resize", "upgrade", "restore_backup"])
def test_a_teams_change_keeps_the_earlier_values_while_the_present_ones_are_untried(world, name, shape):
    judge = start_with_jobs(world, shape)
    if name == "resume":
        judge.send_at_rest("suspend")
    world.region.pool = "mistyped"

    operation = judge.send(name)

    with world.explaining_failures():
        assert world.finish(operation).state == "succeeded"
    assert {node.pool for node in world.engine.nodes.values()} == {"first"}


def test_a_self_test_tries_new_values_for_a_single_node(world):
    start_with_jobs(world, "one")
    world.region.pool = "second"

    world.run(5 * MINUTE)

    assert SelfTest.objects.exists()


def test_a_value_that_is_corrected_before_the_clock_process_has_had_it_retries_the_cluster_that_it_has_stalled(world):
    judge = start_cluster(world, "one")
    try_job("region_settings")
    operation = stall(judge, "resume")

    world.region.has_rejected_value = False
    world.repeat_jobs("region_settings")
    world.run(5 * MINUTE)

    assert Operation.objects.get(pk=operation.pk).state == "succeeded"


@pytest.fixture
def releases_that_cannot_roll(world):
    before = dict(Release.objects.values_list("pk", "rolls_from"))
    Release.objects.update(rolls_from=[])
    yield
    for version, rolls_from in before.items():
        Release.objects.filter(pk=version).update(rolls_from=rolls_from)


@pytest.mark.parametrize("shape", ["three", "cells"])
@pytest.mark.parametrize("name", ["restart", "resize", "upgrade", "restore_backup"])
def test_a_change_goes_on_if_a_pod_loses_its_earlier_pool_before_the_restart(
    world, name, shape, releases_that_cannot_roll
):
    judge = start_with_jobs(world, shape)
    region, engine = world.region, world.engine
    operation = judge.send(name)
    if name == "upgrade":
        world.run(MINUTE, until=lambda: not world.row.backups.filter(state="pending").exists())

    region.pool = "second"
    region.pools.symmetric_difference_update({"first", "second"})
    engine.create_pod(engine.nodes[1])

    with world.explaining_failures():
        assert world.finish(operation).state == "succeeded"
    assert {node.pool for node in engine.nodes.values()} == {"second"}
