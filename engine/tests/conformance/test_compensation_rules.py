"""The rules of Camunda 8's documentation: modeler/bpmn/compensation-events and compensation-handler."""

import pytest
from tests.conformance.variable_models import on_signal, part, play, undo
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task

REGRET = b.throw("regret", b.compensation())


def test_the_throw_event_waits_for_the_handler():
    scenario, _ = play(service_task("a"), REGRET, service_task("next"), *undo("a"))
    scenario.work("a", "undo-a", "next")


def test_an_end_event_compensates_too():
    scenario, key = play(b.task("a"), b.end("regret", b.compensation()), *undo("a"))
    scenario.work("undo-a")
    assert key in scenario.results


@pytest.mark.parametrize("interrupting", [False, True])
def test_an_active_or_terminated_activity_is_not_compensated(interrupting):
    scenario, _ = play(service_task("a"), [b.boundary("on", "a", b.signal("news"), interrupting), REGRET], *undo("a"))
    scenario.signal("news")
    assert "undo-a" not in scenario.jobs()


def test_difference_handlers_run_one_at_a_time_in_reverse_order():
    scenario, _ = play(b.task("a"), b.task("b"), REGRET, *undo("a"), *undo("b"))
    scenario.work("undo-b", "undo-a")


def test_completed_subprocesses_are_compensated_at_any_depth():
    scenario, _ = play(part(part(b.task("a"), *undo("a"), name="inner")), REGRET)
    scenario.work("undo-a")


def test_difference_the_handler_of_a_subprocess_replaces_the_handlers_in_it():
    scenario, _ = play(part(b.task("a"), *undo("a")), REGRET, service_task("next"), *undo("part"))
    scenario.work("undo-part", "next")


@pytest.mark.parametrize("interrupting", [False, True])
def test_an_active_or_terminated_subprocess_is_not_compensated(interrupting):
    scenario, _ = play(
        part(b.task("a"), service_task("b"), *undo("a")),
        [b.boundary("on", "part", b.signal("news"), interrupting), REGRET],
    )
    scenario.signal("news")
    assert "undo-a" not in scenario.jobs()


def test_a_throw_event_in_a_subprocess_stays_in_it():
    scenario, _ = play(b.task("a"), part(b.task("b"), REGRET, *undo("b")), service_task("next"), *undo("a"))
    scenario.work("undo-b", "next")


def test_compensation_stops_at_a_call_activity():
    child = b.process(b.start(), b.task("a"), *undo("a"), process_id="called")
    scenario = Scenario(child, b.process(b.start(), b.call("call", "called"), REGRET))
    assert scenario.start() in scenario.results


def test_a_multi_instance_activity_is_compensated_once():
    scenario, _ = play(b.task("a", loop=b.loop("=[1, 2]")), REGRET, service_task("next"), *undo("a"))
    scenario.work("undo-a", "next")


def test_a_multi_instance_activity_is_compensated_only_after_all_its_items():
    scenario, _ = play(service_task("a", loop=b.loop("=[1, 2]")), on_signal(REGRET), *undo("a"))
    scenario.complete("a")
    scenario.signal("news")
    assert scenario.jobs() == ["a"]


def test_a_throw_event_can_name_one_activity():
    scenario, _ = play(
        b.task("a"), b.task("b"), b.throw("regret", b.compensation("a")), service_task("next"), *undo("a"), *undo("b")
    )
    scenario.work("undo-a", "next")


def test_difference_a_named_activity_in_another_scope_is_only_a_warning():
    file = b.process(b.start(), b.task("a"), part(b.throw("regret", b.compensation("a"))), *undo("a"))
    assert [it.element_id for it in b.read_resource(file)[0].warnings] == ["regret"]


def test_difference_a_named_activity_without_a_handler_is_only_a_warning():
    file = b.process(b.start(), b.task("a"), b.throw("regret", b.compensation("a")))
    assert [it.element_id for it in b.read_resource(file)[0].warnings] == ["regret"]


@pytest.mark.parametrize("interrupting", [False, True])
def test_an_event_subprocess_compensates_the_scope_around_it(interrupting):
    scenario, _ = play(b.task("a"), service_task("b"), on_signal(REGRET, interrupting=interrupting), *undo("a"))
    scenario.signal("news")
    assert "undo-a" in scenario.jobs()


def test_a_handler_runs_once_for_each_completion():
    scenario, _ = play(
        b.task("a"), service_task("b"), on_signal(REGRET, interrupting=True), *undo("a"), start_at=["a", "a"]
    )
    scenario.signal("news")
    scenario.work("undo-a", "undo-a")


@pytest.mark.parametrize("handler", [part(service_task("child"), undoes=True), b.call("call", "called", undoes=True)])
def test_a_handler_can_be_a_subprocess_or_a_call(handler):
    scenario, _ = play(b.task("a"), REGRET, service_task("next"), *undo("a", handler))
    scenario.work("child", "next")


def test_a_handler_can_be_multi_instance():
    scenario, _ = play(b.task("a"), REGRET, *undo("a", loop=b.loop("=[1, 2]")))
    assert scenario.jobs() == ["undo-a", "undo-a"]


def test_a_handler_ends_when_its_throw_event_is_interrupted():
    scenario, _ = play(b.task("a"), REGRET, on_signal(service_task("next"), interrupting=True), *undo("a"))
    scenario.signal("news")
    assert scenario.jobs() == ["next"]


def test_a_handler_has_its_own_inputs_and_none_of_its_activity():
    scenario, _ = play(b.task("a", inputs={"body": "=1"}), REGRET, *undo("a", inputs={"url": "=2"}))
    assert scenario.complete("undo-a") == {"url": 2}


@pytest.mark.parametrize("outputs", [{}, {"status": "=status"}])
def test_the_results_of_a_handler_are_merged_into_the_instance(outputs):
    scenario, key = play(
        service_task("book", outputs={"status": "=status"}), service_task("pay"), REGRET, *undo("book", outputs=outputs)
    )
    scenario.complete("book", {"status": "booked"})
    scenario.complete("pay", {"status": "paid"})
    assert scenario.complete("undo-book", {"status": "cancelled"}) == {"status": "paid"}
    assert scenario.results[key] == {"status": "cancelled"}


def test_a_handler_is_outside_the_event_subprocess_that_throws():
    scenario, key = play(
        b.task("a"), service_task("b"), on_signal(REGRET, inputs={"x": "=2"}), *undo("a"), variables={"x": 1}
    )
    scenario.signal("news")
    assert scenario.complete("undo-a", {"x": 3}) == {"x": 1}
    assert scenario.variables(key) == {"x": 3}


def test_difference_a_handler_sees_the_variables_of_its_completed_subprocess():
    scenario, key = play(
        part(b.task("a"), b.task("b"), *undo("a"), *undo("b"), inputs={"x": "=2"}), REGRET, variables={"x": 1}
    )
    assert scenario.complete("undo-b", {"x": 3}) == {"x": 2}
    assert scenario.complete("undo-a") == {"x": 3}
    assert scenario.results[key] == {"x": 3}
