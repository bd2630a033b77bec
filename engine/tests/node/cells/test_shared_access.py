"""Revocations, kept tokens and the journal of changes reach the nodes of other cells, without Flowplane."""

import json

import httpx
import pytest
from tests.node.cells.cells import Cells
from tests.node.gateway.passwords import CLIENT_ID, SECRET, PasswordEndpoint
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.process import ONE_TASK
from tests.node.rest.client import Rest

CLIENT = "fpc_" + "b" * 20


def fetch_with_password(node):
    url = f"http://127.0.0.1:{node.port}/engine-rest/external-task/fetchAndLock"
    poll = {"workerId": "a", "maxTasks": 1, "topics": [{"topicName": "never", "lockDuration": 1000}]}
    return httpx.post(url, json=poll, auth=(CLIENT_ID, SECRET), timeout=100, trust_env=False).status_code


def list_changes(node):
    return {it["id"]: it["operation"] for it in json.loads(node.request("/changes")[1])["items"]}


@pytest.mark.faults
def test_a_cell_keeps_anothers_tokens_and_changes_and_tells_it_of_revocations(tmp_path):
    issuer = Issuer(tmp_path / "keys", make_key(algorithm="ES256"))
    token = issuer.token(sub=CLIENT, client_id=CLIENT, aud=f"{AUDIENCE}/scoped", scope="models:deploy models:delete")
    options = "--token-keys", str(issuer.path), "--audience", AUDIENCE, "--token-url"
    with (
        PasswordEndpoint(issuer) as endpoint,
        Cells(tmp_path, *options, endpoint.url) as cluster,
        Rest(cluster.nodes[1].port, retries=True) as rest,
    ):
        first, second = cluster.nodes.values()
        cluster.wait_until(lambda: fetch_with_password(second) == 200)
        endpoint.is_down = True
        cluster.wait_until(lambda: fetch_with_password(first) == 200)

        rest.http.headers["authorization"] = f"Bearer {token}"
        (deployed,) = rest.deploy(ONE_TASK)
        rest.post(f"resources/{deployed['processDefinition']['processDefinitionKey']}/deletion")
        changes = list_changes(second)
        assert list(changes.values()) == ["delete_resource"]
        cluster.wait_until(lambda: list_changes(first) == changes)

        cluster.kill_cell(2)
        first.request(f"/revocations?after=0&through=5&items={CLIENT}:5", "POST")
        cluster.start_cell(2)
        cluster.wait_until(lambda: rest.http.get("topology").status_code == 401)
