"""No restore lets a revoked sender key send again."""

import pytest
from tests.node.backup.moves import launched, seal, unseal, wait_until_sealed
from tests.node.backup.store import back_up, restart
from tests.node.process import NodeProcess
from tests.node.rest.client import assert_refused
from tests.view.client import ViewClient
from tests.view.events.sending import create_key, wait_for_status

VIEW = "--view", "yes"


@pytest.mark.product
def test_a_restore_on_an_empty_disk_pauses_the_keys_and_a_copy_has_none(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *VIEW, *prefix.options) as node, ViewClient(node.port) as client:
        path, key = create_key(client, "shop")
        assert back_up(node, 1) == "done"
    with NodeProcess(tmp_path / "empty", *VIEW, *prefix.restoring(1)) as node, ViewClient(node.port) as client:
        assert [it["reason"] for it in client.ask("stalls")["items"]] == ["restored_key"]
        assert_refused(wait_for_status(client, key, 503), 503, "is paused")
        assert client.request("PATCH", path, json={"name": "store"}).json()["is_restored"]
        client.request("PATCH", path, json={"is_paused": False})
        wait_for_status(client, key, 200)
        assert client.ask("stalls")["items"] == []
    as_copy = *VIEW, *prefix.restoring(1), "--backup-prefix", "copy"
    with NodeProcess(tmp_path / "copy", *as_copy) as node, ViewClient(node.port) as client:
        wait_for_status(client, key, 401)


@pytest.mark.chaos
def test_a_restore_in_place_and_a_move_keep_the_keys_as_they_are(tmp_path, prefix):
    def check(client):
        wait_for_status(client, kept, 200)
        wait_for_status(client, revoked, 401)

    with NodeProcess(tmp_path / "data", *VIEW, *prefix.options) as node, ViewClient(node.port) as client:
        (_, kept), (path, revoked) = (create_key(client, it) for it in ("kept", "revoked"))
        assert back_up(node, 1) == "done"
        client.request("DELETE", path)
        restart(node, *VIEW, *prefix.restoring(1))
        check(client)
        seal(node, 7)
        assert back_up(node, 2) == "done"
    arrival = *VIEW, *prefix.restoring(2, 7), "--prefetch", "1"
    with launched(tmp_path / "target", *arrival) as target, ViewClient(target.port) as client:
        wait_until_sealed(target, 7)
        unseal(target, 7)
        check(client)
