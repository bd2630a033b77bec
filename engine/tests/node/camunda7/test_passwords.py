"""A worker with a password goes on while Flowplane is down, until its secret is revoked."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.node.camunda7.client import Api, external, model
from tests.node.gateway.passwords import CLIENT_ID, SECRET, PasswordEndpoint
from tests.node.gateway.tokens import AUDIENCE
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults


def test_a_worker_outlasts_an_outage_but_not_a_revocation(tmp_path, issuer):
    options = "--token-keys", str(issuer.path), "--audience", AUDIENCE
    poll = {
        "workerId": "w",
        "maxTasks": 1,
        "asyncResponseTimeout": 90_000,
        "topics": [{"topicName": "pay", "lockDuration": 1}],
    }
    with (
        PasswordEndpoint(issuer) as endpoint,
        NodeProcess(tmp_path, *options, "--token-url", endpoint.url) as node,
        Api(node.port, auth=(CLIENT_ID, SECRET)) as api,
        ThreadPoolExecutor() as pool,
    ):
        api.deploy(model("order", external("pay")))
        endpoint.is_down = True
        api.start("order")
        assert api.report(api.fetch("pay")[0], "complete") == 204

        endpoint.is_down = False
        waiting = pool.submit(api.status, "external-task/fetchAndLock", **poll)
        assert api.fetch("pay", wait_ms=200) == []
        endpoint.secret = "rotated"
        assert node.request(f"/revocations?after=0&through=1&items={CLIENT_ID}:1", "POST")[0] == 200

        assert waiting.result() == api.status("external-task/fetchAndLock", **poll) == 401
