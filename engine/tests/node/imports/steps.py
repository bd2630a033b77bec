"""Calls the routes of an import without a source."""

import json
from base64 import b64encode

from tests.core.imports.sources import ORDER
from tests.node.rest.client import result_of

FILE = {
    "name": "order.bpmn",
    "content_base64": b64encode(ORDER).decode(),
    "definitions": [{"id": "process:7:old", "kind": "process", "key": "process", "version": 7}],
}


def send_step(client, path, token=None, **members):
    return client.request("POST", f"import{path}", json={"import_id": "first", **members}, token=token)


def encode_documents(*documents):
    return [b64encode(json.dumps(document).encode()).decode() for document in documents]


def stage(client, *documents):
    result_of(send_step(client, "", source={"url": "http://camunda.test"}))
    result_of(send_step(client, "/deployments", id="one", files=[FILE]))
    return result_of(send_step(client, "/instances", documents_base64=encode_documents(*documents)))["items"]


def commit(client, count):
    while result_of(send_step(client, "/commit", staged_count=count))["staged_count"]:
        pass
