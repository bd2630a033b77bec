"""Each client of an outside HTTP service reports a peer that falls silent or gives up late as its own error."""

import re
import socketserver
import threading
from contextlib import suppress
from ipaddress import ip_network
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest
import urllib3
from kubernetes.client import Configuration

from billing.providers import stripe
from common import tracing
from common.errors import Temporary
from config.connections import mail_tokens
from config.connections.mail import OAuthClient
from provisioning.backends.engine.stores import identity
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from provisioning.backends.kubernetes.client import api, connection
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.objects.kinds import POD
from provisioning.backends.kubernetes.settings import RequestBudget
from provisioning.backends.local.client import _SocketClient
from provisioning.errors import RegionUnreachable, ViewUnreachable
from provisioning.monitoring import edges
from provisioning.workflows import task_counters
from tenants import outbound, tokens
from tenants.auth import oidc_provider
from tenants.models import AuditEvent, IdentityProvider
from tests.conftest import set_role
from tests.sign_in.saml_provider import make_provider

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
def handle(request):
    response, stays = PEERS[request.param]

    def handle(client, *_):
        with suppress(OSError):
            client.recv(65536)
            client.sendall(response)
            while stays and client.recv(65536):
                pass

    return handle


@pytest.fixture
def url(handle):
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


def test_the_client_for_the_mail_servers_tokens(url, monkeypatch):
    monkeypatch.setattr(mail_tokens, "TIMEOUT_SECONDS", SECONDS)
    with pytest.raises(mail_tokens.TokenEndpointUnreachable):
        mail_tokens.provide_token(OAuthClient(url, "id", ""), "secret")


def test_the_client_for_stores(url):
    store = StoreClient(BackupStore(url, "local", "backups", "key", "secret"), urllib3.Timeout(SECONDS))
    with pytest.raises(Temporary):
        store.read("owner", max_bytes=1000)


def test_the_client_for_an_edges_load(url, monkeypatch):
    monkeypatch.setattr(edges, "_TIMEOUT_SECONDS", SECONDS)
    assert edges._read_load("127.0.0.1", urlsplit(url).port) is None


def test_the_clocks_client_for_the_web_process(url, monkeypatch, settings):
    monkeypatch.setattr(task_counters, "_TIMEOUT_SECONDS", SECONDS)
    settings.STATUS_WEB_URL = url
    with pytest.raises(ViewUnreachable):
        task_counters.fetch_counter(SimpleNamespace(pk=1, organization_id=2, membership=SimpleNamespace(user_id=3)))


def test_the_client_for_a_local_node(handle, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socketserver.UnixStreamServer("node", handle) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert _SocketClient(tmp_path / "node").request("GET", "status", timeouts=SimpleNamespace(read=SECONDS)) is None


def test_the_trace_exporter_gives_up(url, monkeypatch, caplog):
    monkeypatch.setattr(tracing, "_TIMEOUT_SECONDS", SECONDS)
    monkeypatch.setattr(tracing, "_tracer", tracing._tracer)
    tracing.send_to(url, percent=100)
    with tracing.traced("request"):
        pass
    tracing._tracer.span_processor.shutdown()
    assert [it for it in caplog.records if it.name.startswith("opentelemetry") and it.levelname == "ERROR"]


@pytest.mark.django_db
@pytest.mark.parametrize("handle", ["closes"], indirect=True)
def test_an_organization_learns_that_its_provider_fails(url, alice, client, settings):
    settings.OUTBOUND_PRIVATE_NETWORKS = [ip_network("127.0.0.1/32")]
    provider = make_provider(alice)
    endpoints = {"authorization": url, "token": url, "posts_secret": True}
    IdentityProvider.objects.update(protocol="oidc", endpoints=endpoints, secret_sealed=tokens.encrypt("secret"))
    (state,) = re.findall(r"state=(\w+)", client.get(urlsplit(provider.start_url).path).text)
    client.get(urlsplit(provider.callback_url).path, {"state": state, "code": "any"})
    set_role("flowplane_system")
    assert AuditEvent.objects.get(action="identity_provider.failed").organization_id == alice.organization.pk


def test_the_client_for_kubernetes(url, monkeypatch):
    monkeypatch.setattr(api, "TIMEOUT", urllib3.Timeout(SECONDS))
    region = connection.ApiConnection(Configuration(host=url), urllib3.PoolManager())
    with pytest.raises(RegionUnreachable, match="not responding"):
        api.Api(lambda: region, Throttle(RequestBudget())).get(POD, "orders", "engine-0")


def test_many_requests_that_one_failover_has_cut_off_pause_a_region_once():
    throttle = Throttle(RequestBudget(), clock=lambda: 0)
    for _ in range(16):
        throttle.record_failure()

    with pytest.raises(RegionUnreachable) as caught:
        throttle.take_token()

    assert caught.value.retry_after_seconds == 5


def test_the_client_for_the_stores_token_service(url, monkeypatch):
    monkeypatch.setattr(identity, "_TIMEOUT", urllib3.Timeout(SECONDS))
    with pytest.raises(Temporary, match="token service is not responding"):
        identity._TokenPool().urlopen("GET", url)
