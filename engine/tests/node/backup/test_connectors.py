"""No copy, and no cluster from before the connectors, calls the outside by itself."""

import pytest
from flowplane_engine.storage.versions import Origin
from tests.formats.recorded import check_out
from tests.languages.bpmn.build import process, start
from tests.node.backup.moves import launched, seal, unseal, wait_until_sealed
from tests.node.backup.store import back_up, restart
from tests.node.process import NodeProcess, has_unhandled_failure
from tests.view.client import find_view, has_ended
from tests.view.connectors.parts import OPTIONS, SECRET, ConnectorClient, EchoServer, rest_task

from tests.waiting import wait_until


@pytest.mark.product
def test_only_the_cluster_whose_team_has_switched_them_on_runs_connectors(tmp_path, prefix):
    def assert_off(client):
        assert not client.ask("connectors")["is_enabled"]
        assert not server.requests

    with EchoServer() as server:
        with NodeProcess(tmp_path / "data", *OPTIONS, *prefix.options) as node, ConnectorClient(node.port) as client:
            node.stop()
            Origin(release="1.6.0").write(node.folder)
            node.start()
            node.deploy(process(start(), rest_task(server.url, {"headers.key": "secrets.KEY"})))
            key = node.create()
            assert_off(client)
            assert "switched off" in str(client.ask("stalls")["items"])
            client.post(f"process-instances/{key}/cancellation")
            client.store_secret("KEY", SECRET)
            assert back_up(node, 1) == "done"
            client.switch(True)
            assert back_up(node, 2) == "done"
        for name, options in (("empty", prefix.restoring(1)), ("copy", (*prefix.restoring(2), "--backup-prefix", "c"))):
            with NodeProcess(tmp_path / name, *OPTIONS, *options) as node, ConnectorClient(node.port) as client:
                node.create()
                assert_off(client)
                client.switch(True)
                assert not client.ask("connectors")["runs_agents"]
                wait_until(lambda: server.requests)
                assert server.requests.pop()["headers"]["key"] == SECRET


@pytest.mark.chaos
def test_a_job_of_the_previous_release_is_called_after_the_switch_and_again_after_a_move(tmp_path, prefix):
    options, previous = (*OPTIONS, *prefix.options), check_out("d73873f", tmp_path)
    with EchoServer() as server, NodeProcess(tmp_path / "source", *options, program=previous) as source:
        source.deploy(process(start(), rest_task(f"{server.url}/slow", {"headers.key": "secrets.KEY"})))
        key = source.create()
        source.stop()
        source.start("-m", "flowplane_engine")
        assert back_up(source, 1) == "done"
        with ConnectorClient(source.port) as client:
            assert (client.ask("connectors")["is_enabled"], server.requests) == (False, [])
            client.store_secret("KEY", SECRET)
            client.switch(True)
        wait_until(lambda: server.requests)
        seal(source, 7)
        server.may_respond.set()
        assert back_up(source, 2) == "done"
        arrival = *OPTIONS, *prefix.restoring(2, 7), "--prefetch", "1"
        with launched(tmp_path / "target", *arrival) as target, ConnectorClient(target.port) as client:
            wait_until_sealed(target, 7)
            assert len(server.requests) == 1
            unseal(target, 7)
            wait_until(lambda: client.keys(state="completed") == [str(key)])
    assert [it["headers"]["key"] for it in server.requests] == [SECRET] * 2


@pytest.mark.chaos
def test_calls_go_on_after_a_restore_in_place_and_a_lifted_seal_but_not_after_a_fence(tmp_path, prefix, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_ENGINE_SEALING_KEYS", "a" * 64)
    options = *OPTIONS, *prefix.options, "--placement=0"
    with EchoServer() as server, NodeProcess(tmp_path / "data", *options) as node, ConnectorClient(node.port) as client:
        node.deploy(process(start(), rest_task(f"{server.url}/slow", {"readTimeoutInSeconds": "0"})))
        client.ask("connectors")
        client.store_secret("KEY", SECRET)
        assert back_up(node, 1) == "done"
        # No key opens the backup's settings any more.
        monkeypatch.setenv("FLOWPLANE_ENGINE_SEALING_KEYS", "b" * 64)
        restart(node, *options, *prefix.restoring(1))
        assert client.ask("connectors")["is_enabled"]
        node.create()
        wait_until(lambda: server.requests)
        seal(node, 7)
        assert len(server.requests) == 1
        unseal(node, 7)
        wait_until(lambda: len(server.requests) == 2)
        view = find_view(node)
        prefix.write("owner", b"1")
        assert node.wait() == 15
        wait_until(lambda: has_ended(view))
        assert (len(server.requests), has_unhandled_failure(node.errors)) == (2, False)
