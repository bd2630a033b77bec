"""Erased data leaves every file of real nodes."""

from contextlib import suppress

import pytest
from tests.cluster.client import wait_until
from tests.node.process import ONE_TASK
from tests.rest.client import result_of
from tests.view.events.sending import event, send

pytestmark = pytest.mark.faults

KEY = "ann-canary@example.org"


def list_files_with_data(folder):
    found = []
    for file in folder.rglob("*"):
        with suppress(OSError):
            found += [str(file.relative_to(folder))] if b"canary" in file.read_bytes() else []
    return found


def fill(client):
    """Return the key of an instance that stays."""
    client.deploy(ONE_TASK)
    variables = {"note": "canary " * 3000}
    ended, _ = (
        client.post("/process-instances", processDefinitionId="process", businessId=KEY, variables=variables)
        for _ in range(2)
    )
    assert ended["businessId"] == KEY
    client.post(f"/process-instances/{ended['processInstanceKey']}/cancellation")
    client.post("/messages/publication", name="paid", correlationKey=KEY, timeToLive=3_600_000, variables=variables)
    send(client, [event(1, subject=KEY, data=variables), event(2, subject="bob")])
    wait_until(lambda: len(client.keys(business_id=KEY)) == 2)
    return client.start()


def erase(client):
    report = result_of(client.request("POST", "erasures", json={"business_key": KEY, "cancel_running": True}))
    assert [report[f"{it}_count"] for it in ("instance", "running", "message", "event")] == [2, 1, 1, 1]


def check_clean(client, folder, other):
    wait_until(lambda: client.keys() == [other] and client.ask("erasures")["items"][0]["state"] == "clean", 90)
    assert [it["subject"] for it in client.ask("events")["items"]] == ["bob"]
    assert list_files_with_data(folder) == []


def test_an_idle_node_keeps_no_byte(node, client):
    other = fill(client)
    assert node.request("/snapshot", "POST")[0] == 200
    assert list_files_with_data(node.folder)
    erase(client)
    check_clean(client, node.folder, other)
    assert "ERROR" not in node.errors
