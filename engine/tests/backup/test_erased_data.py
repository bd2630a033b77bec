"""Erased data leaves every file of real nodes, and no restore brings it back."""

import gzip
from contextlib import suppress

import pytest
from tests.backup.store import back_up
from tests.cluster.client import wait_until
from tests.cluster.nodes import Cluster
from tests.node.process import ONE_TASK, NodeProcess
from tests.rest.client import result_of
from tests.view.client import ViewClient
from tests.view.events.sending import event, send

pytestmark = pytest.mark.timeout(600)

KEY = "ann-canary@example.org"
SEALING = {"FLOWPLANE_ENGINE_SEALING_KEYS": "x" * 40}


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
    client.request("POST", "monitors", json={"name": "m", "processes": ["process"], "variable_key": "id"})
    return client.start()


def erase(client):
    report = result_of(client.request("POST", "erasures", json={"business_key": KEY, "cancel_running": True}))
    assert [report[f"{it}_count"] for it in ("instance", "running", "message", "event")] == [2, 1, 1, 1]


def check_clean(client, folder, other):
    wait_until(lambda: client.keys() == [other] and client.ask("erasures")["items"][0]["state"] == "clean", seconds=500)
    assert [it["subject"] for it in client.ask("events")["items"]] == ["bob"]
    assert list_files_with_data(folder) == []


@pytest.mark.faults
def test_an_idle_node_its_next_backup_and_a_restore_of_an_older_one_keep_no_byte(tmp_path, prefix):
    with (
        NodeProcess(tmp_path / "data", "--view", "yes", *prefix.options, environment=SEALING) as node,
        ViewClient(node.port) as client,
    ):
        other = fill(client)
        assert back_up(node, 1) == "done"
        assert list_files_with_data(node.folder)
        erase(client)
        check_clean(client, node.folder, other)
        # The monitor's temporary triggers have outlived the rewrite.
        client.post(f"/process-instances/{client.start(id='later')}/cancellation")
        wait_until(lambda: client.keys("monitors/m/cases") == ["later"])
        assert back_up(node, 2) == "done"
        assert [b"canary" in gzip.decompress(it.read_bytes()) for it in prefix.segments()] == [True, False]
        assert "ERROR" not in node.errors
        node.stop()
        node.folder, node.options = tmp_path / "new", prefix.restoring(1)
        node.environment = {}
        assert "erased data would come back. No data was changed." in node.fail_to_start()[1]
    with (
        NodeProcess(tmp_path / "new", "--view", "yes", *prefix.restoring(1), environment=SEALING) as node,
        ViewClient(node.port) as client,
    ):
        assert (client.keys(), client.keys("messages"), len(client.ask("events")["items"])) == ([other], [], 1)
        check_clean(client, node.folder, other)
        assert [job["processInstanceKey"] for job in client.take_jobs("pay")] == [other]


@pytest.mark.chaos
def test_no_node_of_three_keeps_a_byte(tmp_path):
    """This takes five minutes, because the log servers compact their Raft logs by a timer."""
    with Cluster(tmp_path, "--view", "yes") as cluster, ViewClient(cluster.nodes[2].port, retries=True) as client:
        other = fill(client)
        erase(client)
        check_clean(client, tmp_path, other)
