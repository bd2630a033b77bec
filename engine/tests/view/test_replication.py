"""Settings, alerts and repairs outlive the folder of the view's node."""

import shutil

import pytest
from flowplane_engine.storage.versions import Origin
from tests.cluster.client import wait_until
from tests.cluster.nodes import Cluster
from tests.node.process import ONE_TASK, NodeProcess, suspend
from tests.view.client import ViewClient, find_view
from tests.view.receiver import Receiver
from tests.view.settings import OPTIONS, change, raise_incident, read_files, read_settings, set_up

pytestmark = pytest.mark.faults

KEYS = "FLOWPLANE_ENGINE_SEALING_KEYS"


def add_monitor(client, name):
    change(client, "POST", "monitors", name=name, event_types=["*"])


@pytest.mark.timeout(600)
def test_a_cluster_keeps_its_settings_alerts_and_repairs_without_the_folder_of_node_0(tmp_path, monkeypatch):
    with Receiver(tmp_path) as receiver:
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        with (
            Cluster(tmp_path, *OPTIONS, partitions=1) as cluster,
            ViewClient(cluster.nodes[1].port, retries=True) as client,
        ):

            def list_alerts(state):
                return [
                    it["id"] for it in client.ask("alerts", state=state)["items"] if it["stall"]["reason"] == "incident"
                ]

            cluster.deploy(ONE_TASK)
            receiver.statuses["/hook"] = [503] * 100
            set_up(client, cluster.nodes[1].port)
            hook = change(client, "POST", "webhooks", url=receiver.url("/hook"), reasons=["incident"])
            key = raise_incident(client, "Card declined")
            (pending,) = wait_until(lambda: client.ask("deliveries", webhook=hook["id"])["items"])
            (alert,), files = list_alerts("open"), read_files(cluster.nodes[0])
            # The real instance comes last, when the node is gone.
            keys = [*range(2**51 + 10**6, 2**51 + 10**6 + 1000), key]
            repair = change(client, "POST", "repairs", action={"type": "cancel"}, instances=keys)["id"]

            cluster.kill_machine(0)
            shutil.rmtree(cluster.nodes[0].folder)
            receiver.requests.clear()
            receiver.statuses.clear()
            cluster.start(0)
            raise_incident(client, "Timeout at bank")

            wait_until(lambda: client.ask(f"repairs/{repair}")["state"] == "done")
            assert client.ask(f"instances/{key}")["state"] == "canceled"
            assert read_files(cluster.nodes[0]) == files
            assert client.ask(f"deliveries/{pending['id']}")["message_id"] == pending["message_id"]
            wait_until(lambda: list_alerts("closed") == [alert])

            def list_messages():
                return {(it["type"], it["data"]["alert"]["id"]) for it in receiver.verify("/hook", hook["secret"])}

            (later,) = wait_until(lambda: list_alerts("open"))
            wait_until(
                lambda: list_messages() == {("alert.opened", alert), ("alert.closed", alert), ("alert.opened", later)}
            )


def test_no_change_is_acknowledged_before_the_log_server_has_it(node, client):
    add_monitor(client, "first")
    suspend(server := node.log_server())
    try:
        with ViewClient(node.port) as impatient:
            assert impatient.request("DELETE", "monitors/first").status_code == 503
    finally:
        server.resume()
    add_monitor(client, "second")
    expected = read_settings(client)

    node.kill()
    for name in ("monitors.json", "replicated"):
        (node.folder / name).unlink()
    shutil.rmtree(node.folder / "events")
    node.start()

    # Only the log server knows that the view has work.
    wait_until(lambda: find_view(node))
    assert read_settings(client) == expected


def test_the_newer_of_file_and_replica_counts(node, client):
    file, mark = node.folder / "monitors.json", node.folder / "replicated"

    def restart_with(contents):
        node.stop()
        for path, content in contents.items():
            path.write_bytes(content) if content else path.unlink()
        node.start()
        change(client, "POST", "rebuild")
        return list(read_settings(client))

    add_monitor(client, "first")
    old_disk = {it: it.read_bytes() for it in (file, mark)}
    add_monitor(client, "second")

    assert restart_with(old_disk) == ["first", "second"]
    assert restart_with({file: file.read_bytes().replace(b"second", b"edited")}) == ["first", "edited"]
    assert restart_with({file: b"[damage"}) == ["first", "edited"]
    # An earlier release has deleted both.
    earlier = Origin(release="1.6.0").to_json().encode()
    assert restart_with({file: None, node.folder / "origin.json": earlier}) == []
    assert restart_with({mark: None}) == []


def test_a_replica_with_another_key_is_reported_and_kept(tmp_path):
    with (
        NodeProcess(tmp_path / "data", "--view", "yes", environment={KEYS: "old"}) as node,
        ViewClient(node.port, retries=True) as client,
    ):

        def restart_with(keys):
            node.stop()
            (node.folder / "monitors.json").unlink(missing_ok=True)
            node.environment = {KEYS: keys}
            node.start()
            change(client, "POST", "rebuild")
            return list(read_settings(client)), [it["summary"] for it in client.ask("stalls")["items"]]

        add_monitor(client, "first")

        assert restart_with("new") == ([], ["Replicated settings cannot be opened"])
        (node.folder / "origin.json").write_text(Origin(release="1.6.0").to_json())
        assert restart_with("new") == ([], ["Replicated settings cannot be opened"])
        assert restart_with("new, old\n") == restart_with("new") == (["first"], [])
