"""Connectors, their secrets and their switch outlast the loss of a node."""

import shutil

import pytest
from flowplane_engine.protocol.connectors import AGENTS_OFF_BY_DEFAULT, OFF_BY_DEFAULT
from tests.languages.bpmn.build import process, start
from tests.node.cluster.nodes import Cluster
from tests.node.rest.client import result_of
from tests.view.connectors.parts import OPTIONS, SECRET, ConnectorClient, rest_task, webhook

from tests.waiting import wait_until


@pytest.mark.chaos
@pytest.mark.timeout(900)
def test_another_view_repeats_the_lost_call_and_serves_the_webhooks(tmp_path, server):
    task = rest_task(f"{server.url}/slow", {"headers.key": "secrets.KEY", "readTimeoutInSeconds": "0"})
    cluster = Cluster(tmp_path, *OPTIONS)
    # Only one node knows that this is an earlier cluster.
    cluster.node(2).folder.mkdir()
    (cluster.node(2).folder / OFF_BY_DEFAULT).touch()
    (cluster.node(2).folder / AGENTS_OFF_BY_DEFAULT).touch()
    with cluster:
        cluster.deploy(process(start()))
        cluster.wait_for_views()
        active = cluster.nodes[0].status()["view_node"]
        with ConnectorClient(cluster.nodes[(active + 1) % 3].port, retries=True) as client:
            assert not client.ask("connectors")["is_enabled"]
            assert all((it.folder / OFF_BY_DEFAULT).exists() for it in cluster.nodes.values())
            client.store_secret("KEY", SECRET)
            client.switch(True)
            assert not client.ask("connectors")["runs_agents"]
            keys = []
            for number in range(5):
                client.deploy(process(start(extensions=webhook(f"v{number}")), task))
                keys.append(result_of(client.hook(f"v{number}"))["processInstanceKey"])
            wait_until(lambda: len(server.requests) == 5)

            cluster.kill_machine(active)
            shutil.rmtree(cluster.nodes[active].folder)
            server.may_respond.set()
            cluster.wait_until_healthy()
            cluster.wait_for_views()

            keys.append(result_of(client.hook("v4"))["processInstanceKey"])
            wait_until(lambda: set(client.keys(state="completed")) == set(map(str, keys)))
    assert [it["headers"]["key"] for it in server.requests] == [SECRET] * 11
