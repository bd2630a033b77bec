"""Sends canaries through previews, deployments, downloads and deletions. It leaves no model behind."""

import json
from base64 import b64encode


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
