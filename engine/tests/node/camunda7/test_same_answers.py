"""What /engine-rest has in common with Camunda 7.24.0. In the suite `servers`, it must pass these tests too."""

import pytest
from tests.node.camunda7.client import (
    CATCH_ERROR,
    EACH_TYPE,
    MESSAGE,
    RECEIVE,
    REVIEW,
    external,
    model,
    step,
    typed,
    values,
)

from tests.waiting import wait_until

DECISION = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{0}-file" name="File"
    namespace="http://camunda.org/schema/1.0/dmn">
    <decision id="{0}" name="Discount"><decisionTable id="t" hitPolicy="COLLECT">
    <input id="i"><inputExpression id="x" typeRef="integer"><text>total</text></inputExpression></input>
    <output id="o" name="percent" typeRef="long"/>
    <rule id="a"><inputEntry id="a1"><text>&gt; 10</text></inputEntry>
    <outputEntry id="a2"><text>5</text></outputEntry></rule>
    </decisionTable></decision></definitions>"""


def instances_of(items):
    return {item["processInstanceId"] for item in items}


def test_the_modelers_four_calls(api, name):
    assert api.get("version") == {"version": "7.24.0"}
    assert api.get("deployment", maxResults=0) == []
    options = {"deployment-name": name, "deployment-source": "Camunda Modeler", "enable-duplicate-filtering": "true"}

    deployment = api.send("POST", "deployment/create", data=options, files={"a.bpmn": ("a.bpmn", model(name))}).json()
    ((definition_id, definition),) = deployment["deployedProcessDefinitions"].items()
    instance = api.post(f"process-definition/{definition_id}/start", businessKey="default")

    assert (deployment["name"], definition["deploymentId"]) == (name, deployment["id"])
    assert (definition["name"], definition["versionTag"], definition["resource"]) == ("Order", "v1", "a.bpmn")
    assert (instance["definitionId"], instance["businessKey"], instance["ended"]) == (definition_id, "default", True)
    assert api.get(f"process-definition/key/{name}") == api.get(f"process-definition/{definition_id}") == definition
    assert api.get(f"engine/default/process-definition/key/{name}/xml")["bpmn20Xml"] == model(name).decode()


def test_each_type_comes_back_from_everywhere(api, name):
    api.deploy(model(name, external(name), REVIEW))
    started = api.post(f"process-definition/key/{name}/start", variables=EACH_TYPE, withVariablesInReturn=True)
    instance = started["id"]
    (task,) = api.fetch(name)
    copies = {f"{key}2": value for key, value in task["variables"].items()}

    assert api.report(task, "complete", variables=copies) == 204

    assert started["variables"] == task["variables"] == EACH_TYPE
    assert api.variables(instance) == EACH_TYPE | copies
    for path in ("variable-instance", "history/variable-instance"):
        rows = api.get(path, processInstanceIdIn=instance, deserializeValues=False)
        assert {it["name"]: typed(it["type"], it["value"], **it["valueInfo"]) for it in rows} == EACH_TYPE | copies
    assert api.get(f"process-instance/{instance}/variables/names")["value"] == ["a", "b"]


def test_values_are_converted_or_refused(api, name):
    api.deploy(model(name, REVIEW))
    instance = api.start(name)
    path = f"process-instance/{instance}/variables"
    cases = [
        (typed("integer", "7"), typed("Integer", 7)),
        (typed("Boolean", "true"), typed("Boolean", True)),
        (typed("String", 7), typed("String", "7")),
        (typed("Long", None), typed("Long", None)),
        ({"value": 7}, typed("Integer", 7)),
        ({"value": 2**40}, typed("Long", 2**40)),
        (typed("Date", "2027-01-31T10:00:00.000+0100"), typed("Date", "2027-01-31T09:00:00.000+0000")),
    ]
    for given, expected in cases:
        api.put(f"{path}/x", **given)
        assert api.variables(instance) == {"x": expected}
    for wrong in (typed("Integer", "seven"), typed("Short", 2**15), typed("Date", "soon"), typed("Colour", "red")):
        assert api.status(path, modifications={"x": wrong}) == 400
    assert api.send("GET", f"{path}/missing").status_code == 404


def test_only_the_last_worker_may_report(api, name):
    api.deploy(model(name, external(name)))
    instance = api.start(name, "order-1")
    (task,) = api.fetch(name, worker="1")
    assert (task["businessKey"], task["activityId"], task["retries"]) == ("order-1", "work", None)
    assert api.ids("external-task", topicName=name, locked=True, workerId="1") == {task["id"]}
    assert api.fetch(name) == []

    assert api.report(task, "complete", workerId="2") == 400
    assert api.report(task, "lock", workerId="2", lockDuration=1000) == 400
    assert api.report(task, "unlock") == 204
    assert api.report(task, "complete") == 400
    assert api.report(task, "lock", workerId="2", lockDuration=600_000) == 204
    assert api.report(task, "extendLock", workerId="2", newDuration=1) == 204
    wait_until(lambda: api.ids("external-task", topicName=name, notLocked=True))
    assert api.report(task, "extendLock", workerId="2", newDuration=1000) == 400
    assert api.report(task, "complete", workerId=2) == 204
    assert api.report(task, "complete", workerId=2) == 404
    assert api.send("GET", f"process-instance/{instance}").status_code == 404


def test_failures_lead_to_an_incident_that_retries_resolve(api, name):
    api.deploy(model(name, external(name)))
    instance = api.start(name)
    (task,) = api.fetch(name)
    path = f"external-task/{task['id']}"
    assert api.get(path)["retries"] is None
    failure = {"errorMessage": "No stock", "errorDetails": "line 1"}

    api.report(
        task, "failure", retries=1, retryTimeout=600_000, variables=values(a=1), localVariables=values(b=2), **failure
    )
    assert api.fetch(name) == []
    api.report(task, "unlock")
    (task,) = api.fetch(name)
    assert task.items() >= {"retries": 1, **failure}.items()
    assert (set(task["variables"]), set(api.variables(instance))) == ({"a", "b"}, {"a"})

    api.report(task, "failure", retries=0, **failure)
    (incident,) = api.get("incident", processInstanceId=instance, incidentType="failedExternalTask")
    assert (incident["configuration"], incident["incidentMessage"]) == (task["id"], "No stock")
    assert api.ids("external-task", topicName=name, noRetriesLeft=True) == {task["id"]}
    assert api.ids("process-instance", processDefinitionKey=name, withIncident=True) == {instance}
    assert api.send("GET", f"{path}/errorDetails").text == "line 1"

    for retries, incidents in ((2, 0), (0, 1), (4, 0)):
        api.put(f"{path}/retries", retries=retries)
        assert api.get("incident/count", processInstanceId=instance) == {"count": incidents}
    assert api.get(path)["retries"] == api.fetch(name)[0]["retries"] == 4


def test_an_error_is_caught_and_the_history_shows_its_path(api, name):
    api.deploy(model(name, external(name), extra=CATCH_ERROR))
    instance = api.start(name)

    assert api.report(api.fetch(name)[0], "bpmnError", errorCode="NO", variables=values(why="late")) == 204

    assert api.variables(instance) == {"why": typed("String", "late")}
    path = api.get("history/activity-instance", processInstanceId=instance, sortBy="occurrence", sortOrder="asc")
    assert [it["activityType"] for it in path] == ["startEvent", "serviceTask", "boundaryError", "userTask"]
    assert [it["canceled"] for it in path] == [False, True, False, False]
    assert api.ids("history/activity-instance", processInstanceId=instance, unfinished=True) == {path[-1]["id"]}
    assert api.ids("task", processInstanceId=instance) == {path[-1]["taskId"]}


def test_a_fetch_follows_its_filters(api, name):
    api.deploy(model(name, external(name)))
    api.deploy(model(f"{name}b", external(name)))
    first, second, third = (api.start(name, f"k{n}", values(n=n, m=n)) for n in range(3))
    other = api.start(f"{name}b")
    cases = [
        ({"businessKey": "k1"}, {second}),
        ({"processDefinitionKey": f"{name}b"}, {other}),
        ({"processDefinitionKeyIn": [name], "processDefinitionVersionTag": "v1"}, {first, second, third}),
        ({"processDefinitionVersionTag": "v2"}, set()),
        ({"processVariables": {"n": 2}}, {third}),
        ({"processVariables": {"n": 0, "m": 1}}, {first, second}),
        ({"processVariables": {}, "businessKey": None, "withoutTenantId": True}, {first, second, third, other}),
    ]
    for options, expected in cases:
        tasks = api.fetch(name, **options)
        assert instances_of(tasks) == expected, options
        for task in tasks:
            api.report(task, "unlock")


def test_a_fetch_chooses_variables_and_a_completion_may_keep_them_local(api, name):
    extensions = """<camunda:properties><camunda:property name="colour" value="red"/></camunda:properties>
        <camunda:inputOutput><camunda:inputParameter name="own">x</camunda:inputParameter>
        <camunda:outputParameter name="out">${local}</camunda:outputParameter></camunda:inputOutput>"""
    api.deploy(model(name, external(name, extensions=extensions), REVIEW))
    instance = api.start(name, variables=values(a=1, b=2))
    for options, names in (
        ({"variables": ["a"]}, {"a"}),
        ({"variables": []}, set()),
        ({"localVariables": True}, {"own"}),
    ):
        (task,) = api.fetch(name, **options)
        assert (set(task["variables"]), task["extensionProperties"]) == (names, {})
        api.report(task, "unlock")

    (task,) = api.fetch(name, includeExtensionProperties=True)
    api.report(task, "complete", localVariables={"local": typed("Long", 3)})

    assert task["extensionProperties"] == {"colour": "red"}
    assert api.variables(instance) == {"a": typed("Integer", 1), "b": typed("Integer", 2), "out": typed("Long", 3)}


def test_a_fetch_takes_the_highest_priorities_of_all_topics(api, name):
    api.deploy(model(name, external("${topic}", attributes='camunda:taskPriority="${rank}"')))
    for topic, rank in (("a", 1), ("a", 2), ("a", 9), ("b", 8), ("b", 3), ("a", 7)):
        api.start(name, variables=values(topic=name + topic, rank=rank))

    fetched = [[task["priority"] for task in api.fetch(f"{name}a", f"{name}b", limit=3)] for _ in range(2)]

    assert fetched == [[9, 8, 7], [3, 2, 1]]


def test_a_message_needs_exactly_one_receiver(api, name):
    api.deploy(model(name, RECEIVE, REVIEW))
    instances = [api.start(name, f"k{n}", values(n=n, shop="north")) for n in range(5)]
    assert instances_of(api.get("event-subscription", eventName=name, eventType="message")) == set(instances)

    def send(**members):
        results = api.post("message", messageName=name, resultEnabled=True, **members)
        return instances_of(result["execution"] for result in results)

    for members in ({}, {"businessKey": "other"}, {"businessKey": "k0", "correlationKeys": values(n=1)}):
        response = api.send("POST", "message", json={"messageName": name, **members})
        assert (response.status_code, response.json()["type"]) == (400, "RestException")
        assert "MismatchingMessageCorrelationException" in response.text
    assert send(businessKey="k0", processVariables=EACH_TYPE) == {instances[0]}
    assert send(processInstanceId=instances[1]) == {instances[1]}
    assert send(correlationKeys=values(n=2, shop="north")) == {instances[2]}
    assert send(all=True) == set(instances[3:])
    assert send(all=True) == set()
    assert api.variables(instances[0]).items() >= EACH_TYPE.items()


def test_a_message_starts_an_instance_unless_one_waits(api, name):
    api.deploy(model(name, RECEIVE, trigger=MESSAGE))
    message = {"messageName": name, "businessKey": "k", "resultEnabled": True, "variablesInResultEnabled": True}

    (first,) = api.post("message", processVariables={"n": typed("Long", 1)}, **message)
    (second,) = api.post("message", **message)

    assert (first["resultType"], first["processInstance"]["businessKey"]) == ("ProcessDefinition", "k")
    assert (second["resultType"], second["execution"]["processInstanceId"]) == (
        "Execution",
        first["processInstance"]["id"],
    )
    assert first["variables"] == second["variables"] == {"n": typed("Long", 1)}


def test_a_signal_and_a_timers_job_continue_instances(api, name):
    signal = step("intermediateCatchEvent", "hear", content='<signalEventDefinition signalRef="signal"/>')
    timer = "<timerEventDefinition><timeDuration>P1D</timeDuration></timerEventDefinition>"
    api.deploy(model(name, signal, step("intermediateCatchEvent", "sleep", content=timer)))
    instances = [api.start(name) for _ in range(2)]

    api.post("signal", name=name, variables={"n": typed("Short", 1)})

    for instance in instances:
        assert api.variables(instance) == {"n": typed("Short", 1)}
        (job,) = api.ids("job", processInstanceId=instance, timers=True)
        api.post(f"job/{job}/execute")
        kinds = {it["activityType"] for it in api.get("history/activity-instance", processInstanceId=instance)}
        assert kinds == {"startEvent", "intermediateSignalCatch", "intermediateTimer", "noneEndEvent"}


def test_a_suspended_instance_gives_no_task_and_takes_no_message(api, name):
    api.deploy(model(name, external(name), RECEIVE, REVIEW))
    instance = api.start(name)
    own = {"processInstanceId": instance}

    api.put(f"process-instance/{instance}/suspended", suspended=True)

    assert api.fetch(name) == []
    assert api.get(f"process-instance/{instance}")["suspended"]
    assert api.get(f"history/process-instance/{instance}")["state"] == "SUSPENDED"
    assert [it["suspended"] for it in api.get("external-task", suspended=True, **own)] == [True]
    assert api.ids("process-instance", processDefinitionKey=name, active=True) == set()
    api.put("process-instance/suspended", processDefinitionKey=name, suspended=False)
    assert api.report(*api.fetch(name), "complete") == 204
    api.put("process-instance/suspended", processInstanceIds=[instance], suspended=True)
    assert api.status("message", messageName=name) == 400
    api.put("process-instance/suspended", processInstanceQuery={"processDefinitionKey": name}, suspended=False)
    api.post("message", messageName=name)
    api.put(f"process-instance/{instance}/suspended", suspended=True)
    (task,) = api.ids("task", suspended=True, **own)
    assert api.status(f"task/{task}/complete") >= 400
    assert api.send("DELETE", f"process-instance/{instance}").status_code == 204


@pytest.mark.parametrize("to_all", [False, True])
def test_a_suspended_instance_does_not_keep_a_message_from_an_active_one(api, name, to_all):
    api.deploy(model(name, RECEIVE))
    suspended, _ = (api.start(name) for _ in range(2))
    api.put(f"process-instance/{suspended}/suspended", suspended=True)

    api.post("message", messageName=name, all=to_all)

    assert api.ids("process-instance", processDefinitionKey=name) == {suspended}


def test_a_timers_job_gets_another_due_date(api, name):
    timer = "<timerEventDefinition><timeDuration>P1D</timeDuration></timerEventDefinition>"
    api.deploy(model(name, step("intermediateCatchEvent", "sleep", content=timer)))
    (job,) = api.ids("job", processInstanceId=api.start(name))

    api.put(f"job/{job}/duedate", duedate="2099-01-02T05:00:00.000+0200", cascade=False)

    assert api.get(f"job/{job}")["dueDate"] == "2099-01-02T03:00:00.000+0000"
    assert api.send("PUT", f"job/{job}/duedate", json={"duedate": "soon"}).status_code == 400


def test_a_task_is_found_claimed_and_completed(api, name):
    attributes = f'name="Review" camunda:candidateGroups="{name}" camunda:formKey="app:review"'
    api.deploy(model(name, step("userTask", "review", attributes, "<documentation>Read it.</documentation>")))
    api.start(name, name, values(total=12))
    (task,) = api.get("task", candidateGroup=name, processInstanceBusinessKey=name, nameLike="Re_i%")
    path = f"task/{task['id']}"
    assert (task["description"], task["taskDefinitionKey"], task["priority"]) == ("Read it.", "review", 50)
    assert api.get(f"{path}/form")["key"] == task["formKey"] == "app:review"

    api.post(f"{path}/claim", userId="ada")
    lost = api.send("POST", f"{path}/claim", json={"userId": "bob"})
    assert (lost.status_code, lost.json()["type"]) == (500, "TaskAlreadyClaimedException")
    assert api.ids("task", candidateGroup=name) == set()
    assert api.ids("task", candidateGroup=name, includeAssignedTasks=True) == {task["id"]}
    api.post(f"{path}/assignee", userId="bob")
    assert api.get(path)["assignee"] == "bob"
    api.post(f"{path}/unclaim")
    assert api.post("task/count", candidateGroups=[name, "other"]) == {"count": 1}

    api.put(f"{path}/localVariables/draft", value="x")
    assert set(api.get(f"{path}/localVariables")) == {"draft"}
    assert set(api.get(f"{path}/variables")) == {"draft", "total"}
    result = api.post(f"{path}/complete", variables={"n": typed("Long", 1)}, withVariablesInReturn=True)
    assert result == {"total": typed("Integer", 12), "n": typed("Long", 1)}
    assert api.send("GET", path).status_code == 404


def test_a_generated_form_gives_defaults_and_checks_a_submission(api, name):
    fields = """<extensionElements><camunda:formData><camunda:formField id="count" type="long" defaultValue="2"/>
        <camunda:formField id="size" type="long"/><camunda:formField id="note" type="string">
        <camunda:validation><camunda:constraint name="required"/></camunda:validation>
        </camunda:formField></camunda:formData></extensionElements>"""
    api.deploy(model(name, step("userTask", "fill", content=fields), REVIEW))
    instance = api.start(name)
    (task,) = api.ids("task", processInstanceId=instance)

    assert api.get(f"task/{task}/form-variables", variableNames="count") == {"count": typed("Long", 2)}
    assert api.status(f"task/{task}/submit-form", variables=values(size=3)) >= 400
    api.post(f"task/{task}/submit-form", variables=values(size="3", note="x"))

    assert api.variables(instance) == {
        "count": typed("Long", 2),
        "size": typed("Long", 3),
        "note": typed("String", "x"),
    }


def test_instances_are_filtered_sorted_paged_and_cancelled(api, name):
    api.deploy(model(name, REVIEW))
    a, b, c = (api.start(name, key, values(n=n, code=str(n))) for n, key in enumerate(("a*1", "ab1", "c"), 9))
    own = {"processDefinitionKey": name}

    assert api.ids("process-instance", businessKeyLike="a*%", **own) == {a}
    assert api.ids("process-instance", variables="code_eq_10", activityIdIn="review,x", **own) == {b}
    assert api.ids("process-instance", variables="n_eq_10", **own) == set()
    assert api.ids("process-instance", variables="code_like_1%,code_neq_10", **own) == {c}
    assert api.ids("process-instance", processInstanceIds=f"{a},no-such-id", suspended=False) == {a}
    assert api.ids("process-instance", sortBy="businessKey", sortOrder="desc", firstResult=2, maxResults=5, **own) == {
        a
    }
    assert (
        api.post("process-instance/count", variables=[{"name": "n", "operator": "gt", "value": 9}], **own)["count"] == 2
    )

    queries = ("", "", "?failIfNotExists=false")
    assert [api.send("DELETE", f"process-instance/{a}{it}").status_code for it in queries] == [204, 404, 204]
    assert api.ids("history/process-instance", unfinished=True, **own) == {b, c}
    (ended,) = api.get("history/process-instance", finished=True, startedAfter="2020-01-01T00:00:00.000+0100", **own)
    assert (ended["id"], ended["state"], ended["startActivityId"]) == (a, "EXTERNALLY_TERMINATED", "start")


def test_a_called_instance_has_its_own_business_key(api, name):
    api.deploy(model(name, external(name), RECEIVE))
    api.deploy(model(f"{name}b", step("callActivity", "call", f'calledElement="{name}"')))
    parent = api.start(f"{name}b", "k")
    (task,) = api.fetch(name)
    api.report(task, "complete")

    (child,) = api.get("process-instance", superProcessInstance=parent)

    assert (child["id"], child["businessKey"], task["businessKey"]) == (task["processInstanceId"], None, None)
    assert api.ids("process-instance", subProcessInstance=child["id"]) == {parent}
    assert api.status("message", messageName=name, businessKey="k") == 400


def test_a_decision_gives_a_row_for_each_matching_rule(api, name):
    (definition_id,) = api.deploy(DECISION.format(name), "a.dmn")["deployedDecisionDefinitions"]

    rows = api.post(f"decision-definition/key/{name}/evaluate", variables=values(total=11))

    assert rows == [{"percent": typed("Long", 5)}]
    assert api.post(f"decision-definition/{definition_id}/evaluate", variables=values(total=1)) == []
    assert api.ids("decision-definition", key=name, latestVersion=True) == {definition_id}


def test_a_local_variable_does_not_catch_a_result_of_the_same_name(api, name):
    api.deploy(model(name, external(name), REVIEW))
    instance = api.start(name)
    (task,) = api.fetch(name)

    assert api.report(task, "complete", variables=values(total=1), localVariables=values(total=2)) == 204

    assert api.variables(instance) == {"total": typed("Integer", 1)}


def test_a_task_with_a_loop_marker_runs_once(api, name):
    marker = '<standardLoopCharacteristics loopMaximum="3"/>'
    api.deploy(model(name, step("userTask", "looping", content=marker), REVIEW))
    instance = api.start(name)
    (task,) = api.ids("task", processInstanceId=instance)

    api.post(f"task/{task}/complete")

    assert [it["taskDefinitionKey"] for it in api.get("task", processInstanceId=instance)] == ["review"]
