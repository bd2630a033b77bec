"""Sets up one of each setting on a running node, and reads them back."""

import base64
import json

from tests.node.process import ONE_TASK
from tests.node.rest.client import result_of
from tests.view.receiver import NETWORK

from tests.waiting import wait_until

OPTIONS = "--view", "yes", "--alert-delay", "1", "--webhook-networks", NETWORK
PASSWORD = "a-password-that-no-store-may-show"
SECTIONS = "webhooks", "exports", "sources", "monitors"


def change(client, method, path, **body):
    client.ask("overview")
    return result_of(client.request(method, path, json=body or None))


def set_up(client, port):
    change(client, "POST", "webhooks", url=f"https://127.0.0.1:{port}/{PASSWORD}")
    change(client, "POST", "exports", kind="events", destination={"url": f"https://127.0.0.1:{port}/{PASSWORD}"})
    kafka = {"bootstrap_servers": f"127.0.0.1:{port}", "username": "ann", "password": PASSWORD}
    change(client, "POST", "sources", kind="messages", kafka=kafka, topics=["orders"])
    change(client, "POST", "monitors", name="Orders", event_types=["*"])
    model = base64.b64encode(ONE_TASK).decode()
    change(client, "PUT", "monitors/orders/model", file_name="orders.bpmn", content_base64=model)


def add_draft(client):
    change(client, "PUT", "drafts/unfinished", name="Order", file_type="bpmn", content_base64="PA==")


def read_settings(client):
    """Return whether each setting is paused, by its id."""
    return {it["id"]: it.get("is_paused") for section in SECTIONS for it in client.ask(section)["items"]}


def read_files(node):
    files = [file for it in (*SECTIONS, "monitor-models/", "drafts/") for file in node.folder.glob(f"{it}*.json")]
    return {file.name: (file.read_bytes(), file.stat().st_mode) for file in files}


def raise_incident(client, message):
    key = client.start()
    (job,) = wait_until(lambda: client.take_jobs("pay"))
    client.post(f"jobs/{job['jobKey']}/failure", retries=0, errorMessage=message)
    return key


def finish_order(client, **variables):
    key = client.start(**variables)
    (job,) = wait_until(lambda: client.take_jobs("pay"))
    client.post(f"jobs/{job['jobKey']}/completion")
    return key


def read_past(client):
    """Return the ended instances and the outside events, as the lists show them."""
    return [client.ask(path, **it)["items"] for path, it in (("instances", {"state": "completed"}), ("events", {}))]


def list_exported(receiver, path="/export"):
    """Return the source and id of each event that an export has sent, repetitions included."""
    batches = [json.loads(it.body) for it in list(receiver.requests) if it.path == path]
    return [(event["source"], event["id"]) for batch in batches for event in batch]


def drop_record(folder, stream, part):
    """Take the record that has these bytes out of a stopped log server's file, as the server does after damage."""
    (block,) = folder.glob(f"log/**/{stream}/msgs/*.blk")
    content, start, end = block.read_bytes(), 0, 0
    while end <= content.index(part):
        # A record begins with its length.
        start, end = end, end + int.from_bytes(content[end : end + 3], "little")
    block.write_bytes(content[:start] + content[end:])
    block.with_name("index.db").unlink(missing_ok=True)
