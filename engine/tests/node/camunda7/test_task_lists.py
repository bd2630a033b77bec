"""Where a task list's requests differ from Camunda 7: refusals, limits, scopes, and models of Camunda 8."""

import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from flowplane_engine.protocol.requests import Scope
from tests.node.camunda7.client import CLIENT_ID, assert_refused, open_task, step, values, with_scopes

ZEEBE = 'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"'


def camunda8_model(name, of_start="", of_task="", of_process=""):
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" {ZEEBE} targetNamespace="tests">
        <process id="{name}" isExecutable="true"><extensionElements>{of_process}</extensionElements>
        <startEvent id="start"><extensionElements>{of_start}</extensionElements></startEvent>
        <sequenceFlow id="flow" sourceRef="start" targetRef="review"/>
        <userTask id="review" name="Review"><documentation>Check it</documentation>
        <extensionElements><zeebe:userTask/>{of_task}</extensionElements></userTask></process></definitions>"""


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"owner": "bob"}, "owner"),
        ({"delegationState": "PENDING"}, "delegationState"),
        ({"parentTaskId": "1"}, "parentTaskId"),
        ({"caseInstanceId": "1"}, "caseInstanceId"),
        ({"priority": 101}, "from 0 to 100"),
        ({"name": None}, "cannot remove the name"),
        ({"description": ""}, "cannot remove the description"),
    ],
)
def test_an_update_that_would_be_lost_is_refused(ours, name, change, reason):
    task = open_task(ours, name)
    before = ours.get(task)

    assert_refused(ours.send("PUT", task, json=before | {"assignee": "bob"} | change), 400, reason)

    assert ours.get(task) == before


def test_other_links_and_unfit_comments_are_refused(ours, name):
    task = open_task(ours, name)
    for path, body, reason in (
        ("identity-links", {"userId": "bob", "type": "owner"}, "type candidate"),
        ("identity-links/delete", {"userId": "bob"}, "type candidate"),
        ("identity-links", {"userId": " bob", "type": "candidate"}, "spaces"),
        ("identity-links", {"groupId": "x" * 20_000, "type": "candidate"}, "20,000"),
        ("comment/create", {"message": "x" * 2001}, "2,000"),
        ("comment/create", {"message": " "}, "blank"),
        ("comment/create", {"message": "x", "processInstanceId": "1"}, "processInstanceId"),
    ):
        assert_refused(ours.send("POST", f"{task}/{path}", json=body), 400, reason)
    assert ours.get(f"{task}/comment") == []


def test_candidates_that_are_added_at_once_are_all_kept(ours, name):
    links = f"{open_task(ours, name, step('userTask', 'review'))}/identity-links"
    users = [f"user{number}" for number in range(10)]

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda user: ours.post(links, userId=user, type="candidate"), users * 2))

    assert sorted(link["userId"] for link in ours.get(links)) == users


def test_an_update_does_not_pass_a_listener(ours, node, name):
    listener = f'<zeebe:taskListeners><zeebe:taskListener eventType="updating" type="{name}"/></zeebe:taskListeners>'
    ours.deploy(camunda8_model(name, of_task=listener))
    (task_id,) = ours.ids("task", processInstanceId=ours.start(name))
    task = f"task/{task_id}"
    before = ours.get(task)
    jobs = f"http://127.0.0.1:{node.port}/v2/jobs"

    assert_refused(ours.send("PUT", task, json=before | {"assignee": "ada", "priority": 1}), 400, "its own")
    ours.put(task, **before | {"assignee": "ada"})
    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(ours.send, "PUT", task, json=before | {"assignee": "ada", "priority": 1})
        poll = {"type": name, "timeout": 60_000, "maxJobsToActivate": 1, "requestTimeout": 60_000}
        (job,) = ours.post(f"{jobs}/activation", **poll)["jobs"]
        ours.post(f"{jobs}/{job['jobKey']}/completion", result={"type": "userTask", "denied": True})

    assert "denied" in update.result().json()["message"]
    assert ours.get(task) == before | {"assignee": "ada"}


def test_comments_are_shared_with_members_and_belong_to_their_authors(ours, node, issuer, name):
    task = open_task(ours, name)
    in_view = f"http://127.0.0.1:{node.port}/view/v1/{task.replace('task', 'tasks')}"
    send = partial(ours.send, headers=with_scopes(issuer, Scope.WORK_USER_TASKS))
    ours.post(f"{in_view}/comments", text="From the console")
    own = send("POST", f"{task}/comment/create", json={"message": "From the application"}).json()
    (other,) = (it for it in ours.get(f"{task}/comment") if it != own)

    assert own["userId"] == CLIENT_ID
    assert [it["text"] for it in ours.get(f"{in_view}/form")["comments"]] == [other["message"], own["message"]]
    assert_refused(send("PUT", f"{task}/comment", json=other), 403, "tasks:manage")
    assert_refused(send("DELETE", f"{task}/comment"), 403, "tasks:manage")
    assert len(ours.get(f"{task}/comment")) == 2
    assert send("DELETE", f"{task}/comment/{own['id']}").status_code == 204
    manager = with_scopes(issuer, Scope.WORK_USER_TASKS, Scope.MANAGE_TASKS)
    assert send("DELETE", f"{task}/comment", headers=manager).status_code == 204


def test_a_reader_changes_no_task(ours, issuer, name):
    task = open_task(ours, name)
    send = partial(ours.send, headers=with_scopes(issuer, Scope.READ_INSTANCES))

    assert send("GET", f"{task}/comment").json() == []
    for request in ("PUT ", "POST /identity-links", "POST /comment/create", "PUT /comment", "DELETE /comment"):
        method, path = request.split(" ")
        assert_refused(send(method, task + path, json={}), 403, "user_tasks:work")


def test_a_query_has_a_limited_size(ours, name):
    condition = {"name": name, "operator": "eq", "value": 1}
    assert ours.post("task/count", orQueries=[{"processVariables": [condition] * 50}] * 2) == {"count": 0}
    assert ours.post("task/count", orQueries=[{"candidateGroup": name}] * 100) == {"count": 0}
    for groups in ([{}] * 101, [{"processVariables": [condition] * 51}] * 2):
        assert_refused(ours.send("POST", "task", json={"orQueries": groups}), 400, "up to 100 conditions")
    assert_refused(ours.send("POST", "task", json={"orQueries": [{"orQueries": [{}]}]}), 400, "no filter 'orQueries'")


def test_variables_come_whole_and_count_towards_the_size_of_a_list(ours, name):
    large = "x" * 900_000
    instance = ours.get(open_task(ours, name, variables=values(large=large)))["processInstanceId"]
    another = [{"type": "startBeforeActivity", "activityId": "review"}] * 19
    ours.post(f"process-instance/{instance}/modification", instructions=another)
    query = {"processInstanceId": instance, "withTaskVariablesInReturn": True}

    assert ours.get("task", maxResults=1, **query)[0]["variables"]["large"]["value"] == large
    assert_refused(ours.send("GET", "task", params=query), 400, "16 MB")


@pytest.mark.parametrize(
    ("binding", "expected", "shown"),
    [
        ("", {"binding": "latest", "version": None}, "new"),
        ('bindingType="deployment"', {"binding": "deployment", "version": None}, "old"),
        ('bindingType="versionTag" versionTag="old"', {"binding": "version", "version": 1}, "old"),
    ],
)
def test_a_model_of_camunda8_names_its_linked_forms(ours, name, binding, expected, shown):
    link = f'<zeebe:formDefinition formId="{name}" {binding}/>'
    old, new = (json.dumps({"id": name, "versionTag": tag, "components": []}) for tag in ("old", "new"))
    ours.deploy_files({"a.bpmn": camunda8_model(name, link, link), "a.form": old})
    ours.deploy(new, "a.form")
    path = f"process-definition/key/{name}"

    assert ours.get(f"{path}/startForm") == {
        "key": None,
        "camundaFormRef": {"key": name, **expected},
        "contextPath": None,
    }
    assert ours.get(f"{path}/deployed-start-form")["versionTag"] == shown
    assert ours.get("task", processInstanceId=ours.start(name))[0]["camundaFormRef"] == {"key": name, **expected}


def test_a_model_of_camunda8_names_its_external_or_embedded_start_form(ours, name):
    path = f"process-definition/key/{name}"
    ours.deploy(camunda8_model(name, '<zeebe:formDefinition externalReference="orders/new"/>'))
    assert ours.get(f"{path}/startForm")["key"] == "orders/new"

    form = '<zeebe:userTaskForm id="f">{"components": []}</zeebe:userTaskForm>'
    ours.deploy(camunda8_model(name, '<zeebe:formDefinition formKey="camunda-forms:bpmn:f"/>', of_process=form))
    assert ours.get(f"{path}/startForm")["key"] == "camunda-forms:bpmn:f"
    assert ours.get(f"{path}/deployed-start-form") == {"components": []}
