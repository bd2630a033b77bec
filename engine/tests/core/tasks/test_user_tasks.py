"""User tasks in the state: their attributes are checked, and their changes outlast a replay and a migration."""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.languages.bpmn.assignments import read_attribute
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import boundary, end, process, start, timer, user_task


def model(**options):
    return process(start(), user_task("ask", native=True, **options), end(), [boundary("late", "ask", timer("PT1H"))])


def attribute(scenario, name):
    (task,) = scenario.engine.state.user_tasks.values()
    return read_attribute(json.loads(task.headers), name)


@pytest.mark.parametrize(
    ("options", "wrong", "right", "reason"),
    [
        ({"priority": "=value"}, 101, 100, "priority must be a whole number from 0 to 100, not '101'"),
        ({"schedule": {"dueDate": "=value"}}, "soon", "2027-01-01T00:00:00Z", "dueDate must be a date and time"),
        ({"assignment": {"candidateUsers": "=value"}}, [1], ["ada"], "candidateUsers must be a list of strings"),
    ],
)
def test_an_invalid_attribute_is_an_incident_until_it_is_corrected(options, wrong, right, reason):
    scenario = Scenario(model(**options))
    key = scenario.start({"value": wrong})
    assert (reason in scenario.problems()[0], scenario.engine.state.user_tasks) == (True, {})

    scenario.do(scenario.engine.set_variables, key, json.dumps({"value": right}).encode())
    scenario.resolve()

    assert len(scenario.engine.state.user_tasks) == 1


def test_an_invalid_constant_is_rejected_at_deployment():
    with pytest.raises(CommandRejected, match=r"'ask'.* its priority must be a whole number"):
        Scenario(model(priority="high"))


def test_a_task_of_an_earlier_release_opens_with_whatever_it_has():
    headers = {"io.camunda.zeebe:dueDate": "soon"}

    assert [read_attribute(headers, name) for name in ("dueDate", "priority", "creationDate")] == [
        None,
        50,
        "1970-01-01T00:00:00.000Z",
    ]


def test_only_a_change_raises_the_format_and_it_waits_for_all_nodes():
    scenario = Scenario(model(assignment={"assignee": "ada"}))
    scenario.start()
    (key,) = scenario.engine.state.user_tasks

    scenario.do(scenario.engine.change_user_task, key, {"assignee": "ada"}, 3)
    with pytest.raises(CommandRejected, match=r"1\.3\.0 on all nodes"):
        scenario.do(scenario.engine.change_user_task, key, {"assignee": "bob"}, 3)
    assert (attribute(scenario, "assignee"), scenario.engine.state.format) == ("ada", 1)

    scenario.do(scenario.engine.change_user_task, key, {"assignee": "bob"})
    assert (attribute(scenario, "assignee"), scenario.engine.state.format) == ("bob", 4)


def test_a_migrated_task_keeps_its_assignee_and_an_interrupted_one_is_gone():
    scenario = Scenario(model())
    key = scenario.start()
    scenario.do(scenario.engine.change_user_task, *scenario.engine.state.user_tasks, {"assignee": "bob"})
    (deployed,) = scenario.do(scenario.engine.deploy, [("next.bpmn", model(name="Ask"))])

    scenario.do(scenario.engine.migrate_instance, key, deployed.model.key, {})
    assert attribute(scenario, "assignee") == "bob"

    scenario.wait(3600)
    assert scenario.engine.state.user_tasks == {}
