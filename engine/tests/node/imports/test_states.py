"""Each kind of state moves from a real Camunda 7.24.0, or is refused by name."""

from base64 import b64encode
from datetime import UTC, datetime, timedelta

import pytest
from tests.core.camunda7.build import chain, decisions, external, flow, line, listener, node, parameters, table, tag
from tests.node.camunda7.client import EACH_TYPE, typed, values
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

from tests.waiting import wait_until

pytestmark = pytest.mark.servers

REVIEW = node("userTask", "review", name="Review", c_candidateGroups="sales", c_formKey="app:review")
COUNT = "execution.setVariable('count', count + 1)"
JAVA = {"serializationDataFormat": "application/x-java-serialized-object"}
# An ArrayList with the texts a and b, by the Java Object Serialization Specification.
JAVA_LIST = (
    b"\xac\xed\x00\x05sr\x00\x13java.util.ArrayListx\x81\xd2\x1d\x99\xc7a\x9d\x03\x00\x01I\x00\x04sizexp"
    b"\x00\x00\x00\x02w\x04\x00\x00\x00\x02t\x00\x01at\x00\x01bx"
)


def timer(kind, text):
    return tag("timerEventDefinition", tag(kind, text))


def beside_review(trigger):
    event = node("boundaryEvent", "event", trigger, attachedToRef="review", cancelActivity="false")
    return line(REVIEW, beside=chain(event, external("remind")))


def start(engines, content, variables=None):
    engines.theirs.deploy(content)
    return engines.theirs.start("process", "order-1", variables)


def read(api, path, members, **query):
    return sorted(([row[name] for name in members.split()] for row in api.get(path, **query)), key=str)


def topics(api):
    return sorted(task["topicName"] for task in api.get("external-task"))


def work(api, topic):
    (task,) = api.fetch(topic, limit=1)
    assert api.report(task, "complete") == 204
    return {name: variable["value"] for name, variable in task["variables"].items()}


def refusal(engines):
    (refused,) = engines.run("check", code=6)["refused"]
    assert refused["business_key"] == "order-1"
    return refused["reason"]


def test_a_user_task_keeps_its_id_attributes_and_variables(engines):
    theirs = engines.theirs
    instance = start(engines, line(REVIEW), EACH_TYPE | {"huge": typed("Long", 2**60 + 1)})
    (task,) = theirs.ids("task")
    dates = {"due": "2031-01-02T03:04:05.006+0100", "followUp": "2030-01-01T00:00:00.000+0000"}
    theirs.put(f"task/{task}", name="Prüfen", description="Soon", assignee="ada", owner="bob", priority=7, **dates)
    theirs.post(f"task/{task}/identity-links", userId="eve", type="candidate")
    theirs.post(f"task/{task}/comment/create", message="Called her")
    theirs.put(f"task/{task}/localVariables/note", value="mine")

    report = engines.move()

    members = "id name description assignee priority created due followUp formKey processInstanceId processDefinitionId"
    assert read(engines.ours, "task", members) == read(theirs, "task", members)
    assert engines.ours.ids("task", candidateUser="eve", includeAssignedTasks=True) == {task}
    assert engines.ours.ids("task", candidateGroup="sales", includeAssignedTasks=True) == {task}
    assert engines.ours.variables(instance) == theirs.variables(instance)
    assert engines.ours.get(f"task/{task}/localVariables") == theirs.get(f"task/{task}/localVariables")
    past = "history/process-instance", "id startTime businessKey"
    # The node also has the history of earlier tests.
    assert read(engines.ours, *past, processInstanceId=instance) == read(theirs, *past)
    losses = {it["message"].rpartition(" ")[2] for it in report["warnings"] if "loses" in it["message"]}
    assert losses == {"owner.", "comments."}


def test_external_tasks_keep_their_locks_failures_and_incidents(engines):
    theirs = engines.theirs
    theirs.deploy(line(external("ship", c_taskPriority="3")))
    for _ in range(4):
        theirs.start("process")
    locked, paused, failed = theirs.fetch("ship", limit=3)
    theirs.report(paused, "failure", errorMessage="Busy", errorDetails="Träce", retries=2, retryTimeout=600_000)
    theirs.report(failed, "failure", errorMessage="Broken", retries=0)

    engines.move()

    members = "id retries errorMessage priority processInstanceId"
    assert read(engines.ours, "external-task", members) == read(theirs, "external-task", members)
    assert engines.ours.send("GET", f"external-task/{paused['id']}/errorDetails").text == "Träce"
    assert read(engines.ours, "incident", "configuration incidentMessage") == [[failed["id"], "Broken"]]
    assert len(engines.ours.fetch("ship", worker="bob")) == 1
    assert engines.ours.report(locked, "complete") == 204


@pytest.mark.parametrize(
    "trigger",
    [("timeDuration", "P3D"), ("timeCycle", "R3/P1D"), ("timeCycle", "R/PT5H"), ("timeCycle", "0 0 5 1 1 ?")],
)
def test_a_timer_keeps_its_due_time(engines, trigger):
    start(engines, beside_review(timer(*trigger)))

    engines.move()

    assert read(engines.ours, "job", "dueDate processInstanceId") == read(
        engines.theirs, "job", "dueDate processInstanceId"
    )


def test_a_cycle_repeats_only_as_often_as_is_left(engines):
    began = datetime.now(UTC) - timedelta(hours=60)
    start(engines, beside_review(timer("timeCycle", f"R4/{began:%FT%TZ}/P1D")))
    engines.move()

    for _ in range(2):
        (job,) = engines.ours.ids("job")
        # Unlike the execution of a job, this uses up a repetition.
        engines.ours.post(engines.ours.url.replace("engine-rest", f"view/v1/waits/{job}/trigger"))

    assert engines.ours.get("job") == []


def test_a_condition_that_has_fired_does_not_fire_again(engines):
    condition = tag("conditionalEventDefinition", tag("condition", "${n > 0}"), c_variableName="n")
    instance = start(engines, beside_review(condition), values(n=1))

    engines.move()

    assert topics(engines.ours) == ["remind"]
    engines.ours.put(f"process-instance/{instance}/variables/n", value=2)
    assert topics(engines.ours) == ["remind", "remind"]


def test_no_listener_or_mapping_runs_again_and_a_signal_still_arrives(engines):
    settings = listener("start", COUNT), parameters({"seen": "${count}"}, {"result": "${seen}"})
    wait = node("intermediateCatchEvent", "wait", tag("signalEventDefinition", signalRef="signal"), *settings)
    start(engines, line(wait, external("ship")), values(count=0))
    engines.move()

    engines.ours.post("signal", name="alarm")

    assert work(engines.ours, "ship") == {"count": 1, "result": 0}


@pytest.mark.parametrize("place", ["before", "after"])
def test_a_failed_asynchronous_job_becomes_an_incident_and_runs_once(engines, place):
    counting = node("task", "counting", listener("end", COUNT), c_asyncAfter=str(place == "after").lower())
    ship = external("ship", parameters({"own": "${missing}"}), c_asyncBefore=str(place == "before").lower())
    instance = start(engines, line(counting, ship), values(count=0))
    wait_until(lambda: engines.theirs.get("incident"), str)
    engines.move()

    engines.ours.put(f"process-instance/{instance}/variables/missing", value=5)
    engines.ours.put(f"job/{engines.ours.get('job')[0]['id']}/retries", retries=1)

    assert work(engines.ours, "ship") == {"count": 1, "missing": 5, "own": 5}


def test_completed_activities_can_be_compensated(engines):
    def undoable(name):
        event = node("boundaryEvent", f"{name}-event", tag("compensateEventDefinition"), attachedToRef=name)
        link = tag("association", id=f"{name}-link", sourceRef=f"{name}-event", targetRef=f"undo-{name}")
        return event + external(f"undo-{name}", isForCompensation="true") + link

    thrice = tag("multiInstanceLoopCharacteristics", tag("loopCardinality", "3"))
    inner = chain(node("startEvent", "inner"), node("task", "hotel")) + undoable("hotel")
    trip = node("subProcess", "trip", parameters({"city": "Rome"}), inner)
    undo = node("intermediateThrowEvent", "undo", tag("compensateEventDefinition"))
    start(engines, line(trip, node("task", "seat", thrice), external("pay"), undo, beside=undoable("seat")))
    engines.move()

    assert work(engines.ours, "pay") == {}
    assert topics(engines.ours) == ["undo-hotel", "undo-seat", "undo-seat", "undo-seat"]
    assert work(engines.ours, "undo-hotel") == {"city": "Rome"}


def test_a_file_is_stored_once_and_only_by_a_real_import(engines):
    scan = typed("File", b64encode(b"\x00\xff").decode(), filename="imported.pdf", mimeType="application/pdf")
    instance = start(engines, line(REVIEW), {"scan": scan})
    engines.run("check")

    engines.move()

    assert engines.ours.variables(instance) == engines.theirs.variables(instance)
    assert engines.ours.send("GET", f"process-instance/{instance}/variables/scan/data").content == b"\x00\xff"
    with ViewClient(engines.ours.http.base_url.port) as client:
        assert len(client.ask("documents", name="imported.pdf")["items"]) == 1


def test_a_java_list_becomes_json(engines):
    names = typed("Object", b64encode(JAVA_LIST).decode(), objectTypeName="java.util.ArrayList", **JAVA)
    instance = start(engines, line(REVIEW), {"names": names})

    report = engines.move()

    assert engines.ours.get(f"process-instance/{instance}/variables")["names"]["value"] == ["a", "b"]
    assert any("becomes JSON" in it["message"] for it in report["warnings"])


@pytest.mark.parametrize("name", ["java.util.ArrayList", "org.shop.OrdersList"])
def test_a_class_of_the_application_is_refused_even_within_a_list(engines, name):
    content = b64encode(JAVA_LIST.replace(b"java.util.ArrayList", b"org.shop.OrdersList")).decode()
    start(engines, line(REVIEW), {"orders": typed("Object", content, objectTypeName=name, **JAVA)})

    assert "'orders' holds a value of the class org.shop.OrdersList" in refusal(engines)


@pytest.mark.parametrize(
    ("method", "path", "body", "reason"),
    [
        ("POST", "task/{id}/delegate", {"userId": "bob"}, "is delegated"),
        ("PUT", "task/{id}", {"priority": 101}, "priority must be"),
        ("POST", "task/create", {"parentTaskId": None}, "has subtasks"),
        ("POST", "execution/{executionId}/create-incident", {"incidentType": "fraud"}, "type 'fraud'"),
        ("PUT", "execution/{executionId}/localVariables/side", {"value": 1}, "'side' belongs to a parallel path"),
    ],
)
def test_what_a_cluster_cannot_hold_is_refused(engines, method, path, body, reason):
    start(engines, line(node("parallelGateway", "split"), REVIEW, beside=external("ship") + flow("split", "ship")))
    (task,) = engines.theirs.get("task")
    members = {name: value or task["id"] for name, value in body.items()}
    result_of(engines.theirs.send(method, path.format(**task), json=members))

    assert reason in refusal(engines)


def test_a_computed_cycle_is_refused(engines):
    start(engines, beside_review(timer("timeCycle", "${cycle}")), values(cycle="R3/P1D"))

    assert "is computed" in refusal(engines)


def test_versions_keep_their_numbers_ids_and_bindings(engines):
    settings = {"c_decisionRef": "fee", "c_decisionRefBinding": "deployment", "c_mapDecisionResult": "singleEntry"}
    content = line(node("businessRuleTask", "decide", c_resultVariable="fee", **settings), external("ship"))
    for fee in range(1, 5):
        rules = decisions(table("fee", "1", {"fee": "integer"}, [["-", str(fee)]]))
        files = {"a.bpmn": content, "a.dmn": rules, "a.html": b"<p>"}
        result_of(engines.theirs.send("POST", "deployment/create", files={it: (it, files[it]) for it in files}))
    result_of(
        engines.theirs.send("DELETE", f"process-definition/{engines.theirs.ids('process-definition', version=2).pop()}")
    )

    engines.move()

    for kind in ("process-definition", "decision-definition"):
        assert read(engines.ours, kind, "id key version") == read(engines.theirs, kind, "id key version")
    (first,) = engines.theirs.ids("process-definition", version=1)
    engines.ours.post(f"process-definition/{first}/start")
    assert work(engines.ours, "ship") == {"fee": 1}


def bind(kind, prefix, number, **settings):
    return node(kind, prefix, **settings, **{f"c_{prefix}Binding": "version", f"c_{prefix}Version": number})


@pytest.mark.parametrize("engines", ["one_node", "two_cells"], indirect=True)
def test_a_running_instance_finds_the_versions_whose_numbers_it_has(engines):
    theirs, ours = engines.theirs, engines.ours
    for number, title in enumerate("aabc", 1):
        rules = decisions(table("fee", "1", {"fee": "integer"}, [["-", str(number)]]))
        called = line(external(f"of-{number}"), process_id="child")
        theirs.deploy_files({"a.bpmn": called, "a.dmn": rules, "a.form": f'{{"id": "check", "title": "{title}"}}'})
    result_of(theirs.send("DELETE", f"process-definition/{theirs.ids('process-definition', version=1).pop()}"))
    result = {"c_resultVariable": "fee", "c_mapDecisionResult": "singleEntry"}
    content = line(
        bind("userTask", "formRef", "${wanted}", c_formRef="check"),
        bind("businessRuleTask", "decisionRef", "2", c_decisionRef="fee", **result),
        bind("callActivity", "calledElement", "${wanted}", calledElement="child"),
    )
    instance = start(engines, content, values(wanted="3"))
    (task,) = theirs.ids("task")
    engines.run("stage", "--form-versions", "check=1-4")
    engines.run("abort")

    engines.move("--form-versions", "check=1-4")

    assert ours.get(f"task/{task}/deployed-form")["title"] == "b"
    ours.post(f"task/{task}/complete")
    assert ours.variables(instance)["fee"]["value"] == 2
    assert topics(ours) == ["of-3"]


@pytest.mark.parametrize("is_latest", [True, False])
def test_a_refused_version_is_a_problem_if_a_latest_process_has_its_number(engines, is_latest):
    for step in (node("serviceTask", "mail", c_expression="${mailer.send()}"), external("mail")):
        engines.theirs.deploy(line(step, process_id="child"))
    engines.theirs.deploy(line(bind("callActivity", "calledElement", "1", calledElement="child")))
    if not is_latest:
        engines.theirs.deploy(line(REVIEW))

    report = engines.run("check", code=None)

    assert ["bound to this version" in it for it in report["problems"]] == [True] * is_latest
    assert ("that are bound to it" in str(report["warnings"])) != is_latest


def test_only_the_commit_arms_start_events_and_none_repeats_its_start(engines):
    triggers = {
        "past": timer("timeDate", "2020-01-01T00:00:00Z"),
        "daily": timer("timeCycle", "R5/P1D"),
        "alarmed": tag("signalEventDefinition", signalRef="signal"),
    }
    for name, trigger in triggers.items():
        plain = line(external(f"of-{name}"), process_id=name)
        engines.theirs.deploy(plain.replace(b"</startEvent>", f"{trigger}</startEvent>".encode()))
    wait_until(lambda: topics(engines.theirs), str)
    engines.run("stage")
    engines.ours.post("signal", name="alarm")
    assert engines.ours.get("job") == []

    engines.run("commit")

    engines.ours.post("signal", name="alarm")
    assert topics(engines.ours) == ["of-alarmed", "of-past"]
    members = "dueDate processDefinitionId"
    assert read(engines.ours, "job", members) == read(engines.theirs, "job", members)
