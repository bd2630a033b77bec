"""The view's settings in backups and restore points."""

import pytest
from flowplane_engine.node.backup.contents import ENTRIES_FILE, Chain
from flowplane_engine.node.backup.entries import read_entries, write_changes
from flowplane_engine.node.partitions.entries import Changes
from flowplane_engine.storage.backup_location import to_datetime
from flowplane_engine.storage.log.key_values import KeyValue
from flowplane_engine.support.encryption import Cipher
from tests.node.backup.store import back_up, restart, with_limit
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.settings import OPTIONS, add_draft, change, read_files, read_settings, set_up

CIPHER = Cipher(["key"])


@pytest.mark.product
@pytest.mark.timeout(600)
def test_settings_come_back_on_an_empty_disk_and_paused_in_a_copy(tmp_path, prefix):
    def start(name, *options, key="right"):
        return NodeProcess(tmp_path / name, *OPTIONS, *options, environment={"FLOWPLANE_ENGINE_SEALING_KEYS": key})

    with start("original", *prefix.options) as node, ViewClient(node.port) as client:
        node.deploy()
        key = node.create()
        assert back_up(node, 1) == "done"
        set_up(client, node.port)
        add_draft(client)
        # These have files of their own.
        url = f"https://127.0.0.1:{node.port}/"
        change(client, "POST", "webhooks", kind="pagerduty", url=url, routing_key="k3" * 16)
        change(client, "POST", "webhooks", url=url, headers={"Authorization": "secret"})
        change(client, "POST", "exports", kind="events", destination={"url": url, "format": "single"})
        change(client, "POST", "repairs", action={"type": "cancel"}, instances=[*range(2**52, 2**52 + 20_000), key])
        assert (back_up(node, 2), prefix.manifest(2)["archive"]["segments"]) == ("done", 2)
        settings, files = read_settings(client), read_files(node)

        # A restore in place keeps today's, and the very next backup has them.
        change(client, "DELETE", "monitors/orders")
        restart(node, *OPTIONS, *prefix.restoring(2))
        assert (back_up(node, 3), prefix.manifest(3)["format"]) == ("done", 4)
        assert read_settings(client).keys() == settings.keys() - {"orders"}

        with start("empty", *prefix.restoring(2)) as other, ViewClient(other.port) as others:
            assert (read_settings(others), read_files(other)) == (settings, files)
            assert [it["state"] for it in others.ask("repairs")["items"]] == ["stopped"]
            assert others.ask("drafts/unfinished")["content_base64"] == "PA=="
            assert others.ask("connectors")["is_enabled"]
        with start("copy", *prefix.restoring(2), "--backup-prefix", "copy") as other, ViewClient(other.port) as others:
            assert read_settings(others) == dict.fromkeys(settings, True) | {"orders": None}
            assert others.ask("repairs")["items"] == others.ask("deliveries")["items"] == []
            assert not others.ask("connectors")["is_enabled"]
            assert {"deployment", "webhook"} <= {it["kind"] for it in others.ask("changes")["items"]}
    with start("stranger", *prefix.restoring(2), key="wrong") as node, ViewClient(node.port) as client:
        assert (read_settings(client), node.waiting_instances()) == ({}, {key})
        assert not client.ask("connectors")["is_enabled"]
        assert "The backup's settings cannot be opened" in [it["summary"] for it in client.ask("stalls")["items"]]


@pytest.mark.product
def test_a_changed_setting_alone_gets_a_restore_point(tmp_path, prefix):
    never_idle = with_limit("flowplane_engine.node.backup.archiving", "IDLE_INTERVALS", 10**6)
    options = *OPTIONS, *prefix.options, "--archive-interval", "1"
    with NodeProcess(tmp_path / "data", *options, program=never_idle) as node, ViewClient(node.port) as client:
        node.wait_until(prefix.points)
        change(client, "POST", "monitors", name="Orders", event_types=["*"])
        node.wait_until(lambda: prefix.points()[-1]["format"] == 4)
    moment = to_datetime(prefix.points()[-1]["taken_at"])
    with (
        NodeProcess(tmp_path / "empty", *OPTIONS, *prefix.restoring_time(moment)) as node,
        ViewClient(node.port) as client,
    ):
        assert list(read_settings(client)) == ["orders"]


def read_back(folder, until, *segments):
    chain, lines = Chain("chain", 0, 0, []), b""
    for time, (origin, contents) in enumerate(segments, 1):
        entries = [KeyValue(name, it and CIPHER.encrypt(name, it), time, time) for name, it in contents.items()]
        write_changes(Changes(origin, time, entries), chain, folder)
        lines += (folder / ENTRIES_FILE).read_bytes()
    (folder / ENTRIES_FILE).write_bytes(lines)
    return {it.name: it.content for it in read_entries(folder, until, CIPHER)}


def test_a_time_gets_no_later_offsets_or_deletions(tmp_path):
    first = "bucket", {"files/a": b"1", "files/b": b"1", "offsets/c": b"1"}
    second = "bucket", {"files/a": b"2", "files/b": b"", "offsets/c": b"2"}
    assert read_back(tmp_path, 1, first, second) == {"files/a": b"2", "files/b": b"1", "offsets/c": b"1"}
    assert read_back(tmp_path, None, first, second) == {"files/a": b"2", "offsets/c": b"2"}
    assert read_back(tmp_path, None, first, ("new bucket", {"files/b": b"3"})) == {"files/b": b"3"}


def test_a_time_gets_no_later_offsets_across_a_change_of_the_key(tmp_path):
    first = "bucket-old", {"offsets/c": b"1"}
    second = "bucket-new", {"offsets/c": b"2"}

    assert read_back(tmp_path, 1, first, second) == {"offsets/c": b"1"}


def test_a_sealed_value_opens_only_unchanged_with_its_name_and_key():
    value = CIPHER.encrypt("name", b"password")
    assert b"password" not in value
    assert Cipher(["new", "key"]).decrypt("name", value) == b"password"
    assert {
        CIPHER.decrypt("other", value),
        CIPHER.decrypt("name", value[:-1]),
        Cipher(["new"]).decrypt("name", value),
    } == {None}
