"""Erased data leaves every file of real nodes, and no restore brings it back."""

import gzip

import pytest
from tests.languages.bpmn.build import process, service_task, start
from tests.node.backup.store import Prefix, back_up, restart
from tests.node.canary import list_files_with_data
from tests.node.cluster.lost_disks import decide_to_continue, take_disks
from tests.node.cluster.nodes import Cluster
from tests.node.process import ONE_TASK, NodeProcess
from tests.node.rest.client import SCAN, result_of
from tests.view.client import ViewClient
from tests.view.events.sending import event, send
from tests.view.programs import CRASHING_VIEW, with_view
from tests.view.receiver import Receiver
from tests.view.settings import list_exported

from tests.waiting import wait_until

pytestmark = pytest.mark.timeout(600)

KEY = "ann-canary@example.org"
SEALING = {"FLOWPLANE_ENGINE_SEALING_KEYS": "x" * 40}
SLOW_TO_ERASE = """
import os
from flowplane_engine.view import process
from flowplane_engine.view.actions.erasure.erasures import Erasures
process.PATIENCE_SECONDS = 0.1
apply = Erasures.apply
Erasures.apply = lambda self: apply(self) if os.path.exists({!r}) else asyncio.sleep(0)
"""


def fill(client):
    """Return the key of an instance that stays."""
    client.deploy(ONE_TASK)
    result_of(client.http.post("documents?documentId=kept", files={"file": SCAN}))
    variables = {"note": "canary " * 3000, "scans": [client.upload(b"canary " * 50_000, fileName="canary.pdf")]}
    client.deploy(process(start(), service_task("pay"), process_id="heard", listeners={"cancel": "nobody"}))
    ended, _ = (
        client.post("/process-instances", processDefinitionId=process_id, businessId=KEY, variables=variables)
        for process_id in ("process", "heard")
    )
    assert ended["businessId"] == KEY
    client.upload(b"canary", processInstanceKey=ended["processInstanceKey"])
    client.post(f"/process-instances/{ended['processInstanceKey']}/cancellation")
    client.post("/messages/publication", name="paid", correlationKey=KEY, timeToLive=3_600_000, variables=variables)
    send(client, [event(1, subject=KEY, data=variables), event(2, subject="bob")])
    wait_until(lambda: len(client.keys(business_id=KEY)) == 2)
    client.request("POST", "monitors", json={"name": "m", "processes": ["process"], "variable_key": "id"})
    return client.start()


def erase(client):
    report = result_of(client.request("POST", "erasures", json={"business_key": KEY, "cancel_running": True}))
    assert [report[f"{it}_count"] for it in ("instance", "running", "message", "event", "document")] == [2, 1, 1, 1, 2]


def wait_for_note(client, text):
    wait_until(lambda: text in str(client.ask("erasures")["items"][0]["notes"]))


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
        (scan,) = client.ask("documents", name="canary.pdf")["items"]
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
        jobs = client.take_jobs("pay")
        # Downloads are refused until the view has repeated the erasure, which a busy machine delays.
        statuses = wait_until(lambda: {client.http.get(f"documents/{scan['id']}").status_code} - {503})
        assert statuses == {404}
        assert (client.keys(), client.keys("messages"), len(client.ask("events")["items"])) == ([other], [], 1)
        check_clean(client, node.folder, other)
        assert (client.download({"documentId": "kept"}), client.ask("documents")["total"]) == (SCAN, 1)
        assert [job["processInstanceKey"] for job in jobs + client.take_jobs("pay")] == [other]


@pytest.mark.chaos
def test_no_node_of_three_keeps_a_byte_although_the_active_one_fails(tmp_path):
    """This takes five minutes, because the log servers compact their Raft logs by a timer."""
    with Cluster(tmp_path, "--view", "yes") as cluster:
        cluster.deploy(ONE_TASK)
        cluster.wait_for_views()
        active = cluster.nodes[0].status()["view_node"]
        with ViewClient(cluster.nodes[(active + 1) % 3].port, retries=True) as client:
            other = fill(client)
            cluster.take_snapshots()
            erase(client)
            cluster.kill_machine(active)
            wait_until(lambda: client.keys() == [other])
            wait_for_note(client, f"Node {active} is down")
            # The others finish their part first.
            wait_until(lambda: all(it.status()["snapshot_position"] > 36 for it in cluster.running.values()))
            cluster.start(active)
            check_clean(client, tmp_path, other)


@pytest.mark.chaos
def test_a_restore_in_place_spares_another_clusters_instance_and_the_report_waits_for_rollback_data(
    tmp_path, store, prefix
):
    theirs = Prefix(store)
    # Like release 1.6.0, this backs up no history.
    with NodeProcess(tmp_path / "theirs", "--view", "no", *theirs.options) as node, ViewClient(node.port) as client:
        client.deploy(ONE_TASK)
        key = client.start()
        assert back_up(node) == "done"
    options = "--view", "yes", *prefix.options
    with NodeProcess(tmp_path / "ours", *options) as node, ViewClient(node.port, retries=True) as client:
        client.deploy(ONE_TASK)
        assert [client.start(note="canary")] == client.keys() == [key]
        result_of(client.request("POST", "erasures", json={"instances": [key], "cancel_running": True}))
        restart(node, *options, "--data-epoch", "1", "--restore-from", f"{theirs.name}/1")
        wait_for_note(client, "another cluster")
        wait_for_note(client, "Node 0 keeps data for a rollback")
        assert node.request("/previous/delete", "POST")[0] == 200
        send(client, event(2, subject="bob"))
        check_clean(client, node.folder, key)


@pytest.mark.faults
def test_a_survivor_that_has_missed_an_erasure_repeats_it(tmp_path, prefix, monkeypatch):
    for name, value in SEALING.items():
        monkeypatch.setenv(name, value)
    with (
        Cluster(tmp_path, "--view", "yes", *prefix.options, partitions=1) as cluster,
        ViewClient(cluster.nodes[0].port, retries=True) as client,
    ):
        other = fill(client)
        assert back_up(cluster.nodes[0], 1) == "done"
        cluster.wait_for_views(is_idle=True)
        cluster.nodes[2].stop()
        cluster.wait_until_healthy()
        cluster.wait_for_views()
        erase(client)
        wait_until(lambda: (file := prefix.folder / "erasures/sealed").exists() and file.stat().st_size)
        take_disks(cluster, 0, 1)
        for node_id in cluster.nodes:
            cluster.launch(node_id)

        decide_to_continue(cluster, 2)
        cluster.start(2)

        cluster.wait_until_healthy()
        assert [job["processInstanceKey"] for job in wait_until(lambda: client.take_jobs("pay"))] == [other]
        assert client.keys() == [other]
        assert [it["subject"] for it in client.ask("events")["items"]] == ["bob"]


@pytest.mark.faults
def test_a_history_that_is_slow_to_erase_again_shows_nothing_but_takes_its_cures(tmp_path, prefix, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str((receiver := Receiver(tmp_path)).certificate))
    options = "--view", "yes", "--webhook-networks", "127.0.0.0/8", *prefix.options
    with receiver, NodeProcess(tmp_path / "data", *options) as node, ViewClient(node.port) as client:
        other = fill(client)
        assert back_up(node, 1) == "done"
        erase(client)
        wait_until(lambda: client.keys() == [other])
        program = with_view(SLOW_TO_ERASE.format(str(tmp_path / "may-erase")))

        restart(node, *options, "--data-epoch", "1", "--restore-from", f"{prefix.name}/1", program=program)

        wait_until(lambda: client.request("PATCH", "retention", json={"completed_days": 1}).is_success)
        export = {"kind": "events", "destination": {"url": receiver.url("/export")}}
        result_of(client.request("POST", "exports", json=export))
        (waiting,) = result_of(client.request("GET", "exports"))["items"]
        assert (waiting["state"], "removed erased data" in waiting["error"]) == ("waiting", True)
        assert "removed erased data" in client.request("GET", "instances").text
        assert client.http.post("process-instances/search", json={}).status_code == 503
        assert client.http.get("documents/kept").status_code == 503
        later = client.start()
        (tmp_path / "may-erase").touch()
        wait_until(lambda: list_exported(receiver))
        assert client.ask("exports")["items"][0]["error"] is None
        assert client.keys() == [later, other]
        assert not any(b"canary" in request.body for request in receiver.requests)


def erase_running(client, *keys):
    wait_until(lambda: set(keys) <= set(client.keys()))
    result_of(client.request("POST", "erasures", json={"instances": keys, "cancel_running": True}))
    wait_until(lambda: set(keys).isdisjoint(client.keys()))


@pytest.mark.faults
def test_another_clusters_backup_needs_no_view_to_withhold_only_the_erased_jobs(tmp_path, store, prefix):
    theirs = Prefix(store)
    with NodeProcess(tmp_path / "theirs", "--view", "yes", *theirs.options) as node, ViewClient(node.port) as client:
        client.deploy(ONE_TASK)
        unrelated, in_history = client.start(), client.start()
        wait_until(lambda: len(client.keys()) == 2)
        node.stop()
        node.start()
        assert back_up(node, 1) == "done"
        in_log = str(node.create())
        assert back_up(node, 2) == "done"
        assert back_up(node, 3) == "done"
    options = "--view", "yes", *prefix.options
    with NodeProcess(tmp_path / "ours", *options) as node, ViewClient(node.port, retries=True) as client:
        client.deploy(ONE_TASK)
        assert client.start() == unrelated
        erase_running(client, unrelated)
        restart(node, *options, "--data-epoch", "1", "--restore-from", f"{theirs.name}/2")
        erase_running(client, in_history, in_log)

        restart(
            node, *options, "--data-epoch", "2", "--restore-from", f"{theirs.name}/3", program=("-c", CRASHING_VIEW)
        )

        assert [job["processInstanceKey"] for job in wait_until(lambda: client.take_jobs("pay"))] == [unrelated]
        assert client.take_jobs("pay") == []
