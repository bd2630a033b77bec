"""Each of the engine's clients reports a peer that falls silent or gives up late as its own error."""

import asyncio
import socketserver
import ssl
import threading
from contextlib import suppress
from http.client import HTTPException
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest
import urllib3
from aiokafka.protocol.metadata import MetadataRequest
from flowplane_engine.node.backup import bucket, identity
from flowplane_engine.node.backup.contents import TransferFailed
from flowplane_engine.node.cells import links
from flowplane_engine.storage.backup_location import StoreSettings
from flowplane_engine.support.short_requests import send_request
from flowplane_engine.view.destinations.kafka import connections
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection
from flowplane_engine.view.outbound import tunnel
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient
from flowplane_engine.view.outbound.keep_alive import KeepAliveClient
from flowplane_engine.view.outbound.rules import HttpRules

from flowplane_shared.addresses import parse_url
from flowplane_shared.aws_identity import IDENTITY_VARIABLES
from flowplane_shared.proxy import Proxy, ProxyFailed

pytestmark = pytest.mark.timeout(60)
SECONDS = 0.1
LOOPBACK = ["127.0.0.1/32"]
HALF_A_RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n1"


@pytest.fixture(params=["silent", "silent halfway", "closes", "closes halfway"])
def peer(request):
    """A server that sends its `replies` and then fails. A test can replace `half` with that of another protocol."""

    def handle(client, *_):
        with suppress(OSError):
            for reply in peer.replies:
                client.sendall(reply(client.recv(65536)))
            client.recv(65536)
            client.sendall(peer.half if "halfway" in request.param else b"")
            while "silent" in request.param and client.recv(65536):
                pass

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handle) as server:
        server.daemon_threads = True
        host, port = server.server_address
        peer = SimpleNamespace(host=host, port=port, url=f"http://{host}:{port}", half=HALF_A_RESPONSE, replies=[])
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield peer
        server.shutdown()


@pytest.fixture
def store(peer, monkeypatch):
    monkeypatch.setattr(bucket, "_TIMEOUT", urllib3.Timeout(SECONDS))
    monkeypatch.setattr(bucket, "_RETRY", bucket._RETRY.new(backoff_factor=0))
    return StoreSettings(peer.url, "local", "backups", True, "cluster", "key", "secret")


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_the_client_for_alerts_connectors_key_sets_exports_and_kafka_tokens(peer, scheme):
    client = HttpClient(HttpRules(timeout_seconds=3 * SECONDS, max_response_bytes=1000), LOOPBACK)
    target = parse_url(peer.url.replace("http", scheme), allows_http=True)
    with pytest.raises(RemoteFailed, match=r"did not respond|closed the connection"):
        asyncio.run(client.send(target, {}, b""))


def test_a_kept_connection_of_an_export_is_replaced(peer):
    peer.replies = [lambda _: b"HTTP/1.1 204 No Content\r\n\r\n"]
    client = KeepAliveClient(HttpRules(max_response_bytes=1000), LOOPBACK)
    target = parse_url(peer.url, allows_http=True)

    async def post_twice():
        await client.post(target, {}, b"")
        rules, client._rules = client._rules, client._rules._replace(timeout_seconds=SECONDS)
        # Only the attempt on the kept connection is in a hurry.
        asyncio.get_running_loop().call_soon(setattr, client, "_rules", rules)
        response = await client.post(target, {}, b"")
        client.close()
        return response

    assert asyncio.run(post_twice()).status == 204


def test_the_client_for_the_placement_and_for_tokens(peer):
    with pytest.raises((OSError, HTTPException)):
        asyncio.run(send_request("GET", urlsplit(peer.url), {}, SECONDS))


@pytest.mark.parametrize(
    "call", [("read", "owner", 100), ("download", "segment", None, 100), ("write", "a", b""), ("list_folder", "a/")]
)
def test_the_store(store, call):
    name, *arguments = call
    with pytest.raises(urllib3.exceptions.HTTPError):
        getattr(bucket.Bucket(store), name)(*arguments)


def test_the_stores_token_service(peer, store, monkeypatch, tmp_path):
    for name in IDENTITY_VARIABLES:
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "token").write_text("token")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ROLE_ARN", "engine")
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", peer.url)
    monkeypatch.setattr(identity, "_TIMEOUT_SECONDS", SECONDS)
    with pytest.raises(TransferFailed, match="store_unreachable"):
        identity.StoreIdentity(store).retrieve()


def offer_metadata(request):
    """Answer ApiVersions 0 with the request's id: no error, and one API, number 3, in versions 0 to 1."""
    return (16).to_bytes(4) + request[8:12] + bytes.fromhex("0000 00000001 0003 0000 0001")


@pytest.mark.parametrize("replies", [[], [offer_metadata]], ids=["in the handshake", "later"])
def test_kafka(peer, monkeypatch, replies):
    peer.replies, peer.half = replies, (100).to_bytes(4) + b"half"
    monkeypatch.setattr(connections, "TIMEOUT_SECONDS", SECONDS)
    brokers = connections.Connections(KafkaConnection(bootstrap_servers="", tls=False), LOOPBACK)
    with pytest.raises(RemoteFailed, match=r"does not respond|closed the connection"):
        asyncio.run(brokers.request((peer.host, peer.port), MetadataRequest([])))


def test_the_outbound_proxy(peer, monkeypatch):
    peer.half = b"HTTP/1.1 200 OK\r\n"
    monkeypatch.setattr(tunnel, "_STEP_SECONDS", SECONDS)
    proxy = Proxy.parse(peer.url, "", "")
    with pytest.raises(ProxyFailed):
        asyncio.run(tunnel.open_tunnel(proxy, peer.host, peer.port))


def test_a_node_of_another_cell(peer, monkeypatch):
    peer.half = bytes.fromhex("160303 0100")
    monkeypatch.setattr(links, "_CONNECT_SECONDS", SECONDS)
    assert asyncio.run(links._ask_for_report(peer, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))) is None
