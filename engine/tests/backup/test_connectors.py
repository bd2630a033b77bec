"""No copy, and no cluster from before the connectors, calls the outside by itself."""

import pytest
from flowplane_engine.storage.versions import Origin
from tests.backup.store import back_up
from tests.bpmn.build import process, start
from tests.cluster.client import wait_until
from tests.node.process import NodeProcess
from tests.view.http_connectors.parts import OPTIONS, SECRET, ConnectorClient, EchoServer, rest_task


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
                wait_until(lambda: server.requests)
                assert server.requests.pop()["headers"]["key"] == SECRET
