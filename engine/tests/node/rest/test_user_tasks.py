"""User tasks: their attributes, forms and variables, and what a task list does with them."""

import json

import pytest
from tests.languages.bpmn.build import call, end, process, service_task, start, subprocess, tag, user_task
from tests.node.process import ROOT
from tests.node.rest.client import assert_refused

APPROVE = user_task(
    "approve",
    native=True,
    name="Approve the order",
    assignment={"assignee": "=owner", "candidateGroups": "sales, finance", "candidateUsers": "=deputies"},
    schedule={"dueDate": '=date and time("2027-01-31T17:00:00@Europe/Berlin")', "followUpDate": "2027-01-15"},
    form={"formId": "approval"},
    priority="80",
    headers={"colour": "red"},
)
MODEL = process(start(), APPROVE, service_task("ship"), end(), name="Orders")


def form(title, encoding="utf-8"):
    return "approval.form", json.dumps({"id": "approval", "title": title}, ensure_ascii=False).encode(encoding)


@pytest.fixture
def task(rest):
    """The path of an open task."""
    rest.deploy(MODEL)
    (found,) = rest.find_tasks(processInstanceKey=rest.start(owner="ada", deputies=["bob"]))
    return f"user-tasks/{found['userTaskKey']}"


def test_a_task_has_what_its_model_says(rest, task):
    expected = {
        "name": "Approve the order",
        "processName": "Orders",
        "state": "CREATED",
        "assignee": "ada",
        "candidateGroups": ["sales", "finance"],
        "candidateUsers": ["bob"],
        "dueDate": "2027-01-31T16:00:00.000Z",
        "followUpDate": "2027-01-15T00:00:00.000Z",
        "priority": 80,
        "customHeaders": {"colour": "red"},
        "formKey": None,
    }

    found = rest.get(task)

    assert {name: found[name] for name in expected} == expected
    assert found["creationDate"] > "2020"


def test_completing_a_task_continues_its_instance_once(rest, task):
    rest.post(f"{task}/completion", variables={"approved": True})

    assert [job["variables"]["approved"] for job in rest.take_jobs("ship")] == [True]
    assert_refused(rest.send("POST", f"{task}/completion"), 404, "may be completed")
    assert rest.find_tasks() == []


def test_only_the_first_person_can_claim_a_task(rest, task):
    rest.send("DELETE", f"{task}/assignee")
    assert rest.get(task)["assignee"] is None

    for _ in range(2):
        rest.post(f"{task}/assignment", assignee="bob", allowOverride=False)
    assert_refused(rest.send("POST", f"{task}/assignment", assignee="eve", allowOverride=False), 409, "to 'bob'")
    assert_refused(rest.send("POST", f"{task}/assignment", assignee=" "), 400, "empty")

    rest.post(f"{task}/assignment", assignee="eve")
    assert rest.get(task)["assignee"] == "eve"


def test_a_change_keeps_what_it_does_not_name_and_removes_what_is_empty(rest, task):
    before = rest.get(task)

    changes = {"priority": 0, "dueDate": "", "candidateGroups": [], "candidateUsers": ["a, b"], "followUpDate": None}
    rest.patch(task, changeset={**changes, "ownAttribute": 1})

    assert rest.get(task) == before | changes | {"dueDate": None, "followUpDate": before["followUpDate"]}


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"priority": 101}, "from 0 to 100"),
        ({"dueDate": "31.01.2027"}, "such as 2027-"),
        ({"assignee": "x"}, "assignment route"),
    ],
)
def test_an_invalid_change_changes_nothing(rest, task, change, reason):
    before = rest.get(task)

    assert_refused(rest.send("PATCH", task, changeset={"candidateUsers": ["eve"], **change}), 400, reason)

    assert rest.get(task) == before


def test_a_job_is_not_a_user_task(rest):
    rest.deploy(process(start(), user_task("by_worker"), end()))
    rest.start()
    (job,) = rest.take_jobs("io.camunda.zeebe:userTask")

    assert rest.find_tasks() == []
    assert_refused(rest.send("POST", f"user-tasks/{job['jobKey']}/completion"), 404, "No open user task")


def test_a_task_keeps_the_version_of_its_form(rest, task):
    assert rest.get(f"{task}/form") is None
    first = rest.deploy(form("Größe", "utf-16"))[0]["form"]
    assert rest.get(task)["formKey"] == first["formKey"]
    (later,) = rest.find_tasks(processInstanceKey=rest.start())

    rest.deploy(form("second"))

    found = rest.get(f"user-tasks/{later['userTaskKey']}/form")
    assert (found["version"], json.loads(found["schema"])["title"]) == (1, "Größe")
    assert rest.get(f"forms/{first['formKey']}") == found


def test_a_process_has_its_file_and_its_start_form(rest):
    model = process(start(extensions=tag("zeebe:formDefinition", formId="approval")), end())
    key = rest.deploy(model, form("first"))[0]["processDefinition"]["processDefinitionKey"]

    assert rest.send("GET", f"process-definitions/{key}/xml").content == model
    assert rest.get(f"process-definitions/{key}/form")["formId"] == "approval"


def test_a_task_sees_the_innermost_variable_of_each_name(rest):
    scope = subprocess("scope", start("in"), user_task("ask", native=True), end("out"), inputs={"who": "inner"})
    rest.deploy(process(start(), scope, end()), process(start(), call("call", "process"), end(), process_id="caller"))
    root = rest.start("caller", who="outer", total={"net": [1, 2]})
    (task,) = rest.find_tasks()
    path = f"user-tasks/{task['userTaskKey']}/variables/search?truncateValues=false"

    found = rest.post(path)["items"]

    assert [(it["name"], it["value"]) for it in found] == [("total", '{"net":[1,2]}'), ("who", '"inner"')]
    assert (found[0]["scopeKey"], task["rootProcessInstanceKey"]) == (task["processInstanceKey"], root)
    assert [it["name"] for it in rest.post(path, filter={"name": {"$like": "w*"}})["items"]] == ["who"]


def test_the_example_of_the_manual(rest):
    rest.deploy(*((file.name, file.read_bytes()) for file in (ROOT.parent / "examples" / "approval").iterdir()))
    rest.start("approval", amount=1200)

    (task,) = rest.find_tasks(candidateGroup="finance")

    assert (task["priority"], task["dueDate"] > task["creationDate"]) == (80, True)
    assert rest.get(f"user-tasks/{task['userTaskKey']}/form")["formId"] == "approval"
