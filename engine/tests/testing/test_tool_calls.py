"""The requests of Desktop Modeler's task testing and of c8ctl 4.1, and what these tools read of the answers."""

from camunda_orchestration_sdk.models import ElementInstanceWaitStateResult
from tests.languages.bpmn import build as b
from tests.testing.models import VARIABLES

TENANT = {"tenantId": "<default>"}
EVER = {"$gte": "2020-01-01T00:00:00.000Z", "$lte": "2999-01-01T23:59:59.999Z"}


def test_modeler_runs_one_task(engine):
    assert engine.request("GET", "/v2/topology")["gatewayVersion"] == "8.8.0"
    (definition,) = engine.search("process-definitions")
    engine.complete_jobs("pay", {"paid": True})
    creation = {
        "processDefinitionKey": definition["processDefinitionKey"],
        "variables": {"total": 9, "percent": 2},
        "startInstructions": [{"elementId": "pay"}],
        "runtimeInstructions": [{"type": "TERMINATE_PROCESS_INSTANCE", "afterElementId": "pay"}],
    }

    key = engine.command("/v2/process-instances", creation)["processInstanceKey"]

    def read(resource, *members):
        return {tuple(it[name] for name in members) for it in engine.search(resource, processInstanceKey=key)}

    assert read("process-instances", "state", "hasIncident") == {("TERMINATED", False)}
    ((task, *element),) = read("element-instances", "elementInstanceKey", "elementId", "state")
    assert element == ["pay", "COMPLETED"]
    assert read("jobs", "elementInstanceKey", "state", "kind") == {(task, "COMPLETED", "BPMN_ELEMENT")}
    assert read("variables", "name", "value", "scopeKey") >= {("amount", "7", task), ("paid", "true", key)}
    assert read("user-tasks") == read("message-subscriptions") == read("incidents") == set()
    assert engine.search("process-instances", parentProcessInstanceKey=key) == []


def test_c8ctl_finds_each_resource(engine):
    engine.complete_jobs("pay", times=1)
    engine.fail_jobs("pay", "No money")
    waiting, stuck = (engine.start("claim", VARIABLES).key for _ in range(2))
    claims = {"processDefinitionId": {"$like": "cl*"}}

    for resource, conditions in {
        "process-definitions": claims | {"version": 1},
        "process-instances": claims | {"processInstanceKey": stuck, "state": "ACTIVE", "startDate": EVER},
        "user-tasks": {"state": "CREATED", "assignee": {"$like": "a*"}, "creationDate": EVER},
        "incidents": claims | {"errorType": "JOB_NO_RETRIES", "errorMessage": "No money", "creationTime": EVER},
        "jobs": {"state": "COMPLETED", "type": {"$like": "p?y"}, "creationTime": EVER},
        "variables": {"name": "total", "value": "150", "scopeKey": waiting},
    }.items():
        assert len(engine.search(resource, **TENANT, **conditions)) == 1, resource


def test_c8ctl_lists_what_elements_wait_for(flowplane, tmp_path):
    events = {"m": b.message("sent", '="7"'), "s": b.signal("stop"), "t": b.timer("P1D"), "c": b.condition("=x > 1")}
    model = b.process(
        b.start(),
        b.parallel("both"),
        b.user_task("approve", native=True, schedule={"dueDate": "2040-01-01T00:00:00Z"}),
        ["both", b.service_task("pay")],
        *([b.boundary(name, "pay", event)] for name, event in events.items()),
    )
    (tmp_path / "waits.bpmn").write_bytes(model)
    flowplane.deploy(tmp_path / "waits.bpmn")
    key = flowplane.start("process", {"x": 0}).key

    found = flowplane.search("element-instances/wait-states", rootProcessInstanceKey=key)

    waits = {it.details.wait_state_type: it.details for it in map(ElementInstanceWaitStateResult.from_dict, found)}
    assert (waits["JOB"].job_type, waits["MESSAGE"].correlation_key, waits["SIGNAL"].signal_name) == (
        "pay",
        "7",
        "stop",
    )
    assert (waits["CONDITION"].expression, waits["USER_TASK"].due_date.year) == ("=x > 1", 2040)
    assert waits["TIMER"].due_date > flowplane.now.timestamp() * 1000
    (task,) = flowplane.search("element-instances/wait-states", waitStateType="USER_TASK", elementType="USER_TASK")
    assert task["elementId"] == "approve"
