"""A subscription that takes every message gets many buffered ones in portions."""

import pytest
from flowplane_engine.core.commands.due_items import DueItemFailed
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from flowplane_engine.core.records.events import MessageCorrelated
from flowplane_engine.core.state.formats import CONDITIONS_FORMAT, CONTROLS_FORMAT
from flowplane_engine.core.waits import backlogs
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions, key_at
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

PORTION = 4
MODEL = b.process(
    b.start(),
    b.service_task("check"),
    [
        b.event_subprocess(
            "each",
            b.start(
                "got", b.message("paid", "=order"), interrupting=False, outputs={"mine": "=number", "copy": "=text"}
            ),
            b.service_task("work"),
            inputs={"mine": "=null", "copy": "=null"},
        )
    ],
)


@pytest.fixture(autouse=True)
def small_portions(monkeypatch):
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", PORTION)


def buffer(count, *, checks_each_command=True, **variables):
    scenario = Scenario(MODEL, checks_each_command=checks_each_command)
    for number in range(count):
        scenario.publish("paid", "a", {"number": number, **variables}, ttl=600)
    return scenario


def received(scenario):
    return [scenario.job_variables(it)["mine"] for it in scenario.all_jobs() if it.type == "work"]


@pytest.mark.parametrize("count", [PORTION + 1, 3 * PORTION])
def test_all_messages_arrive_once_and_in_order_also_after_a_failover(count):
    scenario = buffer(count)

    scenario.start({"order": "a"})
    assert len(received(scenario)) == PORTION
    scenario.restore_from_snapshot()
    scenario.wait(0)

    assert received(scenario) == list(range(count))
    assert not scenario.engine.state.backlogs


def test_one_portion_does_not_raise_the_format():
    scenario = buffer(PORTION)
    scenario.start({"order": "a"})
    assert (len(received(scenario)), scenario.engine.state.format) == (PORTION, 1)


def test_beside_an_earlier_release_all_messages_come_at_once():
    scenario = buffer(3 * PORTION + 1)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=CONDITIONS_FORMAT))

    scenario.start({"order": "a"})

    assert received(scenario) == list(range(3 * PORTION + 1))
    assert scenario.engine.state.format < CONTROLS_FORMAT


@pytest.mark.parametrize(("count", "size", "portion"), [(200, 0, PORTION), (7, 3 * MEGABYTE, 2)])
def test_only_few_messages_are_loaded_from_the_disk(tmp_path, count, size, portion):
    scenario = buffer(count, text="x" * size, checks_each_command=False)
    with Stores(tmp_path) as stores:
        page_out(stores.attach(scenario.engine).state)

        scenario.start({"order": "a"})

        assert sum(isinstance(it, MessageCorrelated) for it in scenario.log) == portion
        assert scenario.engine.state.pages.loaded_pages < count / 2
        while scenario.engine.state.backlogs:
            page_out(scenario.engine.state)
            scenario.do(scenario.engine.process_due)
        scenario.wait(1)
        scenario.restore_from_snapshot()
        assert sorted(received(scenario)) == list(range(count))


def test_the_subscriptions_of_one_command_share_a_portion(tmp_path):
    each = b.boundary("each", "check", b.message("paid", "=order"), interrupting=False)
    items = b.subprocess(
        "item",
        b.start("begin"),
        b.service_task("check"),
        [each, b.service_task("work")],
        loop=b.loop('=["a", "b", "c"]', "order"),
    )
    scenario = Scenario(b.process(b.start(), items), checks_each_command=False)
    for key in "abc" * 3:
        scenario.publish("paid", key, ttl=600)
    with Stores(tmp_path) as stores:
        page_out(stores.attach(scenario.engine).state)

        scenario.start()
        assert (scenario.jobs().count("work"), scenario.engine.state.pages.loaded_pages) == (PORTION, 6)
        scenario.do(scenario.engine.process_due)

        assert scenario.jobs().count("work") == 9


def test_a_new_message_waits_for_its_turn_whatever_its_time_to_live():
    scenario = buffer(PORTION + 1)
    scenario.start({"order": "a"})

    for name, ttl in (("patient", 60), ("brief", 59), ("not kept", 0)):
        scenario.publish("paid", "a", {"number": name}, ttl=ttl)
    scenario.wait(0)

    assert received(scenario)[PORTION:] == [PORTION, "patient", "brief", "not kept"]


def test_the_rest_is_kept_for_the_next_instance():
    scenario = buffer(PORTION + 2)
    scenario.do(scenario.engine.cancel_instance, scenario.start({"order": "a"}))
    scenario.wait(0)
    assert not scenario.engine.state.backlogs

    scenario.start({"order": "a"})

    assert received(scenario) == [PORTION, PORTION + 1]


def test_a_backlog_waits_while_its_instance_is_stopped_or_memory_is_full():
    scenario = buffer(3 * PORTION, text="x" * (MEGABYTE // 3), checks_each_command=False)
    scenario.engine.take_over(room := MemoryLimits())
    scenario.do(scenario.engine.set_limits, {"instance_megabytes": 1})
    scenario.start({"order": "a"})

    scenario.wait(0)
    assert scenario.engine.state.messages.unreceived_bytes > 2 * MEGABYTE
    scenario.do(scenario.engine.set_limits, {"instance_megabytes": 0})
    scenario.resolve()
    room.max_growth = 0
    scenario.do(scenario.engine.process_due)
    assert scenario.engine.state.messages.unreceived_bytes > 2 * MEGABYTE
    room.max_growth = None
    scenario.wait(1)

    assert sorted(received(scenario)) == list(range(3 * PORTION))


def test_a_backlog_that_fails_becomes_an_incident_which_continues_it():
    scenario = buffer(PORTION + 1)
    scenario.start({"order": "a"})

    scenario.do(scenario.engine.set_aside, DueItemFailed(*scenario.engine.state.backlogs))
    scenario.wait(0)
    assert len(received(scenario)) == PORTION
    scenario.resolve()

    assert received(scenario) == list(range(PORTION + 1))


def test_another_partition_gets_a_portion_when_it_has_the_one_before():
    cluster, key = Partitions(MODEL, partitions=2), key_at(2, partitions=2)
    for number in range(2 * PORTION + 1):
        cluster.publish("paid", key, {"number": number}, ttl=600)
    cluster.start(1, {"order": key})

    cluster.carry(1, 2)
    cluster.wait(0)
    assert len(cluster.leaders[2].state.outboxes[1].pending) == PORTION
    cluster.publish("paid", key, {"number": 2 * PORTION + 1}, ttl=600)
    cluster.crash(2)
    for _ in range(2):
        cluster.wait(0)
        cluster.settle()

    assert [variables["mine"] for _, variables in cluster.jobs("work")] == list(range(2 * PORTION + 2))
    assert not cluster.leaders[2].state.backlogs


def test_a_stopped_instance_on_another_partition_gets_only_new_messages():
    cluster, key = Partitions(MODEL, partitions=2), key_at(2, partitions=2)
    cluster.do(1, "set_limits", {"instance_megabytes": 1})
    cluster.leaders[2].take_over(MemoryLimits(), StaticHost([cluster.leaders[1].state]))
    for number in range(3 * PORTION):
        cluster.publish("paid", key, {"number": number, "text": "x" * (MEGABYTE // 3)}, ttl=600)
    cluster.start(1, {"order": key})
    cluster.settle()
    buffer = cluster.leaders[2].state.messages
    before = buffer.unreceived_bytes

    cluster.wait(0)
    cluster.publish("paid", key, {"number": -1}, ttl=600)

    assert buffer.unreceived_bytes == before > 2 * MEGABYTE
