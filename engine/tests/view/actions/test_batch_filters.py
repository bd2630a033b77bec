"""A batch operation never takes more than its filter means."""

import pytest
from flowplane_engine.protocol.messages import ClientRequest
from tests.languages.bpmn.build import call, end, process, service_task, start
from tests.view.scenario import ViewScenario

CANCEL = "POST /process-instances/cancellation"


@pytest.fixture(scope="module")
def scenario():
    child = process(start(), service_task("pay"), end(), process_id="child")
    scenario = ViewScenario(child, process(start(), call("call", "child"), end()))
    scenario.start({"total": 1})
    return scenario


@pytest.mark.parametrize(
    "conditions",
    [
        "{}",
        '{"processDefinitionId": null, "tags": [], "$or": []}',
        '{"state": "ACTIVE", "processInstanceKeys": []}',
        '{"state": "ACTIVE", "processInstanceKey": {"$eq": null}}',
        '{"state": "ACTIVE", "processInstanceKey": {"$in": [], "$notIn": ["1"]}}',
        '{"$or": [{"processInstanceKey": {"$in": [], "$exists": true}}]}',
        '{"state": "ACTIVE", "tags": [null]}',
        '{"$or": [{"processDefinitionId": "other"}, {}]}',
        '{"variables": [{"name": "total", "value": null}]}',
        '{"processDefinitionId": "other", "processDefinitionId": "process"}',
    ],
)
def test_a_filter_that_would_lose_a_condition_is_refused(scenario, conditions):
    call = ClientRequest("POST", "v2/", f'{{"filter": {conditions}}}'.encode(), None, rest_route=CANCEL)
    assert scenario.answer(call).status == 400


@pytest.mark.parametrize(
    ("route", "conditions", "count"),
    [
        (CANCEL, {"state": "ACTIVE"}, 1),
        (CANCEL, {"state": "COMPLETED"}, 0),
        (CANCEL, {"processInstanceKey": {"$in": []}}, 0),
        (CANCEL, {"processDefinitionId": "process", "processInstanceKey": {"$in": [], "$notIn": []}}, 0),
        (CANCEL, {"processInstanceKey": {"$neq": "1", "$in": [], "$notIn": []}}, 1),
        (CANCEL, {"state": {"$neq": "COMPLETED", "$in": []}}, 1),
        (CANCEL, {"parentProcessInstanceKey": {"$exists": True}}, 0),
        ("POST /process-instances/deletion", {"processDefinitionId": "process"}, 0),
    ],
)
def test_no_condition_is_overridden(scenario, route, conditions, count):
    key = scenario.read(route, filter=conditions)["batchOperationKey"]
    assert scenario.read("GET /batch-operations/{name}", key)["operationsTotalCount"] == count
    assert len(scenario.find("process-instances", batchOperationId=key)) == count


def test_a_suspended_batch_keeps_its_action_and_shows_as_a_repair_that_can_be_stopped(scenario):
    key = scenario.read(CANCEL, filter={"state": "ACTIVE"})["batchOperationKey"]
    assert scenario.call("POST /batch-operations/{name}/suspension", key).status == 204
    scenario.view.repairs.delete_old(scenario.now)
    assert scenario.database.execute("SELECT action FROM repairs WHERE id = ?", (key,)).fetchone()[0]
    assert scenario.ask(f"repairs/{key}")["state"] == "suspended"
    assert scenario.ask(f"repairs/{key}/instances", state="pending")["total"] == 1
    assert scenario.ask(f"repairs/{key}/stop", method="POST")["state"] == "stopped"
    assert scenario.call("POST /batch-operations/{name}/resumption", key).status == 409
    assert scenario.call("POST /batch-operations/search", filter={"state": "CANCELLED"}).status == 400


def test_an_instance_resolves_the_incidents_that_it_shows(scenario):
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0)
    (incident,) = scenario.find("incidents")
    batch = scenario.read("POST /process-instances/{key}/incident-resolution", incident["rootProcessInstanceKey"])
    (item,) = scenario.find("batch-operation-items", batchOperationKey=batch["batchOperationKey"])
    assert item["processInstanceKey"] == incident["processInstanceKey"]
