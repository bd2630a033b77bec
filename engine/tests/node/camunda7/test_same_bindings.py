"""Bindings to a version's number. In the suite `servers`, Camunda 7.24.0 must pass these tests too."""

import json

import pytest
from tests.core.camunda7.build import chain, decisions, line, model, node, table
from tests.node.camunda7.client import new_name, typed, values
from tests.node.rest.client import result_of

REVIEW = node("userTask", "review")


def deploy_versions(api, name):
    """Give a process, a decision and a form with this id three versions each, and return the deployments' ids."""
    return [
        api.deploy_files(
            {
                "a.bpmn": line(node("userTask", f"of-{number}"), process_id=name),
                "a.dmn": decisions(table(name, "1", {"number": "integer"}, [["-", str(number)]])),
                "a.form": json.dumps({"id": name, "number": number}),
            }
        )["id"]
        for number in (1, 2, 3)
    ]


@pytest.fixture(scope="module")
def target(api):
    name = new_name()
    deploy_versions(api, name)
    return name


def call(target, number):
    return node("callActivity", "it", calledElement=target, **bind("calledElement", number))


def decide(target, number):
    result = {"c_resultVariable": "result", "c_mapDecisionResult": "singleEntry"}
    return node("businessRuleTask", "it", c_decisionRef=target, **result, **bind("decisionRef", number))


def fill(target, number, kind="userTask"):
    return node(kind, "it", c_formRef=target, **bind("formRef", number))


def bind(prefix, number):
    return {f"c_{prefix}Binding": "version"} | ({f"c_{prefix}Version": number} if number else {})


def run(api, name, element, **variables):
    api.deploy(line(element, REVIEW, process_id=name))
    return api.start(name, variables=variables)


def read_failure(api, name, element, **variables):
    """Camunda 7 refuses the request where a cluster raises an incident."""
    api.deploy(line(element, REVIEW, process_id=name))
    response = api.send("POST", f"process-definition/key/{name}/start", json={"variables": variables})
    if response.is_error:
        return response.json()["message"]
    (incident,) = api.get("incident", processInstanceId=response.json()["id"])
    return incident["incidentMessage"]


NUMBERS = pytest.mark.parametrize(
    ("number", "value"),
    [("2", None), ("02", None), ("+2", None), ("${wanted}", 2), ("${wanted}", "2"), ("0${wanted}", 2)],
)


@NUMBERS
def test_a_call_starts_that_version(api, name, target, number, value):
    instance = run(api, name, call(target, number), **values(wanted=value))

    (called,) = api.ids("process-instance", superProcessInstance=instance)
    assert [task["taskDefinitionKey"] for task in api.get("task", processInstanceId=called)] == ["of-2"]


@NUMBERS
def test_a_task_evaluates_that_version(api, name, target, number, value):
    instance = run(api, name, decide(target, number), **values(wanted=value))

    assert api.variables(instance)["result"] == typed("Integer", 2)


@pytest.mark.parametrize("number", ["2", "+2", "${wanted}"])
def test_a_task_shows_that_version(api, name, target, number):
    instance = run(api, name, fill(target, number), **values(wanted="2"))

    (task,) = api.get("task", processInstanceId=instance)
    assert task["camundaFormRef"] == {"key": target, "binding": "version", "version": 2}
    assert api.get(f"task/{task['id']}/deployed-form")["number"] == 2


def test_a_start_shows_that_version(api, name, target):
    api.deploy(model(chain(fill(target, "2", "startEvent"), REVIEW), process_id=name))

    path = f"process-definition/key/{name}"
    assert api.get(f"{path}/startForm")["camundaFormRef"] == {"key": target, "binding": "version", "version": 2}
    assert api.get(f"{path}/deployed-start-form")["number"] == 2


def test_no_other_form_replaces_a_missing_version(api, name, target):
    api.deploy(model(chain(fill(target, "9", "startEvent").replace('"it"', '"a"'), fill(target, "9")), process_id=name))

    (task,) = api.ids("task", processInstanceId=api.start(name))

    assert api.send("GET", f"task/{task}/deployed-form").status_code == 404
    assert api.send("GET", f"process-definition/key/{name}/deployed-start-form").status_code == 404


@pytest.mark.parametrize("element", [call, decide])
@pytest.mark.parametrize(
    ("value", "text"), [(9, "9"), (0, "0"), (-1, "-1"), ("two", "two"), (2.0, "2.0"), (True, "true"), (None, "null")]
)
def test_a_value_that_names_no_version_fails(api, name, target, element, value, text):
    failure = read_failure(api, name, element(target, "${wanted}"), **values(wanted=value))

    assert any(quoted in failure for quoted in (f"'{text}'", f'"{text}"', f"version {text}", f"gave {text}"))


@pytest.mark.parametrize("element", [call, decide])
def test_a_deleted_version_fails(api, name, element):
    deployments = deploy_versions(api, f"{name}-target")
    result_of(api.send("DELETE", f"deployment/{deployments[1]}"))

    assert "deployed" in read_failure(api, name, element(f"{name}-target", "2"))


@pytest.mark.parametrize("element", [call, decide, fill])
def test_a_binding_without_a_number_is_refused(api, name, element):
    file = line(element(name, ""), process_id=name)

    assert api.send("POST", "deployment/create", files={"a.bpmn": ("a.bpmn", file)}).is_error


def test_a_search_names_only_that_version_of_a_form(ours, name):
    instance = run(ours, name, fill(name, "2"))
    path = ours.url.replace("engine-rest", "v2/user-tasks/search")
    numbers = []

    for number in (1, 2, 3):
        ours.deploy(json.dumps({"id": name, "number": number}), "a.form")
        (task,) = ours.get("task", processInstanceId=instance)
        (row,) = ours.post(path, filter={"userTaskKey": task["id"]})["items"]
        form = row["formKey"] and ours.get(ours.url.replace("engine-rest", f"v2/forms/{row['formKey']}"))
        numbers.append(form and form["version"])

    assert numbers == [None, 2, 2]
