"""Error definitions of external tasks. In the suite `servers`, Camunda 7.24.0 must pass these tests too."""

import pytest
from tests.core.camunda7.build import chain, external, line, node, parameters, tag
from tests.node.camunda7.client import values

ACTIONS = pytest.mark.parametrize("action", ["complete", "failure"])
CATCH_ALL = tag("errorEventDefinition", c_errorCodeVariable="code", c_errorMessageVariable="message")


def throw_if(expression, error="error"):
    return tag("c:errorEventDefinition", errorRef=error, expression=expression)


def lock(api, name, *settings, is_caught=True):
    topic = f"{name}-work"
    catch = chain(node("boundaryEvent", "caught", CATCH_ALL, attachedToRef=topic), node("userTask", "repair"))
    api.deploy(line(external(topic, *settings), node("userTask", "next"), beside=catch * is_caught, process_id=name))
    api.start(name)
    (task,) = api.fetch(topic)
    return task


def list_waits(api, task):
    instance = {"processInstanceId": task["processInstanceId"]}
    waits = [it["taskDefinitionKey"] for it in api.get("task", **instance)]
    return waits + [path for path in ("external-task", "incident") if api.get(path, **instance)]


def read_variables(api, task):
    return {name: it["value"] for name, it in api.variables(task["processInstanceId"]).items()}


@pytest.mark.parametrize(
    "condition",
    [
        "externalTask.getErrorMessage() == 'declined'",
        "externalTask.errorDetails.contains('card')",
        "externalTask.retries == null",
        "externalTask.workerId == 'ada' && externalTask.priority == 0",
        "externalTask.topicName == externalTask.activityId && externalTask.id != execution.id",
        "externalTask.processInstanceId == execution.processInstanceId && externalTask.executionId == execution.id",
    ],
)
def test_a_failure_becomes_the_error(api, name, condition):
    task = lock(api, name, throw_if(f"${{{condition}}}"))

    api.report(task, "failure", errorMessage="declined", errorDetails="The card has expired.", retries=0)

    assert list_waits(api, task) == ["repair"]
    assert read_variables(api, task) == {"code": "E1", "message": "declined"}


@ACTIONS
def test_the_first_definition_that_holds_for_the_workers_variables_is_thrown(api, name, action):
    definitions = throw_if("${a > b}"), throw_if("${a < b}", "undeclared"), throw_if("${true}")
    task = lock(api, name, *definitions, parameters({}, {"copy": "${b}"}))

    api.report(task, action, variables=values(a=1), localVariables=values(b=2))

    assert read_variables(api, task) == {"a": 1, "copy": 2, "code": "undeclared", "message": None}


@pytest.mark.parametrize("expression", ["${false}", "${'true'}", "${null}", "true", ""])
def test_only_the_value_true_throws(api, name, expression):
    task = lock(api, name, throw_if(expression))

    api.report(task, "complete")

    assert list_waits(api, task) == ["next"]


@pytest.mark.parametrize(("action", "message"), [("complete", "first"), ("failure", None)])
def test_a_report_sees_the_earlier_failure(api, name, action, message):
    task = lock(api, name, throw_if("${externalTask.retries == 1 && externalTask.errorDetails == 'trace'}"))
    api.report(task, "failure", errorMessage="first", errorDetails="trace", retries=1)

    api.report(task, action)

    assert read_variables(api, task) == {"code": "E1", "message": message}


@pytest.mark.parametrize(
    ("action", "is_refused", "wait"), [("complete", True, "external-task"), ("failure", False, "repair")]
)
def test_an_expression_that_fails_refuses_only_a_completion(api, name, action, is_refused, wait):
    task = lock(api, name, throw_if("${missing}"), throw_if("${true}"))

    status = api.report(task, action, variables=values(a=1))

    assert (status >= 400) == is_refused
    assert list_waits(api, task) == [wait]
    assert ("a" in read_variables(api, task)) != is_refused


@ACTIONS
def test_an_error_that_nothing_catches_ends_the_path(api, name, action):
    task = lock(api, name, throw_if("${true}"), is_caught=False)

    api.report(task, action)

    assert api.get("process-instance", processDefinitionKey=name) == []


def test_taking_the_retries_away_throws_nothing(api, name):
    task = lock(api, name, throw_if("${true}"))

    api.put(f"external-task/{task['id']}/retries", retries=0)

    assert list_waits(api, task) == ["external-task", "incident"]


@pytest.mark.parametrize("action", ["completion", "failure"])
def test_a_worker_of_camunda_8_gets_the_same_result(ours, name, action):
    task = lock(ours, name, throw_if("${a == 1}"))

    ours.post(ours.url.replace("engine-rest", f"v2/jobs/{task['id']}/{action}"), variables={"a": 1})

    assert list_waits(ours, task) == ["repair"]


@ACTIONS
def test_a_report_is_refused_if_its_uncaught_error_cannot_end_the_task(api, name, action):
    task = lock(api, name, throw_if("${true}"), parameters({}, {"copy": "${missing}"}), is_caught=False)

    status = api.report(task, action)

    assert status >= 400
    assert list_waits(api, task) == ["external-task"]


@pytest.mark.parametrize(
    ("action", "members", "message"), [("completion", {}, None), ("failure", {"errorMessage": "second"}, "second")]
)
def test_the_error_of_a_worker_of_camunda_8_has_only_that_reports_message(ours, name, action, members, message):
    task = lock(ours, name, throw_if("${externalTask.retries == 1}"))
    job = ours.url.replace("engine-rest", f"v2/jobs/{task['id']}")
    ours.post(f"{job}/failure", errorMessage="first", retries=1)
    ours.fetch(task["topicName"])

    ours.post(f"{job}/{action}", **members)

    assert read_variables(ours, task) == {"code": "E1", "message": message}
