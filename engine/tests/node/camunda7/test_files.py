"""File variables. Camunda 7 passes the tests that take `api`."""

from base64 import b64encode

import pytest
from tests.node.camunda7.client import RECEIVE, REVIEW, assert_refused, external, model, step, typed

from tests.waiting import wait_until

CONTENT = bytes(range(256)) * 1200
DETAILS = {"filename": "scan.txt", "mimeType": "text/plain", "encoding": "UTF-8"}
SENT = {"scan": typed("File", b64encode(CONTENT).decode(), **DETAILS)}
SHOWN = {"scan": typed("File", None, **DETAILS)}


def view_url(ours, path):
    return ours.url.replace("engine-rest", f"view/v1/{path}")


def test_a_worker_sees_a_files_name_and_downloads_its_content(api, name):
    api.deploy(model(name, external(name)))
    instance = api.start(name, variables=SENT)

    (task,) = api.fetch(name)

    assert task["variables"] == api.variables(instance) == SHOWN
    for place in (f"process-instance/{instance}/variables", f"execution/{instance}/localVariables"):
        response = api.send("GET", f"{place}/scan/data")
        assert (response.content, response.headers["content-type"]) == (CONTENT, "text/plain;charset=UTF-8")
        assert 'filename="scan.txt"' in response.headers["content-disposition"]


def test_the_history_has_the_file_of_a_workers_result(api, name):
    api.deploy(model(name, external(name)))
    instance = api.start(name)

    api.report(api.fetch(name)[0], "complete", variables=SENT)

    (variable,) = api.get("history/variable-instance", processInstanceId=instance)
    assert SHOWN["scan"].items() <= variable.items()
    assert api.send("GET", f"history/variable-instance/{variable['id']}/data").content == CONTENT


def test_a_file_goes_through_a_message_into_a_called_process(api, name):
    mapping = '<extensionElements><camunda:in source="scan" target="copy"/></extensionElements>'
    api.deploy(model(f"{name}2", REVIEW))
    api.deploy(model(name, RECEIVE, step("callActivity", "call", f'calledElement="{name}2"', mapping)))
    api.start(name)

    api.post("message", messageName=name, processVariables=SENT)

    (task,) = api.ids("task", processDefinitionKey=f"{name}2")
    assert api.get(f"task/{task}/variables/copy") == SHOWN["scan"]
    assert api.send("GET", f"task/{task}/variables/copy/data").content == CONTENT
    assert api.send("GET", f"task/{task}/localVariables/copy/data").status_code == 404


@pytest.mark.parametrize("size", [0, 5_000_000])
def test_a_file_is_uploaded_as_a_form(api, name, size):
    api.deploy(model(name, REVIEW))
    path = f"process-instance/{api.start(name)}/variables/scan"

    api.send("POST", f"{path}/data", files={"data": ("a.png", bytes(size), "image/png")}, data={"valueType": "File"})

    assert api.get(path) == typed("File", None, filename="a.png", mimeType="image/png")
    assert api.send("GET", f"{path}/data").content == bytes(size)
    api.put(path, value="text")
    assert api.send("GET", f"{path}/data").status_code == 400


@pytest.mark.parametrize(
    ("invalid", "text"),
    [(typed("File", "aGk="), "filename"), *((typed("File", it, filename="a"), "Base64") for it in (None, "ä", "a!Gk"))],
)
def test_a_refused_request_leaves_no_document(ours, name, invalid, text):
    ours.deploy(model(name, REVIEW))
    variables = {"valid": typed("File", "aGk=", filename=name), "invalid": invalid}

    assert_refused(ours.send("POST", f"process-definition/key/{name}/start", json={"variables": variables}), 400, text)

    assert ours.get("process-instance", processDefinitionKey=name) == []
    assert ours.get(view_url(ours, "documents"), name=name)["items"] == []


def test_an_erasure_takes_the_file_with_its_instance(ours, name):
    ours.deploy(model(name))
    instance = ours.start(name, name, SENT)
    assert ours.get("history/variable-instance", processInstanceId=instance)
    (document,) = ours.get(view_url(ours, "documents"), instance=instance)["items"]

    ours.post(view_url(ours, "erasures"), business_key=name)

    url = ours.url.replace("engine-rest", f"v2/documents/{document['id']}")
    wait_until(lambda: ours.send("GET", url).status_code == 404)
