"""The rules of Camunda 8's documentation: concepts/process-instance-creation."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.conformance.variable_models import part, play
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b
from tests.languages.bpmn.build import service_task


def test_a_process_is_named_by_its_id_or_its_key():
    scenario, _ = play(service_task("a"))
    scenario.start(process_id="", process_key=scenario.engine.state.latest["process"].key)
    assert scenario.jobs() == ["a", "a"]


def test_a_repeated_command_creates_another_instance():
    scenario, key = play(service_task("a"))
    assert scenario.start() != key


def test_the_result_has_the_variables_at_the_end():
    scenario, key = play(b.script_task("add", "=x + 1", "y"), variables={"x": 1})
    assert scenario.results[key] == {"x": 1, "y": 2}


def test_a_command_needs_a_none_start_event():
    scenario = Scenario(b.process(b.start(event=b.message("order"))))
    with pytest.raises(CommandRejected):
        scenario.start()


def test_a_start_instruction_applies_only_the_inputs_of_its_own_element():
    scenario, _ = play(
        service_task("a"),
        part(service_task("b", inputs={"y": "=x"}), inputs={"x": "=1"}),
        variables={"x": 5},
        start_at=["b"],
    )
    assert scenario.complete("b") == {"x": 5, "y": 5}


def test_start_instructions_can_name_several_elements_and_repeat_them():
    scenario, _ = play(part(service_task("a"), service_task("b")), start_at=["a", "b", "b"])
    assert scenario.active() == ["a", "b", "b", "part"]


def test_each_message_starts_an_instance():
    scenario = Scenario(b.process(b.start(event=b.message("order"))))
    scenario.publish("order")
    scenario.publish("order")
    assert len(scenario.results) == 2


def test_each_occurrence_of_a_timer_starts_an_instance():
    scenario = Scenario(b.process(b.start(event=b.timer(cycle="R/PT1M"))))
    scenario.wait(60)
    scenario.wait(60)
    assert len(scenario.results) == 2
