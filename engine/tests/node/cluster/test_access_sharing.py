"""Revocations, kept tokens and the journal of changes outlast a node, without Flowplane."""

import json
from concurrent.futures import ThreadPoolExecutor

import grpc
import httpx
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import end, process, start
from tests.node.cluster.nodes import Cluster
from tests.node.gateway.passwords import CLIENT_ID, SECRET, PasswordEndpoint
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.rest.client import Rest

CLIENT = "fpc_" + "a" * 20


def test_peers_keep_a_nodes_deletions_and_tell_it_of_revocations(tmp_path):
    issuer = Issuer(tmp_path / "keys", make_key(algorithm="ES256"))
    token = issuer.token(sub=CLIENT, client_id=CLIENT, aud=f"{AUDIENCE}/scoped", scope="models:deploy models:delete")
    headers = [("authorization", f"Bearer {token}")]

    def list_changes(node):
        items = json.loads(node.request("/changes")[1])["items"]
        return {it["id"]: (it["client_id"], it["operation"], it["is_confirmed"]) for it in items}

    with Cluster(tmp_path, "--token-keys", str(issuer.path), "--audience", AUDIENCE, partitions=1) as cluster:
        leader = cluster.wait_until_healthy()[1]
        node, peer = cluster.nodes[leader], cluster.nodes[(leader + 1) % 3]
        with Rest(node.port) as rest:
            rest.http.headers.update(headers)
            deployed = rest.deploy(*((f"{it}.bpmn", process(start(), end(), process_id=it)) for it in ("one", "two")))
            first, second = (int(it["processDefinition"]["processDefinitionKey"]) for it in deployed)
            assert [rest.send("POST", f"resources/{first}/deletion").status_code for _ in range(2)] == [200, 404]
        node.gateway.DeleteResource(pb.DeleteResourceRequest(resourceKey=second), metadata=headers)
        with pytest.raises(grpc.RpcError, match="NOT_FOUND"):
            node.gateway.DeleteResource(pb.DeleteResourceRequest(resourceKey=second), metadata=headers)
        changes = list_changes(node)
        assert list(changes.values()) == [(CLIENT, "delete_resource", True)] * 2
        cluster.wait_until(lambda: list_changes(peer) == changes)

        node.stop()
        assert {it.stem for it in (peer.folder / "unaudited").iterdir()} == changes.keys()
        peer.request(f"/revocations?after=0&through=5&items={CLIENT}:5", "POST")
        cluster.start(leader)
        with Rest(node.port) as rest:
            cluster.wait_until(lambda: rest.http.get("topology", headers=headers).status_code == 401)


@pytest.mark.faults
def test_a_password_works_on_every_node_without_the_token_endpoint_until_it_is_revoked(tmp_path):
    issuer = Issuer(tmp_path / "keys", make_key(algorithm="ES256"))
    options = "--token-keys", str(issuer.path), "--audience", AUDIENCE, "--token-url"
    poll = {"workerId": "a", "maxTasks": 1, "topics": [{"topicName": "never", "lockDuration": 1000}]}

    def fetch(node, wait_ms=0):
        url = f"http://127.0.0.1:{node.port}/engine-rest/external-task/fetchAndLock"
        body = poll | {"asyncResponseTimeout": wait_ms}
        return httpx.post(url, json=body, auth=(CLIENT_ID, SECRET), timeout=200, trust_env=False).status_code

    with (
        ThreadPoolExecutor() as pool,
        PasswordEndpoint(issuer) as endpoint,
        Cluster(tmp_path, *options, endpoint.url, partitions=1) as cluster,
    ):
        cluster.wait_until_healthy()
        cluster.wait_until(lambda: fetch(cluster.nodes[0]) == 200)
        endpoint.is_down = True
        waiting = pool.submit(fetch, cluster.nodes[0], 180_000)
        cluster.wait_until(lambda: fetch(cluster.nodes[1]) == fetch(cluster.nodes[2]) == 200)

        endpoint.secret = "rotated"
        endpoint.is_down = False
        assert not waiting.done()
        cluster.nodes[1].request(f"/revocations?after=0&through=5&items={CLIENT_ID}:5", "POST")
        assert waiting.result() == 401
        assert fetch(cluster.nodes[0]) == 401
