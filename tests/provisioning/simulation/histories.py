"""Generates one history of requests, cancellations and faults from a seed."""

import random

from provisioning import services
from provisioning.domain.former import FormerEngine
from tests.engine_releases import CURRENT_RELEASE, OLDER_RELEASE
from tests.provisioning.rows import put_on_former_engine
from tests.provisioning.simulation import faults, requests
from tests.provisioning.simulation.judge import Judge
from tests.provisioning.simulation.world import HOUR

_USUAL_REQUESTS = (
    *("create", "update", "suspend", "resume", "revoke_access", "restart", "back_up", "set_archive", "delete"),
    *("resize", "shrink", "reshape", "upgrade", "upgrade", "downgrade", "restore_backup", "restore_backup", "move"),
    "expand_disk",
)
_FORMER_REQUESTS = ("start_new_engine", "stop_former", "delete_former")
_DISTURBANCES = (*["fault"] * 4, "stop", "cancel", "request", "request", "back_up", "revoke_access", "retry")
# Most of these pauses end in the middle of an operation.
_PAUSES = (0, 0.1, 0.5, 1, 2, 3, 4, 6, 9, 45, 100)


def start_cluster(world, shape, release=CURRENT_RELEASE):
    """Create a healthy cluster with one backup, and return its judge."""
    judge = Judge(world)
    assert world.finish(requests.create(world, shape, release)).state == "succeeded"
    judge.send_at_rest("back_up")
    return judge


def give_former_engine(world):
    """Turn the cluster into one that a release before Flowplane's own engine has left."""
    del world.region.engines[world.cluster_id]
    world.acknowledged.clear()
    world.region.former_engines[world.cluster_id] = FormerEngine(is_running=True, locations=("its folder",))
    world.row.backups.all().delete()
    put_on_former_engine(world.row)
    world.run(400)


def run_history(world, seed):
    """Run and judge the history of a seed."""
    dice = random.Random(seed)
    shape = dice.choice(("one", "one", "three", "three", "three", "three", "five", "cells", "cells", "cores"))
    release = dice.choice((CURRENT_RELEASE,) * 5 + requests.RELEASES)
    if release == OLDER_RELEASE and shape in ("cells", "cores"):
        release = CURRENT_RELEASE
    world.note(f"seed {seed}: {shape} on {release}")
    judge = start_cluster(world, shape, release)
    if dice.random() < 0.04:
        give_former_engine(world)
    if dice.random() < 0.45:
        _cause_fault(world, dice)
        judge.come_to_rest()
    for _ in range(3):
        if dice.random() < 0.5:
            _disturb_request(judge, dice)
        elif judge.send_at_rest(choose_request(world, dice)) is None:
            judge.follow_advice(judge.refusal)
        judge.come_to_rest()
        if world.row.deleted_at:
            return
    judge.follow_advice(" ".join(condition.message for condition in world.shown.conditions))
    faults.mend_nodes(world)
    faults.mend_regions(world)
    # The nodes of a cell share the delay between starts, so the second one may need two of the longest.
    world.run(300)
    judge.come_to_rest()


def start_sleeper(world):
    """Like `start_cluster`, for a single node that may sleep."""
    judge = start_cluster(world, "one")
    services.update_cluster(actor=world.actor, cluster_id=world.cluster_id, sleeps_when_unused=True)
    world.run(1)
    return judge


def let_sleep(world):
    """Send the clients away, and wait until the cluster sleeps, if it can."""
    world.note("the clients leave")
    world.has_clients = False
    world.run(HOUR / 3, until=lambda: world.row.is_asleep)


def run_history_of_sleeper(world, seed):
    """Like `run_history`, but each request finds the cluster asleep or waking. Its region may be too full for that."""
    dice = random.Random(seed)
    judge = start_sleeper(world)
    for _ in range(3):
        let_sleep(world)
        world.engine.lacks_room = dice.random() < 0.2
        if dice.random() < 0.3:
            world.engine.wake()
        if world.engine.lacks_room or dice.random() < 0.5:
            _disturb_request(judge, dice)
        else:
            judge.send_at_rest(choose_request(world, dice))
        world.run(dice.choice(_PAUSES))
        world.note("the clients return")
        world.has_clients = True
        judge.come_to_rest()
        if world.row.deleted_at:
            return
        world.engine.lacks_room = False
        faults.mend_nodes(world)
        faults.mend_regions(world)
        world.run(300)
        judge.come_to_rest()


def _disturb_request(judge, dice):
    world = judge.world
    judge.send(choose_request(world, dice))
    for _ in range(dice.randint(1, 3)):
        world.run(dice.choice(_PAUSES))
        event = dice.choice(_DISTURBANCES)
        if event == "fault":
            _cause_fault(world, dice)
        elif event == "stop":
            world.stop_flowplane(HOUR)
        else:
            judge.send(choose_request(world, dice) if event == "request" else event)


def _cause_fault(world, dice):
    kinds = faults.NODE_FAULTS if dice.random() < 0.6 else ("memory", *faults.OTHER_FAULTS)
    faults.cause(world, dice.choice(kinds), dice.randrange(world.row.size.nodes))


def choose_request(world, dice):
    """Prefer what a person would ask for in the cluster's state."""
    row = world.row
    likely = {
        ("restore", "restore", "force"): row.lifecycle == "deleted",
        _FORMER_REQUESTS: world.cluster_id in world.region.former_engines,
        ("recover",): world.region.is_unreachable,
        ("continue", "restore_backup"): row.data_loss,
        ("resume",): row.lifecycle == "suspended",
    }
    names = next((names for names, applies in likely.items() if applies), _USUAL_REQUESTS)
    return dice.choice(names if dice.random() < 0.7 else _USUAL_REQUESTS)
