"""Loose input that Camunda 7.24.0 accepts. In the suite `servers`, it must pass these tests too."""

import pytest
from tests.languages.bpmn.build import process, service_task, start
from tests.node.camunda7.client import RECEIVE, assert_refused, external, model, typed, values

CONVERTED = [
    *((kind, text, None) for kind in ("Integer", "Double", "Boolean", "Date") for text in ("", " ", "null")),
    ("Boolean", "True", True),
    ("Boolean", "FALSE", False),
    ("Integer", "007", 7),
    ("Long", "+7", 7),
    ("Double", "07.", 7.0),
    ("Double", "-.5", -0.5),
    ("String", "", ""),
]


@pytest.fixture
def instance(api, name):
    api.deploy(model(name, external(name), RECEIVE))
    return api.start(name)


def test_a_text_is_converted_to_its_variables_type(api, instance):
    sent = {f"{kind} {text}.": typed(kind, text) for kind, text, _ in CONVERTED}

    api.post(f"process-instance/{instance}/variables", modifications=sent)

    assert api.variables(instance) == {f"{kind} {text}.": typed(kind, value) for kind, text, value in CONVERTED}


def test_other_texts_are_refused(api, instance):
    wrong = typed("Boolean", "tRue"), typed("Integer", "7.5"), typed("Integer", "1_0"), typed("Double", "1_0")

    statuses = [api.status(f"process-instance/{instance}/variables", modifications={"x": it}) for it in wrong]

    assert min(statuses) >= 400


def test_a_failure_takes_fractions_and_a_number_as_its_message(api, name, instance):
    api.report(*api.fetch(name), "failure", retries=2.7, retryTimeout=1500.5, errorMessage=404)

    (task,) = api.get("external-task", processInstanceId=instance)
    assert task["retries"] == 2
    assert task["errorMessage"] == "404"


def test_a_worker_may_send_back_its_whole_task(api, name, instance):
    (task,) = api.fetch(name, handler="mine")

    api.post(f"external-task/{task['id']}/complete", **task | {"variables": {"x": {"name": "x", "value": 1}}})

    assert api.variables(instance) == {"x": typed("Integer", 1)}


def test_a_parameter_against_caches_is_ignored(api, instance):
    assert api.ids("process-instance", _=123, processInstanceIds=instance) == {instance}
    assert api.get(f"process-instance/{instance}", _=123)["id"] == instance
    assert api.get(f"process-instance/{instance}/variables", _=123) == {}


def test_a_cancellation_may_skip_listeners(api, instance):
    api.send("DELETE", f"process-instance/{instance}?skipCustomListeners=true")

    assert api.ids("process-instance", processInstanceIds=instance) == set()


def test_a_cancellation_skips_the_listeners_of_a_camunda_8_model(ours, name):
    ours.deploy(process(start(), service_task("work"), process_id=name, listeners={"cancel": name}))
    path = f"process-instance/{ours.start(name)}?skipCustomListeners=true"

    statuses = [ours.send("DELETE", path + more).status_code for more in ("", "", "&failIfNotExists=false")]

    assert statuses == [204, 404, 204]
    assert ours.fetch(name) == []


def test_a_member_that_camunda_7_would_follow_is_not_ignored(ours, name):
    response = ours.send("POST", "message", json={"messageName": name, "processVariablesLocal": values(x=1)})

    assert_refused(response, 400, "processVariablesLocal")
