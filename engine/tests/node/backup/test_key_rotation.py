"""Running nodes follow their file of sealing keys, and nothing that they store afterwards needs the earlier key."""

import pytest
from flowplane_engine.support.encryption import Cipher
from tests.node.backup.store import back_up
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.settings import change, read_settings

from tests.waiting import wait_until

pytestmark = pytest.mark.product

OLD, NEW = (Cipher([key]).key_id.hex() for key in ("old", "new"))


@pytest.fixture
def keys(tmp_path):
    (tmp_path / "keys").write_text("old")
    return tmp_path / "keys"


@pytest.fixture
def node(tmp_path, prefix, keys):
    with NodeProcess(tmp_path / "data", "--view", "yes", "--sealing-keys-file", str(keys), *prefix.options) as node:
        with ViewClient(node.port) as client:
            change(client, "POST", "monitors", name="first", event_types=["*"])
        yield node


def wait_for_keys(node, *key_ids):
    wait_until(lambda: node.status()["sealing_key_ids"] == sorted(key_ids))


@pytest.mark.parametrize("content", ["new,old", "new"])
def test_the_next_backup_needs_only_the_new_key(tmp_path, prefix, keys, node, content):
    assert back_up(node, 1) == "done"

    keys.write_text(content)

    wait_for_keys(node, NEW)
    with ViewClient(node.port, retries=True) as client:
        change(client, "POST", "monitors", name="second", event_types=["*"])
    assert back_up(node, 2) == "done"
    environment = {"FLOWPLANE_ENGINE_SEALING_KEYS": "new"}
    with (
        NodeProcess(tmp_path / "empty", "--view", "yes", *prefix.restoring(2), environment=environment) as restored,
        ViewClient(restored.port) as client,
    ):
        assert list(read_settings(client)) == ["first", "second"]


def test_settings_that_no_key_opens_are_named_in_backups_and_come_back_with_their_key(prefix, keys, node):
    node.stop()
    (node.folder / "monitors.json").unlink()
    keys.write_text("new")
    node.start()
    wait_for_keys(node, NEW, OLD)
    assert back_up(node, 1) == "done"
    assert prefix.manifest(1)["archive"]["documents"][0].endswith(f"-{NEW}+{OLD}")

    keys.write_text("new,old")

    wait_for_keys(node, NEW)
    with ViewClient(node.port, retries=True) as client:
        assert list(read_settings(client)) == ["first"]
