"""Running nodes take a new token version, and a node that has missed it accepts no earlier token."""

import http.client
import time
from contextlib import closing, suppress

import grpc
import httpx
import pytest
from flowplane_engine.node.audit.access_lease import LEASE_SECONDS
from flowplane_engine.node.gateway.access.authentication import TokenVerifier
from pyzeebe.proto import gateway_pb2 as pb
from tests.node.cells.cells import Cells
from tests.node.cluster.nodes import Cluster
from tests.node.gateway.tokens import Issuer, make_key
from tests.node.process import NodeProcess
from tests.node.rest.client import Rest, result_of
from tests.view.client import ViewClient
from tests.view.events.sending import create_key, wait_for_status

from tests.waiting import wait_until

# Once a file exists, the nodes answer no renewal for 9 s, as during a burst on an overloaded machine.
BUSY = """
import asyncio, os, time
from flowplane_engine.__main__ import main
from flowplane_engine.node.audit.access_sharing import AccessSharing
hear = AccessSharing._hear
async def hear_late(sharing, content):
    while os.path.exists({0!r}) and time.time() < os.path.getmtime({0!r}) + 9:
        await asyncio.sleep(0.1)
    return await hear(sharing, content)
AccessSharing._hear = hear_late
main()
"""

pytestmark = pytest.mark.faults


@pytest.fixture
def issuer(tmp_path):
    return Issuer(tmp_path / "keys", make_key(algorithm="ES256"))


@pytest.fixture
def options(issuer):
    return "--token-keys", str(issuer.path), "--audience", "c/1"


@pytest.fixture
def cluster(tmp_path, options):
    with Cluster(tmp_path, *options, partitions=1) as cluster:
        yield cluster


def bearer(issuer, audience, **claims):
    return [("authorization", f"Bearer {issuer.token(aud=audience, **claims)}")]


def revoke(*nodes, subject="version-2"):
    for node in nodes:
        node.request(f"/revocations?after=0&through=5&items={subject}:5", "POST")


def ask(node, headers, path="v2/topology"):
    return httpx.get(f"http://127.0.0.1:{node.port}/{path}", headers=headers, timeout=60, trust_env=False).status_code


def read_first_verdict(node, headers):
    """Return the status of the first response that does not ask for another attempt."""

    def find():
        with suppress(httpx.TransportError):
            status = ask(node, headers)
            return status != 503 and status

    return wait_until(find, lambda: node.errors)


def test_a_new_version_ends_tokens_streams_links_and_sender_keys(tmp_path, issuer, options):
    old = bearer(issuer, "c/1")
    with (
        NodeProcess(tmp_path / "data", "--view", "yes", *options) as node,
        Rest(node.port) as rest,
        ViewClient(node.port) as view,
    ):
        request = pb.StreamActivatedJobsRequest(type="never", worker="a", timeout=1000)
        stream = node.gateway.StreamActivatedJobs(request, metadata=old, timeout=120)
        rest.http.headers.update(old)
        links = f"documents/{rest.upload(b'contract')['documentId']}/links"
        link = result_of(rest.http.post(links, json={}))["url"]
        _, key = create_key(view, "shop", token=issuer.token(aud="c/1"))
        wait_for_status(view, key, 200)

        revoke(node)

        assert node.status()["revoked_below_version"] == 2
        assert ask(node, old) == 401
        assert stream.code() == grpc.StatusCode.UNAUTHENTICATED
        assert rest.http.get(link).status_code == 404
        assert view.request("POST", "events", token=key).status_code == 401
        new_link = result_of(rest.http.post(links, json={}, headers=bearer(issuer, "c/2")))["url"]
        assert rest.http.get(new_link).status_code == 200
        _, new_key = create_key(view, "shop", token=issuer.token(aud="c/2"))
        wait_for_status(view, new_key, 200)


@pytest.mark.parametrize("subject", ["version-2", "fpc_client"])
def test_a_paused_node_refuses_the_request_that_has_waited_for_it(cluster, issuer, subject):
    old = dict(bearer(issuer, "c/1"))
    assert read_first_verdict(cluster.nodes[2], old) == 200
    with closing(http.client.HTTPConnection("127.0.0.1", cluster.nodes[2].port, timeout=60)) as connection:
        with cluster.paused(2):
            # Until the others count it as dead, they would leave the revocation in its socket.
            cluster.wait_until_healthy()
            revoke(cluster.nodes[0], cluster.nodes[1], subject=subject)
            time.sleep(LEASE_SECONDS)
            connection.request("GET", "/v2/topology", headers=old)

        assert connection.getresponse().status in {401, 503}
    assert read_first_verdict(cluster.nodes[2], old) == 401


def test_a_node_with_stale_settings_takes_no_token_until_it_has_a_majority(cluster, issuer):
    node = cluster.nodes[2]
    old = bearer(issuer, "c/1")
    cluster.kill_machine(2)
    revoke(cluster.nodes[0], cluster.nodes[1])
    cluster.stop_all()

    cluster.launch(2)
    cluster.wait_until(lambda: node.errors.count(" listening ") == 2)

    assert ask(node, old) == 503
    assert ask(node, bearer(issuer, "c/1/view", scope="workflows:read"), "view/v1/nodes") == 200
    with pytest.raises(grpc.RpcError, match="learn of revoked tokens"):
        node.gateway.Topology(pb.TopologyRequest(), metadata=old, wait_for_ready=True)

    cluster.launch(1)

    assert read_first_verdict(node, old) == 401
    assert read_first_verdict(node, bearer(issuer, "c/2")) == 200


def test_requests_wait_for_an_expired_lease_while_a_node_is_down(cluster, issuer):
    node = cluster.nodes[0]
    headers = bearer(issuer, "c/1")
    cluster.kill_machine(2)
    cluster.wait_until_healthy()

    time.sleep(LEASE_SECONDS)

    assert node.gateway.Topology(pb.TopologyRequest(), metadata=headers).partitionsCount == 1
    assert ask(cluster.nodes[1], headers) == 200


def test_a_request_waits_for_nodes_that_are_alive_but_busy(tmp_path, issuer, options):
    with Cluster(tmp_path, *options, partitions=1, program=("-c", BUSY.format(str(tmp_path / "busy")))) as cluster:
        (tmp_path / "busy").touch()
        time.sleep(LEASE_SECONDS)

        assert ask(cluster.nodes[0], bearer(issuer, "c/1")) == 200


def test_a_cell_that_returns_asks_another(tmp_path, issuer, options):
    with Cells(tmp_path, *options) as cluster:
        cluster.kill_cell(2)
        revoke(cluster.nodes[0])

        cluster.launch(1)

        assert read_first_verdict(cluster.nodes[1], bearer(issuer, "c/1")) == 401


def test_a_cell_that_returns_alone_serves(tmp_path, issuer, options):
    with Cells(tmp_path, *options) as cluster:
        cluster.stop_all()

        cluster.launch(0)

        assert read_first_verdict(cluster.nodes[0], bearer(issuer, "c/1")) == 200


def test_withdrawing_a_key_ends_its_streams(tmp_path, issuer, options):
    with NodeProcess(tmp_path / "data", *options) as node:
        request = pb.StreamActivatedJobsRequest(type="never", worker="a", timeout=1000)
        stream = node.gateway.StreamActivatedJobs(request, metadata=bearer(issuer, "c/1"), timeout=60)
        # This follows the stream on its connection, so the stream was admitted.
        node.gateway.Topology(pb.TopologyRequest(), metadata=bearer(issuer, "c/1"))

        issuer.keys = [make_key("second", "ES256")]
        issuer.publish()

        assert stream.code() == grpc.StatusCode.UNAUTHENTICATED
        assert "revoked" in stream.details()


def test_a_key_that_retires_after_a_rotation_is_no_withdrawal(issuer):
    issuer.keys.append(make_key("second", "ES256"))
    issuer.publish()
    verifier = TokenVerifier(issuer.path, "c/1")

    del issuer.keys[0]
    issuer.publish()

    assert not verifier.notice_withdrawal()
