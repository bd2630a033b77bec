"""Settings outlive their files on a single node."""

import shutil

import pytest
from flowplane_engine.storage.versions import Origin
from tests.node.process import NodeProcess, suspend
from tests.view.client import ViewClient, find_view
from tests.view.settings import change, read_settings

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

KEYS = "FLOWPLANE_ENGINE_SEALING_KEYS"


def add_monitor(client, name):
    change(client, "POST", "monitors", name=name, event_types=["*"])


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
