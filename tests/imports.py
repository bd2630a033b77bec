"""The requests of an import from Camunda 7, with one instance at a user task."""

import json
from base64 import b64encode

_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="tests">
<process id="{}" isExecutable="true"><startEvent id="start"/><userTask id="review"/>
<sequenceFlow id="flow" sourceRef="start" targetRef="review"/></process></definitions>"""


def list_steps(name):
    """Return the body for each path below `view/`. The name is in every place that a customer fills."""
    definition = {"id": name, "kind": "process", "key": name, "version": 3}
    file = {"name": f"{name}.bpmn", "content_base64": _encode(_MODEL.format(name)), "definitions": [definition]}
    review = {"id": "review:2", "activityId": "review", "executionIds": ["1"]}
    task = {"executionId": "1", "taskDefinitionKey": "review", "created": "2026-05-01T10:00:00.000+0000"}
    document = {
        "id": f"{name}-1",
        "definitionId": name,
        "businessKey": name,
        "activities": {"id": "1", "activityId": name, "executionIds": ["1"], "childActivityInstances": [review]},
        "tasks": [task | {"id": f"{name}-2", "priority": 50, "assignee": name}],
        "variables": [{"name": name, "type": "String", "value": name, "executionId": "1"}],
    }
    members = {
        "import": {"source": {"url": name}},
        "import/deployments": {"id": name, "name": name, "files": [file]},
        "import/instances": {"documents_base64": [_encode(json.dumps(document))], "files": [file]},
        "import/instances/changes": {"disposition": "leave", "ids": [f"{name}-3"]},
        "import/commit": {"staged_count": 0},
        **{f"import/{step}": {} for step in ("abort", "finish", "closure")},
    }
    return {path: {"import_id": name, **body} for path, body in members.items()}


def prepare_step(engine, path):
    """End any earlier import, and take a new one as far as a step needs it."""
    steps = list_steps("walked")
    decisions = {"import/finish": ["import/commit"], "import/closure": ["import/abort"]}
    for earlier in ("import/abort", "import/finish", "import/closure"):
        engine.request("POST", f"/view/v1/{earlier}", json=steps[earlier])
    for earlier in ("import", "import/instances/changes", *decisions.get(path, ())):
        assert engine.request("POST", f"/view/v1/{earlier}", json=steps[earlier]).ok


def _encode(text):
    return b64encode(text.encode()).decode()
