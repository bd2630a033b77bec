"""Generates the history of a small fleet from a seed: its region's values change while one cluster has faults."""

import random
from uuid import UUID

from provisioning import services
from tests.provisioning.conftest import cluster_request
from tests.provisioning.simulation import faults
from tests.provisioning.simulation.engines import MINUTE, NodeFault
from tests.provisioning.simulation.fleet_judge import FleetJudge
from tests.provisioning.simulation.histories import choose_request, start_cluster
from tests.provisioning.simulation.judge import Judge
from tests.provisioning.simulation.world import HOUR, World

_FAULTS = (*[NodeFault.UNSCHEDULED] * 6, *["refused_proxy"] * 2, *NodeFault, "memory")


def run_history_of_fleet(world: World, seed: int) -> None:
    """Run and judge the history of a seed."""
    dice = random.Random(seed)
    shape = dice.choice(("one", "three", "three", "three", "five", "cells"))
    others = ["sleeper", *dice.sample(("one", "three", "three"), dice.randint(1, 2))]
    world.note(f"seed {seed}: {shape}, beside {', '.join(others)}")
    judge = start_cluster(world, shape)
    fleet = FleetJudge(world, [_start_neighbour(world, kind) for kind in others])
    world.run(HOUR / 3)
    world.repeat_jobs("region_settings", "automatic_restarts")
    world.run(MINUTE)
    has_early_fault = dice.random() < 0.4
    if has_early_fault:
        _cause_fault(judge, dice)
    dice.choice((_replace_pool, _mistype_value, _mistype_value))(judge, fleet, dice)
    judge.come_to_rest()
    if not has_early_fault:
        _cause_fault(judge, dice)
    fleet.check_readings()
    fleet.check_growth()
    fleet.check_rotation()


def _start_neighbour(world: World, kind: str) -> UUID:
    size = "three-3" if kind == "three" else "one-3"
    name = f"{kind} {world.next_number()}"
    request = cluster_request(name=name, region="north", size=size, sleeps_when_unused=kind == "sleeper")
    operation = services.create_cluster(actor=world.actor, request=request)
    assert world.finish(operation).state == "succeeded"
    return operation.cluster_id


def _cause_fault(judge: Judge, dice: random.Random) -> None:
    faults.cause(judge.world, dice.choice(_FAULTS), dice.randrange(judge.world.row.size.nodes))
    judge.come_to_rest()


def _select_pool(fleet: FleetJudge, pool: str) -> None:
    fleet.world.note(f"the region's values select the pool {pool}")
    fleet.region.pool = pool


def _replace_pool(judge: Judge, fleet: FleetJudge, dice: random.Random) -> None:
    """Add a pool, select it, and remove the first one. Its running pods stay, as after the removal of a label."""
    world = judge.world
    fleet.region.pools.add("second")
    _select_pool(fleet, "second")
    world.run(dice.choice((1.1, 2, 4)) * MINUTE)
    fleet.check_count_of_outdated()
    if dice.random() < 0.5:
        judge.send(choose_request(world, dice))
    world.run(HOUR / 3)
    fleet.check_count_of_outdated()
    fleet.check_rollout()
    world.note("the first pool is removed")
    fleet.region.pools.remove("first")
    fleet.check_wakes()


def _mistype_value(judge: Judge, fleet: FleetJudge, dice: random.Random) -> None:
    """Select a pool that does not exist, and correct that before or after the deadline of the first restart."""
    world = judge.world
    _select_pool(fleet, "mistyped")
    for _ in range(2):
        world.run(dice.choice((0.5, 2, 4, 25)) * MINUTE)
        if dice.random() < 0.5:
            judge.send(dice.choice(("restart", choose_request(world, dice))))
    fleet.check_containment()
    if dice.random() < 0.5:
        world.note("the sleeper is called")
        fleet.region.engines[fleet.neighbours[0]].wake()
    world.run(dice.choice((0.1, 2)) * MINUTE)
    corrected = dice.choice(("first", "second"))
    fleet.region.pools.add(corrected)
    _select_pool(fleet, corrected)
    world.run(10 * MINUTE)
    fleet.check_healing()
    fleet.check_count_of_outdated()
    fleet.check_wakes()
    # A cluster restarts by itself at most twice in an hour.
    world.run(HOUR * 2 / 3)
    fleet.check_rollout()
