"""Sends canaries through the editor's test run."""

import json

from tests.editor_models import END, START, write_chain, write_job


def run_in_editor(customer, cluster_id, text):
    """The model, the start and the inputs have the canary, also when the console or the engine refuses them."""
    model = write_chain("marked", [START, write_job("work", text, text), END])
    start = {"label": text, "variables": f'note = "{text}"', "business_key": text}
    failure = {"kind": "fail", "element_id": "work", "message": text, "label": text}

    def send(content, run):
        address = f"/clusters/{cluster_id}/view/editor/run"
        return customer.upload_files(address, files=(f"{text}.bpmn", content), run=(text, json.dumps(run)))

    status, shown = send(model, {"start": start, "inputs": [failure]})
    assert status == 200
    assert text in json.loads(shown)["incidents"][0]["message"]
    assert json.loads(send(f"<{text}", {"start": start, "inputs": []})[1])["state"] == "invalid"
    for refused in ({"variables": text}, {"element_id": text}):
        status, shown = send(model, {"start": refused, "inputs": []})
        assert (status, text[:40] in shown) == (400, True)
