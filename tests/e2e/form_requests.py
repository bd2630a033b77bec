"""Sends canaries through a start form, a task's form and their files."""

import json
from base64 import b64encode

from tests.task_forms import write_form, write_model


def fill_in_marked_forms(view, customer, cluster_id, text):
    """The task ends, because a running instance would change what the test counts."""
    schema = write_form([{"type": "textfield", "key": "note", "label": text}, {"type": "filepicker", "key": "scan"}])
    model = b64encode(write_model("marked-form", schema=schema, start_schema=schema).encode()).decode()
    deployed = view.expect(200, "POST", "deployments", {"files": [{"name": "a.bpmn", "content_base64": model}]})
    start, pages = f"start?definition={deployed.json()['items'][0]['resource_key']}", f"/clusters/{cluster_id}/view/"
    file = {"file_name": text, "content_base64": b64encode(text.encode()).decode()}

    def fill_in(page, upload, download):
        reference = view.expect(201, "POST", upload, file).json()["reference"]
        assert view.upload(download, (text, text.encode())) == 200
        assert text in customer.page(pages + page)
        assert customer.page(f"{pages}{download}?id={reference['documentId']}") == text
        assert view.submit(page, form_data=json.dumps({"note": text, "scan": [reference]}))

    fill_in(start, "documents/upload", "start/documents")
    task = f"tasks/{view.expect(200, 'GET', 'tasks?sort=newest').json()['items'][0]['key']}"
    view.expect(400, "POST", f"{task}/completion", {"form_data": json.dumps({text: text})})
    view.expect(400, "POST", f"{task}/completion", {"form_data": json.dumps({"note": [text]}), "validate_form": True})
    for path in ("documents/content", f"{task}/document"):
        view.expect(404, "GET", path + "?id={request_text}")
    fill_in(task, f"{task}/documents", f"{task}/documents")
    assert text in view.expect(200, "GET", f"{task}/form").text
