"""Sends canaries through previews, replays, deployments, downloads and deletions. It leaves no model behind."""

import json
from base64 import b64encode

from embedded.http_client import wait_for
from tests.replay_models import encode_files, write_claims, write_first_version, write_risk


def deploy_and_delete(view, read_page, text, cluster_id):
    running = view.expect(200, "GET", "instances/{instance_key}").json()["definition_key"]
    # Django would write an upload of this size to a temporary file.
    changed = read_page(f"resources/{running}/file").encode().ljust(3_000_000)
    assert view.upload("deploy", (f"{text}.bpmn", changed), "files") == 200
    assert view.upload("deploy", (f"{text}.bpmn", f"<{text}".encode()), "files") == 200
    assert view.upload("editor/check", (f"{text}.bpmn", changed), "files") == 200
    view.expect(409, "DELETE", f"resources/{running}")

    form = {"id": f"{text}-deployed", "type": "default", "components": [{"type": "text", "text": text}]}
    file = {"name": f"{text}.form", "content_base64": b64encode(json.dumps(form).encode()).decode()}
    view.expect(400, "POST", "deployments", {"files": [file, file]})
    view.expect(409, "POST", "deployments", {"files": [file], "preview_id": text})
    preview = view.expect(200, "POST", "deployments?dry_run=true", {"files": [file]}).json()
    view.submit("deploy", **file, preview_id=preview["preview_id"], note=text)
    (deployed,) = view.expect(200, "POST", "deployments", {"files": [file]}).json()["items"]
    assert not deployed["is_new"]
    key = deployed["resource_key"]
    assert text in view.expect(200, "GET", f"resources/{key}").text
    (change,) = view.expect(200, "GET", f"changes?resource_key={key}").json()["items"]
    assert change["note"] == text
    view.expect(200, "GET", f"changes/{change['id']}/bundle")
    assert text in read_page(f"forms/{key}")
    assert text in read_page("editor/choices")
    assert text in read_page(f"worker-code?type={text}")
    view.expect(200, "POST", f"resources/{running}/promotion?dry_run=true", {"target_cluster_id": cluster_id})
    _promote(view, read_page, key, cluster_id)
    view.expect(400, "POST", f"resources/{text}/promotion", {"target_cluster_id": cluster_id})
    assert view.submit(f"resources/{key}/delete")


def _promote(view, read_page, key, cluster_id):
    """The files take the same way through Flowplane if the target is their own cluster."""
    file = view.expect(200, "GET", f"resources/{key}/bundle").json()["files"][0]
    assert file["name"] in read_page(f"resources/{key}/promote")
    assert file["content_base64"] in read_page(f"deploy?source={cluster_id}&resource={key}")
    for query in ("?dry_run=true", ""):
        view.expect(200, "POST", f"resources/{key}/promotion{query}", {"target_cluster_id": cluster_id})


def play_models(view, customer, address, text):
    """Replay an ended instance by REST and in the console, and run a model that is not deployed."""
    process_id = f"{text}-played"
    deployed = view.expect(200, "POST", "deployments", {"files": write_first_version(process_id)}).json()["items"]
    start = {"process_id": process_id, "business_key": process_id, "variables": {"amount": 500, "note": text}}
    key = customer.api("POST", f"{address}/instances", start)["instance_key"]
    wait_for(lambda: customer.request("GET", f"{address}/instances/{key}").ok or None, seconds=60, what="The instance")

    model = write_claims(process_id, "note").replace("High", text)
    (file,) = encode_files({f"{text}.bpmn": model})
    (finding,) = view.expect(200, "POST", "replays", {"files": [file]}).json()["findings"]
    assert finding["verdict"] == "new_incident"
    assert text in finding["element_name"]
    assert finding["samples"] == [{"instance_key": key, "business_key": process_id}]
    assert "1 of 1 would get an incident" in customer.read_answer(f"{address}/replay", **file)

    files = encode_files(
        {f"{text}.bpmn": write_claims(process_id, has_worker=True), f"{text}.dmn": write_risk(process_id, 400)}
    )
    inputs = [{"kind": "complete", "element_id": "review", "variables": {"result": f"{text}-result"}}]
    run = view.expect(200, "POST", "test-runs", start | {"files": files, "inputs": inputs}).json()
    assert run["state"] == "completed"
    assert f"{text}-result" in str(run["variables"])

    for path in ("replays", "test-runs"):
        assert view.expect(200, "POST", path, {"files": encode_files({f"{text}.bpmn": f"<{text}"})}).json()["errors"]
        view.expect(400, "POST", path, {"files": files, text: text})
        view.expect(400, "POST", path, {"files": files}, {"Idempotency-Key": "k"})
    for model in deployed:
        view.expect(200, "DELETE", f"resources/{model['resource_key']}")
