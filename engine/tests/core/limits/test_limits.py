"""Bounds: no model and no client can keep others waiting, or write more than the log can hold at once."""

import json

import msgspec
import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.execution import execution
from flowplane_engine.core.flow import command_limits
from flowplane_engine.core.flow.command_limits import MAX_CALL_DEPTH, MAX_STEPS
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.variables.scopes import MAX_TOKENS_IN_A_SCOPE
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    call,
    catch,
    definition,
    end,
    exclusive,
    loop,
    message,
    parallel,
    process,
    receive_task,
    resource,
    script_task,
    service_task,
    signal,
    start,
    subprocess,
    task,
    timer,
    when,
)
from tests.seeds import sample

LARGEST_RECORD = 32 * MEGABYTE


def text(megabytes):
    return "x" * int(megabytes * MEGABYTE)


class Recorder(Scenario):
    """Checks the size of what each command writes, and keeps nothing of it."""

    def do(self, command, *arguments, **options):
        try:
            return command(*arguments, **options)
        finally:
            events = self.engine.take_events()
            assert len(msgspec.msgpack.encode(events)) <= LARGEST_RECORD
            self.largest = max(getattr(self, "largest", 0), len(events))


def test_an_endless_loop_leaves_time_for_others_and_can_be_cancelled():
    scenario = Recorder(
        process(start(), exclusive("again"), task("count"), "again"),
        process(start(), service_task("pay"), end(), process_id="other"),
    )
    key = scenario.start()
    for _ in range(3):
        assert scenario.engine.next_due() > scenario.engine.state.now
        scenario.start(process_id="other")
        scenario.wait(0.01)
    assert scenario.largest < 4 * MAX_STEPS
    assert scenario.jobs() == ["pay"] * 3
    scenario.do(scenario.engine.cancel_instance, key)
    assert scenario.active() == ["pay"] * 3


def test_a_process_that_calls_itself_forever_becomes_an_incident():
    scenario = Recorder(process(start(), call("call", "process"), end()))
    key = scenario.start()
    for _ in range(10):
        scenario.wait(0.01)
    (problem,) = scenario.problems()
    assert f"{MAX_CALL_DEPTH:,}th call" in problem
    scenario.do(scenario.engine.cancel_instance, key)
    assert not scenario.active()


def test_variables_grow_to_a_limit_and_can_always_shrink():
    scenario = Recorder(process(start(), service_task("pay"), end()))
    key = scenario.start({"a": text(3), "b": text(3)})
    (job,) = scenario.take("pay")
    more = json.dumps({"c": text(3)}).encode()
    for command, *arguments in (
        (scenario.engine.complete_job, job.key, more),
        (scenario.engine.fail_job, job.key, 1, 0, "", more),
        (scenario.engine.throw_error, job.key, "BAD", "", more),
        (scenario.engine.set_variables, key, more),
    ):
        with pytest.raises(CommandRejected, match="more than 8 MB"):
            scenario.do(command, *arguments)
    scenario.do(scenario.engine.set_variables, key, json.dumps({"a": text(3.5)}).encode())
    scenario.do(scenario.engine.set_variables, key, b'{"b":1}')
    scenario.do(scenario.engine.complete_job, job.key, more)
    assert not scenario.active()


def test_oversized_mapping_results_are_an_incident():
    copies = {f"copy{number}": "=a" for number in range(5)}
    scenario = Recorder(process(start(), service_task("pay", inputs=copies), end()))
    key = scenario.start({"a": text(2)})
    assert "more than 8 MB" in scenario.problems()[0]
    scenario.do(scenario.engine.set_variables, key, b'{"a":1}')
    scenario.resolve()
    assert scenario.jobs() == ["pay"]


def test_a_script_that_doubles_a_text_forever_is_stopped():
    scenario = Recorder(process(start(), exclusive("again"), script_task("double", "=a + a", "a"), "again"))
    scenario.start({"a": text(0.01)})
    for _ in range(10):
        scenario.wait(0.01)
    assert len(scenario.incidents()) == 1


def test_results_of_a_loop_have_a_limit():
    scope = subprocess("each", start("s1"), end("e1"), loop=loop("=[1,2,3,4,5]", results="all", result="=string(a)"))
    scenario = Recorder(process(start(), scope, end()))
    scenario.start({"a": text(2)})
    scenario.wait(0.1)
    assert "The results of 'each' take more than 8 MB." in scenario.problems()


def test_a_loop_that_calls_with_large_variables_continues_in_pieces():
    called = process(start(), service_task("work"), end(), process_id="called")
    scenario = Recorder(called, process(start(), call("call", "called", loop=loop("=items")), end()))
    scenario.start({"a": text(3), "items": list(range(20))})
    assert len(scenario.jobs()) < 20
    for _ in range(20):
        scenario.wait(0.01)
    assert len(scenario.jobs()) == 20


def test_a_message_that_does_not_fit_waits_until_variables_shrink():
    scenario = Recorder(process(start(), receive_task("pay", message("paid", "=order")), service_task("next"), end()))
    key = scenario.start({"order": "o-1", "a": text(6)})
    scenario.publish("paid", "o-1", {"b": text(3)}, ttl=60)
    (problem,) = scenario.problems()
    assert "'paid' came with" in problem
    scenario.do(scenario.engine.set_variables, key, b'{"a":1}')
    scenario.resolve()
    assert scenario.jobs() == ["next"]


def test_a_signal_with_large_variables_is_refused_when_many_wait():
    scenario = Recorder(process(start(), catch("wait", signal("go")), service_task("next"), end()))
    for _ in range(20):
        scenario.start()
    with pytest.raises(CommandRejected, match="for 20 receivers"):
        scenario.signal("go", {"a": text(1)})
    scenario.signal("go", {"a": text(0.5)})
    scenario.wait(0.01)
    assert scenario.jobs() == ["next"] * 20


def test_a_message_with_large_variables_is_refused_when_it_starts_many_processes():
    names = [f"p{number}" for number in range(10)]
    processes = [
        definition(start(f"s-{name}", message("go")), service_task(f"t-{name}", "next"), process_id=name)
        for name in names
    ]
    scenario = Recorder(resource(*processes))
    with pytest.raises(CommandRejected, match="for 10 receivers"):
        scenario.publish("go", variables={"a": text(3)})
    scenario.publish("go", variables={"a": text(1)})
    scenario.wait(0.01)
    assert scenario.jobs() == ["next"] * 10


def test_a_large_file_with_many_processes_is_refused():
    processes = [definition(start(f"s{number}"), process_id=f"p{number}") for number in range(20)]
    with pytest.raises(CommandRejected, match="too many processes for the size"):
        Recorder(resource(*processes, extra=f"<!--{text(2)}-->"))


def test_timers_that_are_due_together_fire_in_batches():
    scenario = Recorder(process(start(), catch("pause", timer("PT1M")), service_task("next"), end()))
    for _ in range(4000):
        scenario.start()
    scenario.engine.state.now += 60_000
    scenario.do(scenario.engine.process_due)
    assert 0 < len(scenario.jobs()) < 4000
    scenario.wait(0)
    assert len(scenario.jobs()) == 4000


def test_an_endlessly_splitting_instance_is_cancelled_by_one_command():
    scenario = Recorder(process(start(), exclusive("again"), parallel("fork"), "again", ["fork", service_task("a")]))
    key = scenario.start()
    scenario.wait(0.01)
    scenario.do(scenario.engine.cancel_instance, key)
    assert not scenario.active()
    assert not scenario.engine.state.waits


def test_a_condition_that_never_comes_true_does_not_stop_the_engine():
    path = [start(), exclusive("again"), exclusive("done"), when("=n = 1"), end()]
    scenario = Recorder(process(*path, ["done", when("=true"), "again"]))
    key = scenario.start({"n": 0})
    scenario.do(scenario.engine.set_variables, key, b'{"n":1}')
    scenario.wait(0.01)
    assert key not in scenario.engine.state.instances


def run_until_idle(scenario):
    for _ in range(100):
        if scenario.engine.next_due() is None:
            return
        scenario.engine.state.now += 10
        scenario.do(scenario.engine.process_due)
    pytest.fail("the engine still has due items")


def test_tokens_that_double_forever_are_stopped():
    scenario = Recorder(process(start(), exclusive("again"), parallel("fork"), "again", ["fork", task("a"), "again"]))
    scenario.start()
    run_until_idle(scenario)
    assert len(scenario.active()) == MAX_TOKENS_IN_A_SCOPE
    assert "'fork' would create more than" in scenario.problems()[0]


def test_calls_that_double_forever_are_stopped(monkeypatch):
    monkeypatch.setattr(command_limits, "MAX_ACTIVE_ELEMENTS", 5000)
    scenario = Recorder(process(start(), call("call", "process", loop=loop("=[1,2]"))))
    scenario.start()
    run_until_idle(scenario)
    assert "More than 5,000 elements are active" in scenario.problems()[0]


@pytest.mark.parametrize(("script", "megabytes"), [("=count(for i in 1..{} return i)", 0), ("=a", 3)])
@pytest.mark.parametrize("divisor", sample([1, 10], in_ci=[10]))
@pytest.mark.product
def test_costly_steps_are_postponed_sooner(monkeypatch, script, megabytes, divisor):
    for module in (execution, command_limits):
        monkeypatch.setattr(module, "MAX_EFFORT", module.MAX_EFFORT / divisor)
        monkeypatch.setattr(module, "MAX_WRITTEN_BYTES", module.MAX_WRITTEN_BYTES // divisor)
    script, megabytes = script.format(100_000 // divisor), megabytes / divisor
    scenario = Recorder(process(start(), *(script_task(f"step-{number}", script, "n") for number in range(20))))
    for _ in range(3):
        scenario.start({"a": text(megabytes)})
    scenario.engine.state.now += 10
    scenario.do(scenario.engine.process_due)
    assert scenario.largest < 30
    assert scenario.engine.next_due() == scenario.engine.state.now
    run_until_idle(scenario)
    assert not scenario.active()


@pytest.mark.parametrize(
    "part",
    [
        service_task("x", "=a", loop=loop("=items")),
        receive_task("x", message("paid", "=a"), loop=loop("=items")),
        call("x", "=a", loop=loop("=items")),
    ],
)
def test_long_names_do_not_make_a_command_too_large(part):
    Recorder(process(start(), part)).start({"a": text(1), "items": list(range(40))})


def test_a_long_name_of_a_worker_does_not_make_a_command_too_large():
    scenario = Recorder(process(start(), service_task("pay", loop=loop("=items"))))
    scenario.start({"items": list(range(40))})
    assert len(scenario.do(scenario.engine.activate_jobs, "pay", 40, 1000, text(1))) == 40


def test_many_copies_of_a_variable_are_stopped_before_they_are_made():
    scenario = Recorder(process(start(), task("copy", inputs={f"copy{number}": "=a" for number in range(50)})))
    scenario.start({"a": text(1)})
    assert scenario.problems() == ["The mappings up to the target 'copy9' produce too much data."]


def test_a_value_that_is_nested_forever_stays_readable():
    scenario = Scenario(process(start(), exclusive("again"), script_task("wrap", "=[a]", "a"), "again"))
    key = scenario.start()
    run_until_idle(scenario)
    assert "nested too deeply" in scenario.problems()[0]
    assert scenario.engine.state.instances[key].variables.count(b"[") < 300


def test_a_mapping_to_an_endless_path_is_refused():
    with pytest.raises(CommandRejected, match="The task 'deep' has an input mapping to a path"):
        Recorder(process(start(), task("deep", inputs={".".join("a" * 2000): "=1"})))
