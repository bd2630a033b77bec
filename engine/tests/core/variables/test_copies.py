"""A value costs the node and its log only when it is read or changed."""

import json

import msgspec
import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.events import VariablesCopied
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import DISCOUNT, decision_task

ORDER = {"total": 120, "lines": [{"name": f"Größe {number}", "price": number + 0.5} for number in range(300)]}
TASKS = b.process(b.start(), b.service_task("first"), b.service_task("second"))
CALLED = b.process(b.start(), b.service_task("child"), process_id="called")


def count_logged(scenario, text=b"299.5"):
    return msgspec.msgpack.encode(scenario.log).count(text)


@pytest.mark.parametrize("style", [{}, {"indent": 2}, {"ensure_ascii": False, "separators": (",", ":")}])
def test_an_echo_is_not_logged_again_however_the_worker_spells_it(style):
    scenario = Scenario(TASKS)
    scenario.start(ORDER)
    (job,) = scenario.take("first")

    scenario.do(scenario.engine.complete_job, job.key, json.dumps(ORDER | {"total": 1}, **style).encode())

    assert count_logged(scenario) == 1
    assert scenario.complete("second") == ORDER | {"total": 1}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("1", "1.0"),
        ("1", "true"),
        ("0.1", "0.10000000000000000001"),
        ('"a b"', '"ab"'),
        ('{"a":1,"b":2}', '{"b":2,"a":1}'),
    ],
)
def test_a_value_that_is_nearly_the_same_is_a_change(old, new):
    scenario = Scenario(TASKS)
    key = scenario.start()
    scenario.do(scenario.engine.set_variables, key, f'{{"v":[{old},"\\u00e4{"x" * 300}"]}}'.encode())
    written = f'{{"v":[{new},"ä{"x" * 300}"]}}'.encode()

    scenario.do(scenario.engine.set_variables, key, written)

    assert scenario.engine.state.instances[key].variables == written


def test_called_processes_keep_their_copies_when_the_original_changes():
    scenario = Scenario(CALLED, b.process(b.start(), b.call("call", "called", loop=b.loop("=[1, 2, 3]", "item"))))
    key = scenario.start(ORDER)

    scenario.set(key, lines=[])

    assert count_logged(scenario) == 1
    assert [scenario.job_variables(job)["lines"] for job in scenario.all_jobs()] == [ORDER["lines"]] * 3


def test_two_variables_can_swap_their_values():
    scenario = Scenario(TASKS)
    key = scenario.start({"a": "a" * 600, "b": "b" * 600})

    scenario.set(key, a="b" * 600, b="a" * 600)

    assert scenario.variables(key) == {"a": "b" * 600, "b": "a" * 600}
    assert count_logged(scenario, b"a" * 600) == 1


def test_a_copy_triggers_a_conditional_event_and_an_echo_does_not():
    watch = b.boundary("seen", "first", b.condition("=count(kept) > 0"), interrupting=False)
    scenario = Scenario(b.process(b.start(), b.service_task("first"), [watch, b.service_task("noted")]))
    key = scenario.start(ORDER | {"kept": []})

    for _ in range(2):
        scenario.set(key, kept=ORDER["lines"])

    assert scenario.jobs() == ["first", "noted"]
    assert count_logged(scenario) == 1


def test_beside_an_earlier_release_the_log_has_every_value():
    scenario = Scenario(CALLED, b.process(b.start(), b.call("call", "called")))
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=6))

    scenario.start(ORDER)

    assert VariablesCopied not in map(type, scenario.log)
    assert scenario.engine.state.format == 1
    assert scenario.complete("child") == ORDER


def test_only_the_variables_that_an_expression_reads_are_decoded():
    steps = decision_task("rate", "discount", inputs={"sum": "=total"}), b.script_task("read", "=unreadable", "copy")
    scenario = Scenario(DISCOUNT, b.process(b.start(), *steps))
    variables = b'{"total": 120, "unreadable": [1e9999, "%b"]}' % (b"x" * 2000)

    scenario.do(scenario.engine.create_instance, "process", variables)

    assert [incident.owner.element.id for incident in scenario.incidents()] == ["read"]
