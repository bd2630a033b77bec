"""What /engine-rest does unlike Camunda 7: refusals, scopes, audit, metering, and models of Camunda 8."""

import json
import re
import subprocess
import sys
from functools import partial

from flowplane_engine.node.camunda7.service import load_table
from flowplane_engine.node.camunda7.unsupported import list_operations
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.view.queries.camunda7.listing import list_items
from flowplane_engine.view.routes import REST_ROUTES
from tests.languages.bpmn import build
from tests.node.camunda7.client import (
    AS_JSON,
    CLIENT_ID,
    EACH_TYPE,
    assert_refused,
    external,
    model,
    step,
    typed,
    values,
    with_scopes,
)
from tests.node.process import ROOT

from tests.waiting import wait_until

OPERATIONS = list_operations()


def fill(route):
    return re.sub(r"\{[^}]+\}", "1", route)


def list_journaled(node, operation):
    entries = (json.loads(file.read_text()) for file in node.folder.glob("unaudited/*.json"))
    return [entry for entry in entries if entry["operation"] == operation]


def test_a_worker_reads_only_the_files_that_a_locked_task_sees(ours, issuer, name):
    ours.deploy(model(name, external(name)))
    instance = ours.start(name, variables={"scan": typed("File", "aGk=", filename="a")})
    path = f"execution/{instance}/localVariables/scan/data"
    download = partial(ours.send, "GET", path, headers=with_scopes(issuer, Scope.WORK_JOBS))
    assert_refused(download(), 403, "instances:read")

    ours.fetch(name)

    assert download().content == b"hi"


def test_a_change_of_several_instances_needs_the_scope_of_batches_and_is_journaled(ours, node, issuer, name):
    source, target = (min(ours.deploy(model(name, external(it)))["deployedProcessDefinitions"]) for it in "ab")
    selection = {"processInstanceIds": [ours.post(f"process-definition/{source}/start")["id"] for _ in range(2)]}
    plan = ours.post("migration/generate", sourceProcessDefinitionId=source, targetProcessDefinitionId=target)
    changes = {"POST migration/execute": {"migrationPlan": plan}, "PUT process-instance/suspended": {"suspended": True}}

    for operation, body in changes.items():
        send = partial(ours.send, *operation.split(), json=selection | body)
        assert_refused(send(headers=with_scopes(issuer, Scope.WRITE_INSTANCES)), 403, "workflows:write")
        assert send(headers=with_scopes(issuer, Scope.WRITE_INSTANCES, Scope.WRITE)).status_code == 204

    assert len(list_journaled(node, "start_repair")) == 2


def test_an_address_without_the_prefix_names_it(ours):
    response = ours.http.post(ours.url.replace("/engine-rest", "/external-task/fetchAndLock"))
    assert response.status_code == 404
    assert "/engine-rest" in response.json()["detail"]


def test_each_operation_of_camunda7_is_served_or_gets_501(ours):
    served = {fill(route.name) for route in load_table().routes}
    assert served <= set(map(fill, OPERATIONS))
    for operation in map(fill, OPERATIONS):
        response = ours.send(*operation.split())
        if operation in served:
            assert response.status_code < 500, (operation, response.text)
        else:
            assert_refused(response, 501, "Camunda 7 routes")


def test_unsupported_calls_are_counted_without_a_clients_texts(ours, name):
    def count():
        items = ours.get(ours.url.replace("engine-rest", "view/v1/unsupported-calls"))["items"]
        return {it["operation"]: it["count"] for it in items}

    for path in (f"user/{name}/profile?a={name}", "user/ada/profile", "group/count", name):
        assert ours.send("GET", path).status_code == 501

    wait_until(lambda: count().get("GET /user/{id}/profile", 0) >= 2 and {None, "GET /group/count"} <= count().keys())
    assert count().keys() <= {None, *OPERATIONS}


def test_each_route_needs_a_token_and_its_scope(ours, issuer):
    for route in load_table().routes:
        send = partial(ours.send, *fill(route.name).split())
        assert send(headers={"authorization": ""}).status_code == 401
        assert send(headers=with_scopes(issuer, route.scopes[0])).status_code not in (401, 403)
        if Scope.CREDENTIAL not in route.scopes:
            assert_refused(
                send(headers=with_scopes(issuer, *set(Scope) - {Scope.WORK_LISTED_JOBS, *route.scopes})),
                403,
                route.scopes[0],
            )
    message = {"messageName": "m", "resultEnabled": True, "variablesInResultEnabled": True}
    response = ours.send("POST", "message", json=message, headers=with_scopes(issuer, Scope.PUBLISH))
    assert_refused(response, 403, "instances:read")


def test_each_filter_and_order_is_valid_sql_and_an_unknown_one_is_refused(ours):
    samples = ("1", "true", "2027-01-31T10:00:00.000+0000", "a_eq_1", "false", "userTask")
    for route in REST_ROUTES.values():
        if route.method != "GET" or getattr(route.handler, "func", None) is not list_items:
            continue
        (listing,) = route.handler.args
        send = partial(ours.send, "GET", route.path)
        # That one has no form for a URL.
        for name in listing.filters.keys() - {"orQueries"}:
            statuses = (send(params={name: sample, "maxResults": 1}).status_code for sample in samples)
            assert next(status for status in statuses if status != 400) == 200, (route.path, name)
        for name in listing.sorts:
            ours.get(route.path, sortBy=name, sortOrder="desc", maxResults=1)
        assert ours.get(route.path, tenantIdIn="north") == []
        assert_refused(send(params={"colour": "red"}), 400, "colour")


def test_what_cannot_be_followed_is_refused_and_changes_nothing(ours, name):
    ours.deploy(model(name, external(name)))
    instance = ours.start(name)
    start = f"POST process-definition/key/{name}/start"
    serialized = typed("Object", "rO0", serializationDataFormat="application/x-java-serialized-object")
    cases = [
        (start, {"skipIoMappings": True}, "skipIoMappings"),
        (start, {"startInstructions": [{"type": "cancel", "activityId": "work"}]}, "cancel"),
        (start, {"variables": {"a": typed("Bytes", "AA==")}}, "type Bytes"),
        (start, {"variables": {"a": serialized}}, "runs no Java"),
        (start, {"variables": {"a": typed("Json", "{")}}, "does not fit"),
        (start, {"variables": {"a": typed("String", "x", transient=True)}}, "transient"),
        (start, {"variables": {"a": {"total": 1}}}, "total"),
        (start, {"variables": {"a": 1}}, "Write each variable as"),
        (start, [], "not valid"),
        ("POST signal", {"name": name, "executionId": instance}, "executionId"),
        (f"POST process-instance/{instance}/variables", {"modifications": values(a=1), "deletions": ["b"]}, "delete"),
        (f"DELETE process-instance/{instance}?skipSubprocesses=true", None, "skipSubprocesses"),
        ("POST task", {"orQueries": [{"owner": "ada"}]}, "owner"),
        ("POST task", {"assignee": {"$neq": "ada"}}, "assignee"),
        ("GET task?variableNamesIgnoreCase=true", None, "variableNamesIgnoreCase"),
        ("GET task?sortBy=id", None, "sortOrder"),
        ("GET task?maxResults=-1", None, "maxResults"),
    ]
    for operation, body, text in cases:
        assert_refused(ours.send(*operation.split(), json=body), 400, text)
    files = {"a": ("a.bpmn", model(name))}
    assert_refused(ours.send("POST", "deployment/create", data={"tenant-id": "a"}, files=files), 400, "tenant-id")

    assert ours.ids("process-instance", processDefinitionKey=name) == {instance}
    assert ours.variables(instance) == {}
    assert ours.post("process-instance", processInstanceIds=[]) == []


def test_a_request_with_the_wrong_method_learns_the_right_one(ours):
    assert_refused(ours.send("GET", "process-definition/key/order/start"), 501, "This path takes POST.")


def test_each_file_that_cannot_run_is_named_in_a_warning(ours, name):
    sketch = model("sketch").replace(b'isExecutable="true"', b'isExecutable="false"')
    files = {"a": ("a.bpmn", model(name)), "b": ("b.bpmn", sketch), "c": ("c.form", b"{}")}
    warnings = ours.send("POST", "deployment/create", files=files).json()["warnings"]
    found = {it["resourceName"]: it["code"] for it in warnings}
    assert (found["b.bpmn"], found["c.form"]) == ("NOT_EXECUTABLE", "INVALID_FORM")
    for file_name in ("broken.bpmn", "broken.dmn", "broken.form", "case.cmmn"):
        assert_refused(ours.send("POST", "deployment/create", files={"a": (file_name, b"<a")}), 400, file_name)


def test_variables_keep_their_types_through_a_modification_if_the_new_values_fit(ours, node, name):
    ours.deploy(model(name, external("unused"), external(name, "later")))
    instance = ours.start(name, variables=EACH_TYPE)
    changes = {"large": 6, "real": 7, "day": "2028-02-01T11:00:00+01:00", "names": ["c"], "small": 100_000, "new": 1}
    move = {
        "sourceElementInstruction": {"sourceElementId": "work"},
        "targetElementId": "later",
        "variableInstructions": [{"variables": changes}],
    }

    ours.post(f"http://127.0.0.1:{node.port}/v2/process-instances/{instance}/modification", moveInstructions=[move])

    expected = EACH_TYPE | {
        "large": typed("Long", 6),
        "real": typed("Double", 7.0),
        "day": typed("Date", "2028-02-01T10:00:00.000+0000"),
        "names": EACH_TYPE["names"] | {"value": '["c"]'},
        "small": typed("Integer", 100_000),
        "new": typed("Integer", 1),
    }
    (task,) = ours.fetch(name)
    assert task["variables"] == expected
    # The Python clients take the value as its JSON has it, whatever type stands beside it.
    assert type(task["variables"]["real"]["value"]) is float
    history = ours.get("history/variable-instance", processInstanceId=instance, deserializeValues=False)
    assert {it["name"]: typed(it["type"], it["value"], **it["valueInfo"]) for it in history} == expected


def test_starts_are_metered_and_a_deletion_is_journaled(ours, node, issuer, name):
    (definition,) = ours.deploy(model(name))["deployedProcessDefinitions"]
    before = node.instances_started()
    ours.start(name)
    assert node.instances_started() == before + 1

    path = f"engine/default/process-definition/{definition}/"
    assert ours.send("DELETE", path, headers=with_scopes(issuer, Scope.DELETE_MODELS)).status_code == 204

    (entry,) = list_journaled(node, "delete_resource")
    assert (entry["client_id"], entry["operation"], entry["is_confirmed"]) == (CLIENT_ID, "delete_resource", True)
    assert ours.get("process-definition", key=name) == []


def test_a_failed_step_is_a_job_whose_retries_resolve_its_incident(ours, name):
    ours.deploy(model(name, external("${topic}")))
    instance = ours.start(name)
    (job,) = ours.ids("job", processInstanceId=instance, withException=True, failedActivityId="work")
    assert ours.get("incident", processInstanceId=instance, incidentType="failedJob")[0]["configuration"] == job

    ours.put(f"process-instance/{instance}/variables/topic", value=name)
    ours.put(f"job/{job}/retries", retries=1)

    assert len(ours.fetch(name)) == 1


def test_a_list_without_a_type_does_not_name_the_type_of_its_items(ours, name):
    ours.deploy(model(name, external(name)))
    instance = ours.start(name, variables=values(x=[1]))
    assert ours.variables(instance) == {"x": typed("Object", "[1]", objectTypeName="java.util.ArrayList", **AS_JSON)}


def test_a_task_has_its_deployed_form(ours, name):
    form = {"id": name, "type": "default", "components": []}
    ours.deploy(json.dumps(form), "a.form")
    ours.deploy(model(name, step("userTask", "fill", f'camunda:formRef="{name}" camunda:formRefBinding="latest"')))

    (task,) = ours.get("task", processInstanceId=ours.start(name))

    assert task["camundaFormRef"] == {"key": name, "binding": "latest", "version": None}
    assert ours.get(f"task/{task['id']}/deployed-form") == form


def test_a_model_of_camunda8_is_served_too(ours, name):
    steps = build.service_task("work", name), build.catch("wait", build.message(name, "=text"))
    ours.deploy(build.process(build.start(), *steps, build.user_task("review", native=True), process_id=name))
    instance = ours.start(name, "k", values(text="x"))

    ours.report(ours.fetch(name)[0], "complete", variables={"n": typed("Long", 1)})
    ours.post("message", messageName=name, businessKey="k")

    (task,) = ours.ids("task", processInstanceId=instance)
    assert ours.get(f"task/{task}/variables/n") == typed("Long", 1)
    assert ours.get("external-task", processInstanceId=instance) == []


def test_a_node_imports_the_api_only_at_its_first_use():
    code = "import sys, flowplane_engine.node.process; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    assert not re.findall(r"(?:node|gateway|protocol)\.camunda7\b", modules)
