"""Process versions and usage counts."""

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine, RejectionCode
from tests.core.scenario import NOON, Scenario
from tests.languages.bpmn.build import (
    definition,
    end,
    message,
    process,
    resource,
    service_task,
    signal,
    start,
)

HOUR = 3600
FIRST = process(start(), service_task("a"), end())
SECOND = process(start(), service_task("b"), end())


def deploy(scenario, *files):
    deployed = scenario.do(scenario.engine.deploy, [(f"{number}.bpmn", file) for number, file in enumerate(files)])
    return [(item.model.id, item.model.version, item.resource_name) for item in deployed]


def test_a_changed_file_is_a_new_version_and_the_same_file_is_not():
    scenario = Scenario()
    assert deploy(scenario, FIRST) == [("process", 1, "0.bpmn")]
    assert deploy(scenario, FIRST) == [("process", 1, "0.bpmn")]
    assert deploy(scenario, SECOND) == [("process", 2, "0.bpmn")]
    assert deploy(scenario, FIRST) == [("process", 3, "0.bpmn")]


def test_running_instances_keep_their_version_and_new_ones_can_choose():
    scenario = Scenario(FIRST)
    scenario.start()
    deploy(scenario, SECOND)
    scenario.start()
    scenario.start(version=1)
    assert scenario.jobs() == ["a", "a", "b"]
    with pytest.raises(CommandRejected) as rejected:
        scenario.start(version=3)
    assert rejected.value.code is RejectionCode.NOT_FOUND


def test_one_bad_file_refuses_the_whole_deployment():
    scenario = Scenario()
    with pytest.raises(CommandRejected, match=r"1\.bpmn cannot be deployed"):
        deploy(scenario, FIRST, b"<broken")
    with pytest.raises(CommandRejected, match=r"same id: process \(in 0.bpmn and 1.bpmn\)"):
        deploy(scenario, FIRST, SECOND)
    with pytest.raises(CommandRejected, match="no files"):
        deploy(scenario)
    assert not scenario.engine.state.processes


def test_a_file_can_hold_several_processes():
    both = resource(definition(start("s1"), process_id="one"), definition(start("s2"), process_id="two"))
    assert deploy(Scenario(), both) == [("one", 1, "0.bpmn"), ("two", 1, "0.bpmn")]


def test_started_instances_are_counted_by_the_hour_once():
    scenario = Scenario(FIRST)
    hour = NOON // 1000 // HOUR
    scenario.start()
    scenario.start()
    scenario.wait(HOUR)
    scenario.start()
    counts = {hour: 2, hour + 1: 1}
    assert scenario.engine.state.started_by_hour == counts
    # A node that reads a snapshot and the rest of the log counts nothing again.
    restored = Engine.restore(scenario.engine.snapshot())
    assert restored.state.started_by_hour == counts
    scenario.log.clear()
    scenario.checks_each_command = False
    scenario.start()
    restored.apply_all(scenario.log)
    assert restored.state.started_by_hour == scenario.engine.state.started_by_hour == {hour: 2, hour + 1: 2}


def test_the_names_of_file_and_start_message_stay_as_they_were_at_deployment():
    scenario = Scenario(process(start("start", message("=uuid()")), service_task("pay")))
    (name,) = scenario.engine.state.message_starts
    scenario.restore_from_snapshot()
    scenario.publish(name)
    assert scenario.jobs() == ["pay"]
    assert scenario.engine.state.latest["process"].resource_name == "model.bpmn"


@pytest.mark.parametrize("event", [message("go"), message("=name"), signal("=name")])
def test_a_start_event_that_can_never_happen_is_refused_by_its_id(event):
    with pytest.raises(CommandRejected, match="The start event 'second'"):
        Scenario(process(start("first", message("go")), [start("second", event)]))
