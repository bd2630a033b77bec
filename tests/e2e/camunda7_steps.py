"""Takes Camunda 7 models through the migration report, /engine-rest and the console."""

import json
from base64 import b64encode

import requests

from embedded.http_client import wait_for
from tests.camunda7_models import BEAN, EXTERNAL, SUMMARY, check_report, write_process, write_project
from tests.imports import list_steps

# Only a modification reaches this task.
BESIDE = """<boundaryEvent id="failed" attachedToRef="work"><errorEventDefinition/></boundaryEvent>
    <sequenceFlow id="to-review" sourceRef="failed" targetRef="review"/><userTask id="review"/>"""


def report_on_marked_models(customer, cluster_id, text):
    view = f"/clusters/{cluster_id}/view"
    customer.page(f"{view}/migration-report")
    for model in (write_process(text, BEAN.format(text)), write_process(text, EXTERNAL.format(text)), f"<{text}"):
        assert customer.upload(f"{view}/migration-report", (f"{text}.bpmn", model.encode()), "files") == 200
        file = {"name": f"{text}.bpmn", "content_base64": b64encode(model.encode()).decode()}
        body = {"files": [file], "dialect": "detect", "separately": True}
        assert text in str(customer.api("POST", f"{view}/deployments?dry_run=true", body))
        assert customer.request("POST", f"{view}/deployments", body).status_code == 400


def use_routes_of_applications(post, key, text):
    """Move a marked instance's token to where it was, migrate it to its own version, and read all about it."""
    marked = {f"{text}~~": {"value": text}}
    instructions = [{"type": kind, "activityId": "work"} for kind in ("cancel", "startBeforeActivity")]
    post(f"process-instance/{key}/modification", 204, json={"instructions": instructions, "annotation": text})
    post(f"execution/{key}/localVariables", 204, json={"modifications": marked})
    file_path = f"process-instance/{key}/variables/{text}~/data"
    post(file_path, 204, files={"data": (text, text)}, data={"valueType": "File"})
    definition = post(f"process-definition/key/{text}", 200, method="GET").json()
    versions = dict.fromkeys(("sourceProcessDefinitionId", "targetProcessDefinitionId"), definition["id"])
    plan = post("migration/generate", 200, json=versions | {"variables": marked}).json()
    post("migration/execute", 204, json={"migrationPlan": plan, "processInstanceIds": [key]})
    post("message", 204, json={"messageName": text, "all": True, "processVariables": marked})
    post(f"process-definition/key/{text}/tenant-id/{text}/submit-form", 404, json={"variables": marked})
    resources = f"deployment/{definition['deploymentId']}/resources"
    for path in (file_path, resources, f"deployment?name={text}", f"process-instance/{key}/activity-instances"):
        assert text in post(path, 200, method="GET").text
    post(f"process-definition/key/{text}/startForm", 200, method="GET")
    for kind in ("task", "incident", "external-task-log"):
        post(f"history/{kind}?processInstanceId={key}", 200, method="GET")


def use_routes_of_task_lists(post, key, text):
    """Give a marked instance a user task, mark all that a task list can change, and complete the task."""
    instructions = [{"type": "startBeforeActivity", "activityId": "review"}]
    post(f"process-instance/{key}/modification", 204, json={"instructions": instructions})
    (task,) = post("task", 200, json={"processInstanceId": key}).json()
    path = f"task/{task['id']}"
    post(path, 204, method="PUT", json=dict.fromkeys(("name", "description", "assignee"), text))
    post(path, 400, method="PUT", json={"owner": text})
    for action in ("identity-links", "identity-links/delete"):
        post(f"{path}/{action}", 204, json={"groupId": text, "type": "candidate"})
    inbox = {"orQueries": [{"assignee": text, "candidateGroups": [text]}], "withTaskVariablesInReturn": True}
    assert text in post("task", 200, json=inbox).json()[0]["variables"]
    comment = post(f"{path}/comment/create", 200, json={"message": text}).json()
    post(f"{path}/comment", 204, method="PUT", json=comment | {"message": f"{text}~"})
    for comments in (f"{path}/comment/{comment['id']}", f"{path}/comment"):
        post(comments, 200, method="GET")
        post(comments, 204, method="DELETE")
    post(f"{path}/complete", 204, json={})


def run_marked_model(customer, cluster_id, variables, text):
    """Work with HTTP Basic. The instance ends and has no incident, because the canary test counts both."""
    view = f"/clusters/{cluster_id}/view"

    def post(path, status, password=variables["ZEEBE_CLIENT_SECRET"], method="POST", **content):
        url = f"{variables['ZEEBE_REST_ADDRESS'].rstrip('/')}/engine-rest/{path}"
        login = variables["ZEEBE_CLIENT_ID"], password
        response = requests.request(
            method, url, auth=login, verify=variables["REQUESTS_CA_BUNDLE"], timeout=60, **content
        )
        assert response.status_code == status, response.text
        return response

    def fetch():
        topics = [{"topicName": text, "lockDuration": 600_000}]
        poll = {"workerId": text, "maxTasks": 1, "asyncResponseTimeout": 30_000, "topics": topics}
        (task,) = post("external-task/fetchAndLock", 200, json=poll).json()
        return f"external-task/{task['id']}"

    # The node passes a password on to Flowplane, which must not store a wrong one either.
    post("external-task", 401, password=text, json={})
    for step, status in ((BEAN, 400), (EXTERNAL + BESIDE, 200)):
        files = {text: (f"{text}.bpmn", write_process(text, step.format(text)))}
        assert text in post("deployment/create", status, files=files, data={"deployment-name": text}).text
    post("deployment/create", 200, files={text: (f"{text}.html", text)}, data={"deployment-source": text})
    post(f"user/{text}/unlock", 501, json={text: text})
    wait_for(lambda: customer.api("GET", f"{view}/unsupported-calls")["items"] or None, seconds=60, what="the call")
    assert "POST /user/{id}/unlock" in customer.page(f"{view}/unsupported-calls")
    typed = {text: {"type": "Object", "value": json.dumps([text]), "valueInfo": {"objectTypeName": text}}}
    key = post(f"process-definition/key/{text}/start", 200, json={"businessKey": text, "variables": typed}).json()["id"]
    use_routes_of_applications(post, key, text)
    use_routes_of_task_lists(post, key, text)
    failure = {"workerId": text, "errorMessage": text, "errorDetails": text, "retries": 1, "retryTimeout": 0}
    post(f"{fetch()}/failure", 204, json=failure)
    typed |= {f"{text}~": {"type": "File", "value": b64encode(text.encode()).decode(), "valueInfo": {"filename": text}}}
    post(f"{fetch()}/complete", 204, json={"workerId": text, "variables": typed})
    # This read also waits for the history, which the pages below show.
    (ended,) = post("history/process-instance", 200, json={"processInstanceBusinessKey": text}).json()
    assert ended["state"] == "COMPLETED"
    assert f"Object:{text}" in customer.page(f"{view}/instances/{key}")
    assert customer.api("GET", f"{view}/instances/{key}/variables")["items"][0]["type"] == f"Object:{text}"
    assert text in customer.page(f"{view}/worker-code?type={text}&dialect=camunda7")


def import_marked_instance(customer, cluster_id, text):
    """The import is aborted, so the instance does not count."""
    view = f"/clusters/{cluster_id}/view"
    steps = list_steps(f"{text}-old")
    for path in ("import/deployments", "import/instances"):
        assert text in str(customer.api("POST", f"{view}/{path}?dry_run=true", steps[path]))
    for path in ("import", "import/deployments", "import/instances", "import/instances/changes"):
        assert text in str(customer.api("POST", f"{view}/{path}", steps[path]))
    assert customer.api("GET", f"{view}/import")["staged_count"] == 1
    assert text in str(customer.api("GET", f"{view}/import/instances"))
    assert customer.request("GET", f"{view}/import/instances?cursor={text}").status_code == 400
    customer.api("POST", f"{view}/import/abort", steps["import/abort"])
    for path in ("import/commit", "import/finish"):
        assert customer.request("POST", f"{view}/{path}", steps[path]).status_code == 409
    while customer.api("POST", f"{view}/import/closure", steps["import/closure"])["phase"]:
        pass


def report_in_browser(ada, cluster_id, checker, folder):
    page = ada.page
    ada.open(f"/clusters/{cluster_id}/view/deploy")
    page.get_by_role("link", name="migration report").click()
    page.get_by_label("Choose folder").set_input_files(write_project(folder / "project"))
    page.locator("#report-download:visible, #refusal:visible").wait_for(timeout=120_000)
    shown = page.locator("#report").inner_text()
    assert all(it in shown for it in (SUMMARY, "<b>größe.BPMN", "Charge <i>")), shown
    with page.expect_download() as download:
        page.get_by_role("link", name="Download report").click()
    check_report(json.loads(download.value.path().read_bytes()))
    page.get_by_label("Choose files").set_input_files(sorted((folder / "project/a").glob("[ce]*")))
    page.get_by_text("2 refused, 1 with warnings, 0 ready.").wait_for()
    checker.check()


def report_with_flowctl(flowctl, cluster, folder):
    write_project(folder / "project")
    assert flowctl(f"check {cluster} project --json", 2)["code"] == "files_refused"
    check_report(json.loads(flowctl.printed))
    assert "0 refused, 0 with warnings, 2 ready." in flowctl(f"check {cluster} project/a/bound.bpmn project/p99")
    # Without a dialect, this file would be read as Camunda 8.
    (file,) = flowctl(f"deploy {cluster} project/z --dry-run --json")["files"]
    assert file["models"][0]["is_camunda7"]
    assert file["models"][0]["latest_version"] is None
