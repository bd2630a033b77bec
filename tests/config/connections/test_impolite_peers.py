"""Each client of an outside HTTP service reports a peer that falls silent or gives up late as its own error."""

import socketserver
import threading
from contextlib import suppress
from ipaddress import ip_network

import pytest

from billing.providers import stripe
from tenants import outbound
from tenants.auth import oidc_provider

pytestmark = pytest.mark.product
SECONDS = 0.3
HALF_A_RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{}"
# What the peer sends, and whether it then keeps the connection open.
PEERS = {
    "silent": (b"", True),
    "silent in the body": (HALF_A_RESPONSE, True),
    "closes": (b"", False),
    "closes in the body": (HALF_A_RESPONSE, False),
}


@pytest.fixture(params=PEERS)
def url(request):
    response, stays = PEERS[request.param]

    def handle(client, *_):
        with suppress(OSError):
            client.recv(65536)
            client.sendall(response)
            while stays and client.recv(65536):
                pass

    with socketserver.TCPServer(("127.0.0.1", 0), handle) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}"


def test_the_client_for_webhooks_providers_and_tax_services(url, settings):
    settings.OUTBOUND_PRIVATE_NETWORKS = [ip_network("127.0.0.1/32")]
    with pytest.raises(outbound.OutboundFailed, match=r"did not respond|closed the connection"):
        outbound.send("GET", url, seconds=SECONDS, max_bytes=1000)


def test_the_client_for_the_installations_provider(url, monkeypatch):
    monkeypatch.setattr(oidc_provider, "TIMEOUT_SECONDS", SECONDS)
    with pytest.raises(outbound.OutboundFailed):
        oidc_provider._OperatorTransport("").fetch_json(url)


def test_the_client_for_stripe(url, monkeypatch):
    monkeypatch.setattr(stripe, "TIMEOUT_SECONDS", SECONDS)
    with pytest.raises(stripe.ProviderUnavailable):
        stripe.StripeProvider(secret_key="sk_test_1", webhook_secret="", api_url=url).identify()
