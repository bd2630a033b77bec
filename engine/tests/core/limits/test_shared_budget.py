"""While memory is tight, the large instances of all partitions share one budget."""

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from flowplane_engine.core.rejections import CommandRejected
from tests.core.growth import PAY, each
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

MODELS = (
    b.process(b.start(), PAY, process_id="other"),
    *(
        b.process(b.start(), b.service_task("check"), b.call("call", "other", loop=each()), process_id=name)
        for name in ("faulty", "sound")
    ),
)


def limited(megabytes=6):
    scenario = Scenario(*MODELS, checks_each_command=False)
    scenario.do(scenario.engine.set_limits, {"instance_megabytes": megabytes})
    return scenario


def start(scenario, process_id, megabytes):
    return scenario.start({"items": [0] * 10 * megabytes, "text": "x" * (MEGABYTE // 10)}, process_id=process_id)


def grow(scenario, process_id, megabytes):
    key = start(scenario, process_id, megabytes)
    scenario.complete("check")
    return scenario.engine.state.instances[key]


def tighten(scenario, *others):
    scenario.engine.take_over(MemoryLimits(is_tight=True), StaticHost([it.engine.state for it in others]))


@pytest.fixture
def scenario():
    """A partition, beside another on which two instances exceed the budget together."""
    scenario, other = limited(), limited()
    for _ in range(2):
        grow(other, "faulty", 5)
    assert not other.incidents()
    tighten(scenario, other)
    return scenario


def test_only_the_process_that_has_filled_the_memory_is_stopped(scenario):
    assert grow(scenario, "sound", 3).tree_size > 3 * MEGABYTE
    assert grow(scenario, "faulty", 3).tree_size < 2 * MEGABYTE
    (problem,) = scenario.problems()
    assert problem.startswith("An instance of 'faulty' cannot grow")


def test_a_retry_continues_only_with_a_higher_limit(scenario):
    root = grow(scenario, "faulty", 5)
    scenario.resolve()
    scenario.wait(1)
    assert root.tree_size < 4 * MEGABYTE

    scenario.do(scenario.engine.set_limits, {"instance_megabytes": 20})
    scenario.resolve()
    scenario.wait(1)
    assert len(scenario.jobs()) == 50


def test_a_futile_retry_does_not_raise_the_instances_own_budget(scenario):
    grow(scenario, "faulty", 8)
    scenario.engine._tokens.budgets.memory_limits.is_tight = False
    scenario.resolve()
    scenario.wait(1)
    assert "needs more than 6 MB" in scenario.problems()[0]


def test_the_results_of_workers_stop_no_instance(scenario):
    collect = b.service_task("pay", loop=b.loop("=items", results="all", result="=text"))
    scenario.do(scenario.engine.deploy, [("next.bpmn", b.process(b.start(), collect, process_id="faulty"))])
    start(scenario, "faulty", 4)
    for _ in range(40):
        scenario.complete("pay")
    assert not scenario.incidents()
    assert not scenario.active()


def test_large_instances_that_grow_no_more_finish():
    scenario = limited()
    for _ in range(2):
        grow(scenario, "faulty", 5)
    tighten(scenario)
    for _ in range(100):
        scenario.complete("pay")
    assert not scenario.active()


def test_a_process_gets_no_new_instances_while_its_stopped_ones_fill_the_memory():
    scenario = limited(1)
    root = grow(scenario, "faulty", 2)
    tighten(scenario)
    with pytest.raises(CommandRejected, match="instances of 'faulty' that were stopped"):
        start(scenario, "faulty", 1)
    start(scenario, "sound", 1)

    scenario.do(scenario.engine.cancel_instance, root.key)
    start(scenario, "faulty", 1)
    assert scenario.jobs() == ["check", "check"]


def test_a_message_that_also_starts_a_sound_process_is_taken():
    scenario = limited(1)
    grow(scenario, "faulty", 2)
    tighten(scenario)

    def publish_to(process_id):
        model = b.process(b.start(event=b.message("go")), PAY, process_id=process_id)
        scenario.do(scenario.engine.deploy, [("next.bpmn", model)])
        scenario.publish("go", "")

    with pytest.raises(CommandRejected, match="were stopped"):
        publish_to("faulty")
    publish_to("sound")
    assert scenario.jobs() == ["pay", "pay"]


def test_neither_a_timer_nor_a_signal_starts_such_a_process_until_there_is_room():
    scenario = limited(1)
    root = grow(scenario, "faulty", 2)
    tighten(scenario)
    model = b.process(
        b.start(event=b.timer(cycle="R/PT1H")), PAY, [b.start("on", b.signal("go")), "pay"], process_id="faulty"
    )
    scenario.do(scenario.engine.deploy, [("next.bpmn", model)])
    scenario.wait(3600)
    with pytest.raises(CommandRejected, match="were stopped"):
        scenario.signal("go")
    assert scenario.jobs() == []

    scenario.do(scenario.engine.cancel_instance, root.key)
    scenario.wait(1)
    assert scenario.jobs() == ["pay"]


def test_nor_does_a_condition_or_another_models_signal():
    scenario = limited(1)
    root = grow(scenario, "faulty", 2)
    tighten(scenario)
    model = b.process(
        b.start(event=b.condition("=on")), PAY, [b.start("on", b.signal("go")), "pay"], process_id="faulty"
    )
    scenario.do(
        scenario.engine.deploy, [("a.bpmn", model), ("b.bpmn", b.process(b.start(), b.end(event=b.signal("go"))))]
    )
    with pytest.raises(CommandRejected, match="were stopped"):
        scenario.do(scenario.engine.evaluate_conditions, b'{"on": true}')
    scenario.start()
    assert scenario.jobs() == []

    scenario.do(scenario.engine.cancel_instance, root.key)
    scenario.resolve()
    assert scenario.jobs() == ["pay"]
