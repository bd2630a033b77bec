"""Deployments hold any files, and can be found, read back and deleted. Camunda 7 passes the tests that take `api`."""

from hashlib import sha256

from tests.node.camunda7.client import REVIEW, assert_refused, decision, model, step

from tests.waiting import wait_until

IMAGE = bytes(range(256)) * 2400
PAGE = b"<form>Total</form>"


def read_back(api, deployment):
    path = f"deployment/{deployment['id']}/resources"
    return {it["name"]: api.send("GET", f"{path}/{it['id']}/data").content for it in api.get(path)}


def delete(api, deployment, **parameters):
    return api.send("DELETE", f"deployment/{deployment['id']}", params=parameters)


def test_any_file_comes_back_as_it_was_deployed(api, name):
    files = {
        "order.bpmn": model(name),
        "order.png": IMAGE,
        "sketch.bpmn": model(f"{name}2").replace(b'isExecutable="true"', b'isExecutable="false"'),
        "price.dmn": decision(name),
        "forms/start.html": PAGE,
        "named.form": f'{{"id": "{name}"}}'.encode(),
        "unnamed.form": b"{}",
        "empty.txt": b"",
    }

    deployment = api.deploy_files(files)

    assert read_back(api, deployment) == files
    (definition,) = api.get("process-definition", deploymentId=deployment["id"])
    assert deployment["deployedProcessDefinitions"] == {definition["id"]: definition}
    assert (definition["deploymentId"], definition["diagram"]) == (deployment["id"], "order.png")
    (decision_id,) = api.ids("decision-definition", deploymentId=deployment["id"])
    expected = {"id": decision_id, "dmnXml": decision(name).decode()}
    assert (
        api.get(f"decision-definition/{decision_id}/xml") == api.get(f"decision-definition/key/{name}/xml") == expected
    )
    assert api.send("GET", f"deployment/{deployment['id']}/resources/9").status_code == 404


def test_deployments_are_found_by_name_and_source(api, name):
    first = api.deploy_files({"a.bpmn": model(name)}, deployment_name=name, deployment_source=name)
    second = api.deploy_files({"a.html": PAGE}, deployment_name=name)

    assert api.ids("deployment", name=name) == api.ids("deployment", nameLike=f"{name}%") == {first["id"], second["id"]}
    assert api.ids("deployment", name=name, withoutSource=True) == {second["id"]}
    (found,) = api.get("deployment", source=name)
    assert found == {member: first[member] for member in found} | {"links": []}


def test_duplicates_are_filtered_among_the_deployments_of_one_name(api, name):
    files = {"a.bpmn": model(name), "a.html": PAGE}
    first = api.deploy_files(files, deployment_name=name)

    repeat = api.deploy_files({"a.html": PAGE}, deployment_name=name, enable_duplicate_filtering="true")
    change = api.deploy_files(files | {"a.html": b"new"}, deployment_name=name, deploy_changed_only="true")

    assert repeat["id"] == first["id"] == api.get(f"process-definition/key/{name}")["deploymentId"]
    assert read_back(api, change) == {"a.html": b"new"}


def test_a_deletion_leaves_what_another_deployment_holds(api, name):
    shared = {"a.bpmn": model(name), "a.png": IMAGE + name.encode()}
    first = api.deploy_files(shared | {"b.bpmn": model(f"{name}2"), "c.dmn": decision(name)})
    second = api.deploy_files(shared)

    assert delete(api, first).status_code == 204

    assert [it["key"] for it in api.get("process-definition", keyLike=f"{name}%")] == [name]
    assert api.get("decision-definition", key=name) == api.get("deployment", id=first["id"]) == []
    assert read_back(api, second) == shared
    assert delete(api, first).status_code == 404


def test_running_instances_are_deleted_only_with_cascade(api, name):
    files = {"a.bpmn": model(f"{name}2"), "b.bpmn": model(name, REVIEW), "c.dmn": decision(name)}
    deployment = api.deploy_files(files)
    api.start(name)
    api.start(name)
    assert delete(api, deployment).is_error
    assert read_back(api, deployment) == files

    assert delete(api, deployment, cascade=True).status_code == 204

    assert api.get("process-instance", processDefinitionKey=name) == api.get("process-definition", key=name) == []
    wait_until(lambda: not api.get("history/process-instance", processDefinitionKey=name))


def test_a_cascade_cancels_no_instance_of_another_deployment(ours, name):
    called = ours.deploy(model(name, REVIEW))
    ours.deploy(model(f"{name}2", step("callActivity", "call", f'calledElement="{name}"')))
    caller = ours.start(f"{name}2")
    ours.start(name)

    assert_refused(delete(ours, called, cascade=True), 400, caller)

    assert len(ours.get("process-instance", processDefinitionKey=name)) == 2


def test_a_version_from_another_interface_stays_a_deployment_of_its_own(ours, name):
    url = ours.url.replace("engine-rest", "v2/deployments")
    form = f'{{"id": "{name}"}}'.encode()
    own = {"id": ours.send("POST", url, files={"resources": ("a.form", form)}).json()["deploymentKey"]}

    delete(ours, ours.deploy(form, "a.form")).raise_for_status()

    assert ours.ids("deployment", id=own["id"]) == {own["id"]}
    assert read_back(ours, own) == {f"{name}.form": form}


def test_a_deployed_page_cannot_run_in_a_browser_or_be_replaced_as_a_document(ours):
    deployment = ours.deploy(PAGE, "a.html")["id"]
    documents = ours.url.replace("engine-rest", "v2/documents")
    document_id = f"flowplane-deployed-{sha256(PAGE).hexdigest()}"

    deletion = ours.send("DELETE", f"{documents}/{document_id}")
    upload = ours.send("POST", f"{documents}?documentId={document_id}0", files={"file": b"other"})

    assert (deletion.status_code, upload.status_code) == (400, 400)
    page = ours.send("GET", f"deployment/{deployment}/resources/{deployment}-1/data")
    assert (page.content, page.headers["content-type"]) == (PAGE, "application/octet-stream")
