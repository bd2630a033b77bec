"""Call activities."""

from flowplane_engine.core.records.events import IncidentReason
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import (
    boundary,
    call,
    end,
    loop,
    message,
    process,
    service_task,
    start,
    subprocess,
    timer,
)

CALLED = process(start(), service_task("work"), end(), process_id="called")


def test_all_variables_are_passed_and_returned_by_default():
    outer = subprocess("scope", start("s1"), call("call", "called"), end("e1"), inputs={"own": "=2"})
    scenario = Scenario(CALLED, process(start(), outer, end()))
    key = scenario.start({"x": 1})
    assert scenario.complete("work", {"own": 3, "y": 4}) == {"x": 1, "own": 2}
    assert scenario.results == {key: {"x": 1, "y": 4}}


def test_mappings_select_the_variables_passed_and_returned():
    activity = call("call", "called", returns_all=False, inputs={"a": "=x + 1"}, outputs={"result": "=b"})
    scenario = Scenario(CALLED, process(start(), activity, end()))
    key = scenario.start({"x": 1})
    assert scenario.complete("work", {"b": 5, "x": 9})["a"] == 2
    assert scenario.results == {key: {"x": 1, "result": 5}}


def test_no_variables_are_returned_without_propagation_or_mappings():
    scenario = Scenario(CALLED, process(start(), call("call", "called", returns_all=False), end()))
    key = scenario.start({"x": 1})
    scenario.complete("work", {"x": 2, "b": 5})
    assert scenario.results == {key: {"x": 1}}


def test_the_called_process_is_chosen_by_an_expression_and_must_exist():
    scenario = Scenario(CALLED, process(start(), call("call", "=target"), end()))
    key = scenario.start({"target": "unknown"})
    (incident,) = scenario.incidents()
    assert incident.reason is IncidentReason.PROCESS_NOT_FOUND
    assert "'unknown'" in incident.message
    scenario.do(scenario.engine.set_variables, key, b'{"target":"called"}')
    scenario.resolve()
    assert scenario.jobs() == ["work"]


def test_a_process_that_waits_for_a_message_cannot_be_called():
    called = process(start("start", message("go")), end(), process_id="called")
    scenario = Scenario(called, process(start(), call("call", "called"), end()))
    scenario.start()
    assert "no start event without a trigger" in scenario.problems()[0]


def test_terminating_a_call_activity_terminates_the_called_process():
    caller = process(start(), call("call", "called"), end(), [boundary("late", "call", timer("PT1M")), end("gave-up")])
    scenario = Scenario(CALLED, caller)
    for how in ("timer", "cancel"):
        key = scenario.start()
        if how == "timer":
            scenario.wait(60)
        else:
            scenario.do(scenario.engine.cancel_instance, key)
        assert key in scenario.results
        assert not scenario.active()
        assert not scenario.all_jobs()


def test_a_process_is_called_for_each_item():
    activity = call(
        "call", "called", loop=loop("=[1,2]", item="i", results="all", result="=r"), outputs={"r": "=i * 10"}
    )
    scenario = Scenario(CALLED, process(start(), activity, end()))
    key = scenario.start()
    scenario.complete("work")
    scenario.complete("work")
    assert scenario.results == {key: {"all": [10, 20]}}


def test_called_instances_are_not_counted_as_started():
    scenario = Scenario(CALLED, process(start(), call("call", "called"), end()))
    scenario.start()
    assert sum(scenario.engine.state.started_by_hour.values()) == 1
