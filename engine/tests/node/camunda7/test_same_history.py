"""Activity instances, local variables, and past tasks, incidents and external tasks, as Camunda 7.24.0 has them."""

from datetime import datetime, timedelta

import pytest
from tests.node.camunda7.client import CATCH_ERROR, RECEIVE, REVIEW, external, model, step, typed, values
from tests.node.camunda7.instructing import draw

KINDS = ("creationLog", "failureLog", "successLog", "deletionLog")


def read_log(api, instance):
    entries = api.get("history/external-task-log", processInstanceId=instance, sortBy="timestamp", sortOrder="asc")
    return [(*filter(it.get, KINDS), it["workerId"], it["retries"], it["errorMessage"]) for it in entries]


def fail(api, name, worker, retries):
    (task,) = api.fetch(name, worker=worker)
    api.report(task, "failure", retries=retries, errorMessage=f"{worker} failed", errorDetails=f"Trace of {worker}")
    return task


def test_the_tree_has_each_activity_with_its_execution_and_incidents(api, name):
    api.deploy(model(name, external(name, attributes='name="Work"')))
    instance = api.start(name)
    task = fail(api, name, "ada", 0)
    (incident,) = api.ids("incident", processInstanceId=instance)

    tree = api.get(f"process-instance/{instance}/activity-instances")

    definition = task["processDefinitionId"]
    common = {"processInstanceId": instance, "processDefinitionId": definition, "childTransitionInstances": []}
    work = common | {
        "id": task["activityInstanceId"],
        "parentActivityInstanceId": instance,
        "childActivityInstances": [],
        "activityId": "work",
        "activityType": "serviceTask",
        "activityName": "Work",
        "name": "Work",
        "executionIds": [task["executionId"]],
        "incidentIds": [incident],
        "incidents": [{"id": incident, "activityId": "work"}],
    }
    assert tree == common | {
        "id": instance,
        "parentActivityInstanceId": None,
        "childActivityInstances": [work],
        "activityId": definition,
        "activityType": "processDefinition",
        "activityName": "Order",
        "name": "Order",
        "executionIds": [instance],
        "incidentIds": [],
        "incidents": [],
    }


def test_a_compensation_handler_is_beside_its_throwing_event(api, name):
    compensation = "<compensateEventDefinition/>"
    handler = f"""<boundaryEvent id="undone" attachedToRef="book">{compensation}</boundaryEvent>
        <userTask id="undo" isForCompensation="true"/><association id="link" sourceRef="undone" targetRef="undo"/>"""
    throw = step("intermediateThrowEvent", "throw", content=compensation)
    api.deploy(model(name, step("task", "book"), throw, extra=handler))

    assert draw(api, api.start(name)) == "throw undo"


def test_an_instance_that_has_ended_has_no_tree(api, name):
    api.deploy(model(name))

    assert api.send("GET", f"process-instance/{api.start(name)}/activity-instances").status_code == 404


def test_the_local_variables_of_an_external_task_stay_in_its_execution(api, name):
    api.deploy(model(name, external(name), RECEIVE))
    instance = api.start(name, variables=values(total=1))
    (task,) = api.get("external-task", processInstanceId=instance)
    path = f"execution/{task['executionId']}/localVariables"

    api.post(path, modifications={"total": typed("Long", 2)})

    assert api.get(path) == api.fetch(name)[0]["variables"] == {"total": typed("Long", 2)}
    assert api.get(f"execution/{instance}/localVariables/total") == typed("Integer", 1)


def test_a_plain_task_shares_the_execution_of_its_scope_but_has_variables_of_its_own(api, name):
    api.deploy(model(name, REVIEW))
    instance = api.start(name)
    (task,) = api.get("task", processInstanceId=instance)

    api.put(f"task/{task['id']}/localVariables/draft", value=1)
    api.put(f"execution/{task['executionId']}/localVariables/total", value=2)

    assert set(api.get(f"execution/{task['executionId']}/localVariables")) == set(api.variables(instance)) == {"total"}
    assert set(api.get(f"task/{task['id']}/localVariables")) == {"draft"}
    for path in ("variable-instance", "history/variable-instance"):
        assert [(it["name"], it["taskId"]) for it in api.get(path, taskIdIn=task["id"])] == [("draft", task["id"])]


def test_the_log_follows_an_external_task_through_its_incident(api, name):
    api.deploy(model(name, external(name)))
    instance = api.start(name)
    fail(api, name, "ada", 1)
    task = fail(api, name, "bob", 0)
    (incident,) = api.get("history/incident", processInstanceId=instance, open=True)
    api.put(f"external-task/{task['id']}/retries", retries=2)

    api.report(*api.fetch(name, worker="cy"), "complete")

    assert read_log(api, instance) == [
        ("creationLog", None, None, None),
        ("failureLog", "ada", None, "ada failed"),
        ("failureLog", "bob", 1, "bob failed"),
        ("successLog", "cy", 2, None),
    ]
    assert api.get("history/external-task-log/count", externalTaskId=task["id"], failureLog=True) == {"count": 2}
    entry = f"history/external-task-log/{incident['historyConfiguration']}"
    assert api.get(entry)["externalTaskId"] == incident["configuration"] == task["id"]
    assert api.send("GET", f"{entry}/error-details").text == "Trace of bob"
    (ended,) = api.get("history/incident", processDefinitionKey=name, resolved=True, incidentMessageLike="bob%")
    assert (ended["open"], ended["deleted"], ended["failedActivityId"]) == (False, False, None)
    assert ended["endTime"] >= ended["createTime"]


@pytest.mark.parametrize(("code", "kind"), [(None, "successLog"), ("NO", "deletionLog"), ("OTHER", "deletionLog")])
def test_only_a_completion_is_logged_as_a_success(api, name, code, kind):
    api.deploy(model(name, external(name), extra=CATCH_ERROR))
    instance = api.start(name)

    api.report(*api.fetch(name), "bpmnError" if code else "complete", errorCode=code)

    assert read_log(api, instance) == [("creationLog", None, None, None), (kind, "ada", None, None)]


def test_a_cancellation_deletes_the_external_task_and_its_incident(api, name):
    api.deploy(model(name, external(name)))
    instance = api.start(name)
    fail(api, name, "ada", 0)

    api.send("DELETE", f"process-instance/{instance}")

    assert read_log(api, instance)[-1] == ("deletionLog", "ada", 0, None)
    assert [(it["resolved"], it["deleted"]) for it in api.get("history/incident", processInstanceId=instance)] == [
        (False, True)
    ]


def test_past_tasks_are_found_by_their_outcomes_people_and_times(api, name):
    api.deploy(model(name, REVIEW, step("userTask", "sign", content="<documentation>In ink</documentation>")))
    cancelled = api.start(name, "a")
    api.send("DELETE", f"process-instance/{cancelled}")
    (reviewed,) = api.ids("task", processInstanceId=api.start(name, "b", values(total=5)))
    api.post(f"task/{reviewed}/claim", userId="ada")

    api.post(f"task/{reviewed}/complete")

    deleted, completed, waiting = api.get(
        "history/task", processDefinitionKey=name, sortBy="startTime", sortOrder="asc"
    )
    outcomes = [(it["deleteReason"], it["taskState"], it["description"]) for it in (deleted, completed, waiting)]
    assert outcomes == [("deleted", "Deleted", None), ("completed", "Completed", None), (None, "Created", "In ink")]
    start, end = (datetime.fromisoformat(completed[it]) for it in ("startTime", "endTime"))
    assert end - start == timedelta(milliseconds=completed["duration"])
    cases = [
        ({"finished": True}, [deleted, completed]),
        ({"unfinished": True}, [waiting]),
        ({"processFinished": True}, [deleted]),
        ({"taskAssignee": "ada"}, [completed]),
        ({"taskInvolvedUser": "ada"}, [completed]),
        ({"taskHadCandidateGroup": "sales"}, [deleted, completed]),
        ({"processInstanceBusinessKey": "b", "taskNameLike": "Rev%"}, [completed]),
        ({"rootProcessInstanceId": cancelled}, [deleted]),
        ({"finishedAfter": completed["endTime"]}, [completed]),
        ({"startedBefore": deleted["startTime"]}, [deleted]),
        ({"processVariables": [{"name": "total", "operator": "gt", "value": 1}]}, [completed, waiting]),
    ]
    for query, expected in cases:
        found = api.post("history/task", processDefinitionKey=name, **query)
        assert {it["id"] for it in found} == {it["id"] for it in expected}, query
