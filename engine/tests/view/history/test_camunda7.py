"""The history reads a model in the dialect of its deployment, and has the types of variables."""

import json

import pytest
from flowplane_engine.view.history.variable_writes import forget_writes
from tests.core.camunda7.build import external, line, node, parameters, typed
from tests.core.camunda7.walks import loop
from tests.view.scenario import ViewScenario


@pytest.mark.parametrize("is_following", [True, False], ids=["log", "snapshot"])
def test_types_and_computed_names_are_stored_and_go_with_their_instance(is_following):
    scenario = ViewScenario()
    scenario.is_following = is_following
    file = line(external("a", loop(c_collection="${items}")), node("userTask", "ask", name="Order ${n}"))
    scenario.do(scenario.engine.deploy, [("a.bpmn", file)])
    variables = typed({"n": (1, "Long"), "s": (1, "Short"), "items": [1]})
    scenario.do(scenario.engine.create_instance, "process", variables)
    scenario.complete("a", {"s": "text"})
    if not is_following:
        scenario.continue_from_snapshot()
    execute = scenario.database.execute
    assert execute("SELECT name, type FROM variable_types").fetchall() == [("n", "Long")]
    assert scenario.ask("processes/process")["warnings"] == []
    assert execute("SELECT name FROM task_names").fetchall() == [("Order 1",)]
    assert [it["name"] for it in scenario.ask("tasks", search="order 1")["items"]] == ["Order 1"]
    execute("DELETE FROM instances")
    assert not execute("SELECT name FROM variable_types UNION SELECT name FROM task_names").fetchall()
    assert not execute("SELECT name FROM type_changes").fetchall()


def test_the_changes_of_a_type_go_with_their_writes():
    scenario = ViewScenario()
    scenario.do(scenario.engine.deploy, [("a.bpmn", line(external("a")))])
    scenario.do(scenario.engine.create_instance, "process", typed({"n": 0}))
    execute = scenario.database.execute
    (instance,) = execute("SELECT key FROM instances").fetchone()
    for type_name in ("Long", "Short") * 5:
        scenario.do(scenario.engine.set_variables, instance, typed({"n": (1, type_name)}))
    assert execute("SELECT count(*) FROM type_changes").fetchone() == (10,)

    forget_writes(scenario.database, instance)

    assert execute("SELECT type FROM type_changes").fetchall() == [("Short",)]


def test_a_step_shows_its_settings_and_the_error_that_ended_its_path():
    scenario = ViewScenario(line(external("charge", parameters({"sum": "${1 + 1}"})), external("ship")))
    key = scenario.start()
    (job,) = scenario.take("charge")
    scenario.do(scenario.engine.throw_error, job.key, "DECLINED")
    step = scenario.ask(f"instances/{key}/step", element_key=job.owner.key)
    assert {"name": "Topic", "value": "charge"} in step["settings"]
    assert {"name": "Input parameter sum", "value": "${1 + 1}"} in step["settings"]
    assert [(it["name"], it["value"]) for it in step["variables"]["inputs"]] == [("sum", "2")]
    assert "DECLINED" in json.dumps(step)
    assert scenario.results[key] == {}


def test_an_instance_lists_its_variables_with_their_types():
    scenario = ViewScenario(line(external("charge")))
    scenario.do(scenario.engine.create_instance, "process", typed({"n": (1, "Long"), "plain": 1}))
    (instance,) = scenario.ask("instances")["items"]
    found = scenario.ask(f"instances/{instance['key']}/variables")["items"]
    assert {it["name"]: it["type"] for it in found} == {"n": "Long", "plain": "Integer"}
    assert scenario.ask("job-types")["items"][0]["is_camunda7"]
