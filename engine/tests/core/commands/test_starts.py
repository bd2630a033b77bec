"""Idempotency keys and runtime instructions."""

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.events import ElementEntered
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.start_keys import make_fingerprint
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

HOUR = 3600
EMPTY = b.process(b.start(), b.end())


def start(scenario, key):
    return scenario.start(fingerprint=make_fingerprint(key, "request"))


def find(scenario, key):
    state = scenario.engine.state
    first = state.start_keys.find(make_fingerprint(key, "request"), state.now)
    return first and first.instance_key


def test_a_key_is_remembered_for_a_day_as_a_digest_and_needs_no_format():
    scenario = Scenario(EMPTY)
    scenario.wait(HOUR - 1)
    first = start(scenario, "secret")
    scenario.wait(24 * HOUR)
    later = start(scenario, "later")
    scenario.restore_from_snapshot()
    assert (find(scenario, "secret"), scenario.engine.state.format) == (first, 1)
    assert b"secret" not in scenario.engine.snapshot()

    scenario.wait(HOUR)
    assert find(scenario, "secret") is None
    scenario.start()
    assert find(scenario, "later") == later
    assert scenario.engine.state.start_keys.memory_bytes == 44


def test_a_key_keeps_its_remaining_time_when_the_clock_goes_back():
    scenario = Scenario(EMPTY)
    first = start(scenario, "a")
    scenario.do(scenario.engine.set_time, scenario.engine.state.now - 1000 * HOUR * 1000)
    assert find(scenario, "a") == first
    scenario.wait(25 * HOUR)
    assert find(scenario, "a") is None


def test_keys_beyond_the_memory_of_an_earlier_release_raise_the_format():
    scenario = Scenario(EMPTY)
    scenario.engine.take_over(MemoryLimits(memory_bytes=1000))

    keys = [start(scenario, it) for it in "abc"]

    assert [find(scenario, it) for it in "abc"] == keys
    assert scenario.engine.state.format == 7


def test_keys_expire_during_a_shortage_although_nothing_starts():
    scenario = Scenario(EMPTY)
    start(scenario, "a")
    scenario.engine.take_over(MemoryLimits(refusal="The disk is low."))
    scenario.wait(25 * HOUR)

    scenario.do(scenario.engine.process_due)

    assert scenario.engine.state.start_keys.memory_bytes == 0


def test_beside_an_earlier_release_a_key_without_room_is_refused_and_none_is_forgotten():
    scenario = Scenario(EMPTY)
    scenario.engine.take_over(MemoryLimits(memory_bytes=1000), StaticHost(common_format=6))
    keys = [start(scenario, it) for it in "ab"]
    with pytest.raises(CommandRejected, match="room for 2 idempotency keys"):
        start(scenario, "c")
    scenario.start()
    assert [find(scenario, it) for it in "abc"] == [*keys, None]

    scenario.wait(25 * HOUR)
    assert start(scenario, "c") == find(scenario, "c")


def test_an_instance_is_terminated_with_the_results_of_its_element_before_anything_follows():
    scenario = Scenario(b.process(b.start(), b.service_task("pay", outputs={"paid": "=1"}), b.service_task("ship")))
    key = scenario.start(start_at=["pay"], ends_after=("pay",), tags=("test",), business_id="o-1")
    scenario.restore_from_snapshot()
    instance = scenario.engine.state.instances[key]
    scenario.complete("pay")

    assert (scenario.results, instance.variables) == ({key: None}, b'{"paid":1}')
    assert sum(isinstance(it, ElementEntered) for it in scenario.log) == 1


def test_an_interrupted_element_terminates_it_too():
    late = [b.boundary("late", "pay", b.timer("PT1S")), b.service_task("remind")]
    scenario = Scenario(b.process(b.start(), b.service_task("pay"), late))
    key = scenario.start(ends_after=("pay",))
    scenario.wait(1)
    assert (scenario.results, scenario.jobs()) == ({key: None}, [])


def test_neither_an_item_nor_a_called_element_of_the_same_id_terminates_it():
    child = b.process(b.start(), b.service_task("pay"), process_id="child")
    scenario = Scenario(child, b.process(b.start(), b.call("pay", "child", loop=b.loop("=[1, 2]")), b.end()))
    key = scenario.start(ends_after=("pay",))
    scenario.complete("pay")
    assert scenario.results == {}
    scenario.complete("pay")
    assert scenario.results == {key: None}
