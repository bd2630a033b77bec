"""Paging changes nothing: a twin that pages everything out after each command emits the same events."""

import gc
import os
import weakref
from contextlib import suppress
from random import Random

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.flow.command_limits import MAX_LOADED_PAGES
from flowplane_engine.core.partitioning import partition_of_message
from flowplane_engine.core.records.events import SignalContinued
from flowplane_engine.core.state import listings
from flowplane_engine.core.state.snapshot import load_state
from flowplane_engine.core.waits import catching
from tests.core.disturbances import disturb
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions
from tests.core.random_models import ALL_RULES, CALLED, VARIABLES, RandomModel
from tests.core.scenario import Scenario
from tests.core.twins import Twins, describe
from tests.languages.bpmn import build as b
from tests.seeds import seeds

SEEDS = seeds(int(os.environ.get("RANDOM_MODELS", "100")))
PAID = b.message("paid", "=order")
MODELS = (
    b.process(b.start(), b.receive_task("wait", PAID), b.service_task("work"), process_id="once"),
    b.process(
        b.start(),
        b.user_task("check", native=True),
        [b.boundary("each", "check", PAID, interrupting=False), b.service_task("work")],
        process_id="often",
    ),
    b.process(b.start(event=b.message("paid")), b.service_task("work"), process_id="started"),
)


@pytest.fixture
def stores(tmp_path):
    with Stores(tmp_path) as stores:
        yield stores


@pytest.mark.parametrize("pages_all", [True, False], ids=["all", "some"])
@pytest.mark.parametrize("seed", SEEDS)
def test_random_models_give_the_same_events(stores, monkeypatch, seed, pages_all):
    if seed % 4 == 0:
        monkeypatch.setattr("flowplane_engine.core.execution.execution.MAX_STEPS", 3)
    random = Random(seed)
    model = RandomModel(random, ALL_RULES).draw(random.randint(1, 2))
    twins = Twins(stores, None if pages_all else Random(seed), CALLED, model)
    for step in range(25):
        if step % 8 == 0:
            twins.start(VARIABLES)
        if random.random() < 0.1:
            twins.do(twins.engine.set_time, twins.engine.state.now - 700)
        if waits := list(twins.engine.state.waits.values()):
            disturb(twins, random, random.choice(waits))
            twins.take("work", 2)
            twins.wait(random.choice([0.01, 0.01, 0.01, 61]))
    twins.check()


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("RANDOM_MODELS", "100")) // 10))
def test_crowds_of_messages_and_subscriptions_give_the_same_records_on_all_partitions(stores, monkeypatch, seed):
    monkeypatch.setattr("flowplane_engine.core.paging.pages._PORTION", 3)
    plain, paged = clusters = Partitions(*MODELS, partitions=2), Partitions(*MODELS, partitions=2)
    followers = [it.engine for it in paged.followers.values()]
    engines = [stores.attach(it) for it in (*paged.leaders.values(), *followers)]
    for step in range(200):
        for cluster in clusters:
            act(cluster, Random(1000 * seed + step), starts=0.7 if (step // 50 + seed) % 2 else 0.1)
        for engine in engines:
            page_out(engine.state, Random(step) if seed % 3 else None)

    assert paged.records == plain.records
    assert list(map(describe, engines)) == 2 * list(map(describe, plain.leaders.values()))


def act(cluster, random, starts):
    partition, order = random.choice(cluster.ids), random.choice("1111234")
    if random.random() < starts:
        cluster.start(partition, {"order": order}, random.choice(["once"] * 9 + ["often"]))
    elif random.random() < 0.75:
        arguments = "paid", order, b"{}", random.choice([0, 5000, 99_000]), random.choice(["", "", "a", "b"])
        with suppress(CommandRejected):
            cluster.do(partition_of_message(order, 2), "publish_message", *arguments)
    else:
        cluster.wait(1)
        for job in cluster.do(partition, "activate_jobs", "work", 3, 2000)[1:]:
            cluster.do(partition, "complete_job", job.key)
        state = cluster.leaders[partition].state
        cluster.do(partition, "cancel_instances", listings.list_instance_keys(state, "once", 0, state.last_key)[:1])
    cluster.carry(partition, 3 - partition)


def test_a_signal_reaches_many_receivers_on_disk_in_portions_and_once(stores, monkeypatch):
    monkeypatch.setattr(catching, "RECEIVERS_AT_ONCE", 4)
    go = b.signal("go")
    scenario = Scenario(b.process(b.start(), b.catch("first", go), b.catch("second", go)), checks_each_command=False)
    for _ in range(10):
        scenario.start()
    page_out(stores.attach(scenario.engine).state)

    scenario.signal("go")
    scenario.start()
    scenario.do(scenario.engine.process_due)
    scenario.engine = Engine(load_state(scenario.engine.snapshot(), stores.prepare))
    scenario.wait(0)

    assert sum(isinstance(it, SignalContinued) for it in scenario.log) == 3
    scenario.restore_from_snapshot()
    assert scenario.active() == ["first"] + ["second"] * 10


@pytest.mark.parametrize("second", ["first", "other"])
def test_a_signal_does_not_overtake_one_that_is_delivered_in_portions(stores, monkeypatch, second):
    monkeypatch.setattr(catching, "RECEIVERS_AT_ONCE", 4)
    started = b.process(b.start(event=b.signal("first")), b.service_task("work"), process_id="started")
    model = b.process(b.start(), b.catch("a", b.signal("first")), b.catch("b", b.signal(second)))
    scenario = Scenario(model, started, checks_each_command=False)
    keys = {scenario.start() for _ in range(10)}
    page_out(stores.attach(scenario.engine).state)

    scenario.signal("first")
    scenario.signal(second)
    scenario.do(scenario.engine.deploy, [("model.bpmn", started + b" ")])
    scenario.wait(0)

    assert scenario.results.keys() == keys
    assert scenario.jobs() == ["work"] * (1 + (second == "first"))


def test_signals_behind_a_large_one_go_together_and_reach_neither_their_thrower_nor_later_instances(
    stores, monkeypatch
):
    monkeypatch.setattr(catching, "RECEIVERS_AT_ONCE", 4)
    own = b.signal("own")
    throwing = b.process(b.start(), b.throw("throw", own), b.catch("catch", own), process_id="throwing")
    scenario = Scenario(b.process(b.start(), b.catch("a", b.signal("go"))), throwing, checks_each_command=False)
    for _ in range(6):
        scenario.start()
    page_out(stores.attach(scenario.engine).state)
    scenario.signal("go")
    *_, last = (scenario.start(process_id="throwing") for _ in range(3))

    for _ in range(2):
        scenario.do(scenario.engine.process_due)

    assert not scenario.engine.state.signals
    assert [it.key for it in listings.list_roots(scenario.engine.state)] == [last]


def test_a_call_loads_only_some_of_many_small_instances(stores):
    scenario = Scenario(b.process(b.start(), b.service_task("work")), checks_each_command=False)
    keys = [scenario.start() for _ in range(MAX_LOADED_PAGES + 1)]
    page_out(stores.attach(scenario.engine).state)

    assert [scenario.engine.cancel_instances(keys) for _ in range(2)] == [MAX_LOADED_PAGES, 1]


def test_a_version_without_instances_in_memory_is_not_kept_compiled(stores):
    model = b.process(b.start(), b.service_task("work"))
    scenario = Scenario(model, checks_each_command=False)
    key, first = scenario.start(), weakref.ref(scenario.engine.state.latest["process"])
    scenario.do(scenario.engine.deploy, [("model.bpmn", model + b" ")])

    page_out(stores.attach(scenario.engine).state)
    gc.collect()

    assert first() is None
    scenario.complete("work")
    assert key in scenario.results
    assert scenario.engine.create_instance("process", version=1).element.process.xml == model


def test_messages_from_before_a_start_event_start_nothing(stores):
    scenario = Twins(stores, None)
    for _ in range(80):
        scenario.publish("paid", "a", {"number": 0}, ttl=60)
    scenario.do(scenario.engine.deploy, [("model.bpmn", MODELS[2])])
    for number in (1, 2, 3):
        scenario.publish("paid", "a", {"number": number}, ttl=60)
    scenario.do(scenario.engine.deploy, [("model.bpmn", MODELS[2] + b" ")])
    scenario.check()
    scenario.restore_from_snapshot()

    assert [scenario.complete("work")["number"] for _ in range(3)] == [1, 2, 3]
    assert scenario.jobs() == []
