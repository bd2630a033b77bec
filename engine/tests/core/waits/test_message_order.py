"""Buffered messages with one correlation key reach an instance in the order of their publication."""

import json
from random import Random

import pytest
from flowplane_engine.core.waits import backlogs
from tests.core.partitions import Partitions, key_at
from tests.core.waits.races import A, B, Outages, handler, model
from tests.languages.bpmn.build import (
    boundary,
    catch,
    event_gateway,
    exclusive,
    message,
    process,
    receive_task,
    script_task,
    service_task,
    start,
    timer,
)
from tests.seeds import seeds

KEY = key_at(1, partitions=2)
# The instance notes each message. After C it waits for a worker, and every second it subscribes anew.
COLLECT = process(
    start(),
    exclusive("again"),
    event_gateway("next"),
    catch("a", message("A", "=id")),
    script_task("note", "=append(seen, n)", "seen"),
    "again",
    ["next", catch("b", message("B", "=id")), "note"],
    ["next", catch("c", message("C", "=id")), service_task("work"), "note"],
    ["next", catch("timeout", timer("PT1S")), "again"],
)


def start_collecting(cluster, partition):
    return cluster.start(partition, {"id": KEY, "seen": []})


def work(cluster, partition):
    jobs = cluster.do(partition, "activate_jobs", "work", 10, 1000)
    for job in jobs:
        cluster.do(partition, "complete_job", job.key)
    return jobs


def collect_the_rest(cluster, partition, key):
    cluster.settle()
    while work(cluster, partition):
        cluster.settle()
    return json.loads(cluster.leaders[partition].state.instances[key].variables)["seen"]


def play(cluster, random, crashing):
    """Publish 20 messages, while requests are delayed and arrive one by one, and subscriptions time out."""
    for number in range(20):
        cluster.publish(random.choice("ABC"), KEY, {"n": number}, ttl=600)
        for _ in range(random.randrange(10)):
            sender, receiver = random.sample(cluster.ids, 2)
            match random.choice(["all", "all", "one", "one", "wait", "work", "crash"]):
                case "all":
                    cluster.carry(sender, receiver)
                case "one":
                    received = cluster.leaders[receiver].state.received[sender]
                    outbox = cluster.leaders[sender].state.outboxes[receiver]
                    cluster.do(receiver, "receive", sender, outbox.read(received, received + 1))
                case "wait":
                    cluster.wait(1)
                case "work":
                    work(cluster, 2)
                case "crash":
                    cluster.crash(crashing)


@pytest.mark.parametrize("partition", [1, 2])
@pytest.mark.parametrize("names", ["BBA", "ABAB", "CCCCCA", "CBACBA"])
def test_a_gateway_takes_the_oldest_message(names, partition):
    cluster = Partitions(COLLECT, partitions=2)
    for number, name in enumerate(names):
        cluster.publish(name, KEY, {"n": number}, ttl=60)

    key = start_collecting(cluster, partition)

    assert collect_the_rest(cluster, partition, key) == list(range(len(names)))


def test_a_message_that_follows_a_received_one_makes_no_round_trip():
    cluster = Partitions(COLLECT, partitions=2)
    start_collecting(cluster, 2)
    cluster.publish("A", KEY, {"n": 0}, ttl=60)
    cluster.settle()

    cluster.publish("C", KEY, {"n": 1}, ttl=60)
    cluster.carry(1, 2)

    assert len(cluster.jobs("work")) == 1


@pytest.mark.parametrize("seed", seeds(20))
def test_no_delay_changes_the_order(seed):
    cluster = Partitions(COLLECT, partitions=2)
    key = start_collecting(cluster, 2)

    play(cluster, Random(seed), crashing=2)

    assert collect_the_rest(cluster, 2, key) == list(range(20))


@pytest.mark.parametrize("seed", seeds(10))
def test_new_leaders_of_the_messages_partition_keep_the_order(seed):
    cluster = Partitions(COLLECT, partitions=2)
    key = start_collecting(cluster, 2)

    play(cluster, Random(seed), crashing=1)

    assert collect_the_rest(cluster, 2, key) == list(range(20))


@pytest.mark.parametrize("names", ["BBA", "ABAB"])
def test_messages_without_a_time_to_live_keep_their_order(names):
    cluster = Partitions(COLLECT, partitions=2)
    key = start_collecting(cluster, 2)
    cluster.settle()

    for number, name in enumerate(names):
        cluster.publish(name, KEY, {"n": number})

    assert collect_the_rest(cluster, 2, key) == list(range(len(names)))


@pytest.mark.parametrize("partition", [1, 2])
@pytest.mark.parametrize("portion", [2, 1000])
@pytest.mark.parametrize("is_boundary", [False, True])
def test_a_non_interrupting_event_gets_only_the_messages_before_the_last(partition, portion, is_boundary, monkeypatch):
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", portion)
    adding = [boundary("handled", "close", A, interrupting=False)] if is_boundary else handler(A, interrupting=False)
    cluster = Outages(model(receive_task("close", B), adding), partitions=2)
    for name in "AAAAABAA":
        cluster.publish(name, KEY, ttl=60)

    start_collecting(cluster, partition)
    cluster.run(2)

    assert cluster.path.count("handled") == 5
    assert cluster.path[-1] == "process"


@pytest.mark.parametrize("partition", [1, 2])
def test_the_oldest_message_wins_among_sixty_waits(partition):
    waits = (["next", catch(f"m{number}", message(f"m{number}", "=id"))] for number in range(60))
    cluster = Outages(model(event_gateway("next"), *waits), partitions=2)
    for name in ("m59", "m0"):
        cluster.publish(name, KEY, ttl=60)

    start_collecting(cluster, partition)
    cluster.run()

    assert "m59" in cluster.path
