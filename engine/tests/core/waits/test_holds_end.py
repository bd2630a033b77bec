"""Whatever races in a generated model, nothing stays held once the outage or suspension is long over."""

from contextlib import suppress
from itertools import count
from random import Random

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.core.partitions import key_at
from tests.core.waits.races import GO, KEY, A, B, Outages, limit, model
from tests.languages.bpmn import build as b
from tests.seeds import seeds

KEYS = {"A": KEY, "B": KEY, "C": key_at(3)}
EVENTS = [A, B, b.message("C", "=other"), GO, *(b.timer(f"PT{seconds}S") for seconds in (1, 4, 12))]


def generate_model(chance):
    ids = (f"element{number}" for number in count())

    def make_branch(boundaries, depth):
        steps = []
        for _ in range(chance.randint(1, 2)):
            id_ = next(ids)
            if chance.random() < 0.4:
                steps.append(b.catch(id_, chance.choice(EVENTS)))
                continue
            is_scope = depth == 0 and chance.random() < 0.2
            steps.append(make_scope(id_, depth + 1) if is_scope else b.service_task(id_, "work"))
            for event in chance.sample(EVENTS, chance.randint(0, 2)):
                boundaries.append([b.boundary(next(ids), id_, event, interrupting=chance.random() < 0.5)])
        if chance.random() < 0.25:
            steps.append(b.end(next(ids), b.terminate()))
        return steps

    def make_scope(id_, depth):
        fork = next(ids)
        boundaries = []
        branches = [[fork, *make_branch(boundaries, depth)] for _ in range(chance.randint(2, 3))]
        return b.subprocess(id_, b.start(next(ids)), b.parallel(fork), *branches, *boundaries)

    return model(b.catch("pause", b.timer("PT2S")), *limit(make_scope("all", 0), interrupting=chance.random() < 0.7))


def publish(cluster, chance):
    name = chance.choice([*KEYS, "go"])
    if name in KEYS:
        cluster.publish(name, KEYS[name], ttl=chance.choice([2, 600]))
    else:
        cluster.do(3, "broadcast_signal", name)


def delay_instance(cluster, chance, partition):
    key = cluster.start(partition, {"id": KEY, "other": KEYS["C"]})
    if chance.random() < 0.3:
        cluster.do(partition, "suspend_instance", key)
    else:
        cluster.down = {partition}
    for _ in range(4):
        cluster.now += chance.randint(3000, 16_000)
        if chance.random() < 0.6:
            publish(cluster, chance)
        cluster.run()
    if not cluster.down:
        cluster.do(partition, "resume_instance", key)
    cluster.recover()


def act(cluster, chance, partition):
    cluster.now += chance.randint(0, 2000)
    (action,) = chance.choices(["publish", "complete", "cut", "crash"], [9, 9, 1, 1])
    jobs = list(cluster.leaders[partition].state.ready_jobs.get("work", ()))
    if action == "publish":
        publish(cluster, chance)
    elif action == "cut":
        cluster.cut_off ^= {3}
    elif action == "crash":
        cluster.crash(partition)
    elif jobs:
        with suppress(CommandRejected):
            cluster.do(partition, "complete_job", chance.choice(jobs))
    cluster.run()


@pytest.mark.parametrize("seed", seeds(40))
def test_every_hold_ends(seed):
    chance = Random(seed)
    cluster = Outages(generate_model(chance))
    partition = chance.choice([1, 2])
    delay_instance(cluster, chance, partition)
    for _ in range(14):
        act(cluster, chance, partition)

    cluster.recover()
    for seconds in (5, 10, 30, 30, 4000, 30, 4000, 30, 30):
        cluster.now += seconds * 1000
        cluster.run()

    assert not cluster.leaders[partition].state.holds
