"""Below /engine-rest, the lists take and show the ids from Camunda 7, in one cell and in several."""

import json

import pytest
from flowplane_engine.core.flow.former_ids import set_former_id
from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.view.routes import REST_ROUTES
from msgspec.structs import replace
from tests.core.camunda7.build import external, flow, line, node, tag
from tests.view.cells.orders import compare, read
from tests.view.cells.scenario import CellScenario
from tests.view.scenario import ViewScenario

DEFINITION = "7c1e5a10-0b1d-11ef-9a3c-0242ac110002"
TIMER = tag("timerEventDefinition", tag("timeDuration", "P1D"))
BESIDE = (
    node("userTask", "review"),
    flow("start", "review"),
    node("boundaryEvent", "late", TIMER, attachedToRef="review"),
    node("boundaryEvent", "paid", tag("messageEventDefinition", messageRef="message"), attachedToRef="review"),
)
ORDER = line(external("ship"), beside="".join(BESIDE))
LISTS = {
    name: route.handler.args[0]
    for name, route in REST_ROUTES.items()
    if route.method == "GET" and route.merge and f"{name}/count" in REST_ROUTES
}


def name_instance(engine, key):
    """Return the keys that have got former ids."""
    instance = engine.state.instances[key]
    ship, review = (child.waits[0] for child in instance.children)
    for named, former_id in ((instance, "101"), (ship, "102"), (review, "103")):
        set_former_id(engine._tokens, named, former_id)
    return key, ship.key, review.key


@pytest.fixture(scope="module")
def scenario(tmp_path_factory):
    scenario = CellScenario(tmp_path_factory.mktemp("cells"), ORDER)
    scenario.start(1, {"total": 1})
    first = scenario.leaders[1]
    (deployed,) = first.state.processes.list_packed()
    imported = replace(deployed, key=first.state.next_key(), version=2, former_id=DEFINITION)
    first._deployments.receive(imported)
    first._tokens.send(ALL_OTHERS, imported)
    scenario.commit(1)
    scenario.settle()
    scenario.hidden = (*name_instance(scenario.leaders[2], scenario.start(2, {"total": 2})), imported.key)
    scenario.fail(2, "ship", "No stock")
    return scenario


@pytest.mark.parametrize("route", LISTS)
def test_each_list_finds_an_instance_by_its_former_id_and_shows_no_key_in_its_place(scenario, route):
    name = min(it for it in LISTS[route].filters if it.startswith("processInstanceId"))

    items = compare(scenario, route, query=f"{name}=101")

    assert {it.get("processInstanceId", it["id"]) for it in items} == {"101"}
    assert not [key for key in scenario.hidden if f'{key}"' in json.dumps(items)]


def test_tasks_and_definitions_keep_their_ids(scenario):
    (task,) = compare(scenario, "POST /task", processDefinitionId=DEFINITION, taskIdIn=["103", "104"])
    (incident,) = compare(scenario, "GET /incident", query="configuration=102")

    assert task["id"] == "103"
    assert task["processDefinitionId"] == DEFINITION
    assert incident["configuration"] == "102"
    assert compare(scenario, "GET /process-definition/key/{name}/xml", "process")["id"] == DEFINITION
    assert compare(scenario, "GET /process-definition/{id}", DEFINITION)["deploymentId"] != DEFINITION


def test_an_inbox_has_variables_and_finds_a_task_by_its_former_id(scenario):
    inbox = {"orQueries": [{"taskId": "103", "processVariables": [{"name": "total", "operator": "eq", "value": 1}]}]}

    tasks = compare(scenario, "POST /task", withTaskVariablesInReturn=True, **inbox)

    assert sorted(task["variables"]["total"]["value"] for task in tasks) == [1, 2]
    assert compare(scenario, "POST /task/count", **inbox) == {"count": 2}


def test_a_comment_names_its_task_and_instance_by_their_former_ids(scenario):
    task = str(scenario.hidden[2])

    comment = read(scenario.several, "POST /task/{id}/comment/create", task, message="Fine")

    assert (comment["taskId"], comment["processInstanceId"], comment["rootProcessInstanceId"]) == ("103", "101", "101")
    assert read(scenario.several, "GET /task/{id}/comment/{name}", f"{task}/{comment['id']}") == comment


def test_the_console_finds_an_instance_by_the_former_id_of_its_task(scenario):
    (found,) = scenario.compare("instances", former_id="103")["items"]

    assert scenario.compare(f"instances/{found['key']}")["former_id"] == "101"


def test_a_history_learns_former_ids_from_a_snapshot():
    scenario = ViewScenario(ORDER)
    scenario.is_following = False
    scenario.do(name_instance, scenario.engine, scenario.start())

    scenario.continue_from_snapshot()

    assert scenario.read("GET /task/{id}", "103")["processInstanceId"] == "101"


def test_former_ids_leave_the_history_with_their_instance():
    scenario = ViewScenario(ORDER)
    key, *_ = scenario.do(name_instance, scenario.engine, scenario.start())

    scenario.database.execute("DELETE FROM instances WHERE key = ?", (key,))

    assert scenario.read("POST /former-ids/{id}", key, ids=["101", "102", "103"]) == {}
