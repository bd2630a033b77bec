"""An outgoing connection reaches a host in time although most of its addresses are silent."""

import re
import socket
import threading
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest
import requests
import urllib3

from billing.providers import stripe
from config.connections import mail_tokens
from config.connections.mail import OAuthClient
from config.connections.smtp import EmailBackend
from provisioning.backends.engine.stores.store_connections import StoreConnections
from tenants import outbound
from tenants.auth import oidc_provider
from tests.receiver import serve

# Amazon S3's names have eight addresses.
SILENT = [f"127.0.0.{number}" for number in range(2, 9)]
# If each silent address took its whole timeout, no test here would end in time.
pytestmark = pytest.mark.timeout(25, func_only=True)


@pytest.fixture
def name_host(monkeypatch):
    """Return a function that gives a name the silent addresses, and then these others."""
    look_up = socket.getaddrinfo

    def name(port, *others):
        for address in SILENT:
            # The kernel ignores a new connection while a listener's queue is full.
            stack.enter_context(socket.create_server((address, port), backlog=0))
            for _ in range(3):
                filler = stack.enter_context(socket.socket())
                filler.setblocking(False)
                with suppress(BlockingIOError):
                    filler.connect((address, port))

        def resolve(host, *arguments):
            addresses = [*SILENT, *others] if host == "shop.example" else [host]
            return [entry for address in addresses for entry in look_up(address, *arguments)]

        monkeypatch.setattr(socket, "getaddrinfo", resolve)
        return "shop.example"

    with ExitStack() as stack:
        yield name


def ask_stripe(url):
    provider = stripe.StripeProvider(secret_key="sk_test_1", webhook_secret="", api_url=url)
    assert provider.identify().account == "acct_1"


def ask_for_mail_token(url):
    with suppress(mail_tokens.TokenRefused):
        mail_tokens.provide_token(OAuthClient(url, "id", ""), "secret")


def ask_with_http_client(url):
    with closing(HTTPConnection(url.removeprefix("http://"), timeout=5)) as connection:
        connection.request("GET", "/")
        connection.getresponse().close()


CLIENTS = {
    "a customer's server": lambda url: outbound.send("GET", url),
    "a backup store": lambda url: StoreConnections(timeout=4, retries=False).request("GET", url),
    "the installation's provider": lambda url: oidc_provider._OperatorTransport("").send("GET", url, headers={}),
    "Stripe": ask_stripe,
    "the mail server's tokens": ask_for_mail_token,
    "a new client with requests": lambda url: requests.get(url, timeout=5),
    "a new client with urllib3": lambda url: urllib3.PoolManager(timeout=5).request("GET", url),
    "a new client with http.client": ask_with_http_client,
}


@pytest.mark.parametrize("client", CLIENTS)
def test_a_web_server(name_host, settings, monkeypatch, client):
    settings.OUTBOUND_PRIVATE_NETWORKS = ["127.0.0.0/8"]
    monkeypatch.setenv("no_proxy", "*")
    with serve() as server:
        server.answers["/v1/account"] = {"id": "acct_1", "object": "account"}
        CLIENTS[client](f"http://{name_host(server.server_port, '127.0.0.1')}:{server.server_port}")
        assert len(server.requests) == 1


def test_a_mail_server(name_host):
    def greet():
        with listener.accept()[0] as client:
            client.sendall(b"220 ready\r\n")
            client.recv(100)
            client.sendall(b"221 bye\r\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        threading.Thread(target=greet, daemon=True).start()
        backend = EmailBackend(alias="default", host=name_host(port, "127.0.0.1"), port=port, timeout=10)
        assert backend.open()
        backend.close()


def test_the_timeout_covers_all_addresses(name_host):
    with socket.create_server(("127.0.0.1", 0)) as reserved, pytest.raises(TimeoutError):
        socket.create_connection((name_host(port := reserved.getsockname()[1]), port), 4)


def test_a_library_keeps_its_own_errors():
    with pytest.raises(urllib3.exceptions.LocationParseError):
        urllib3.PoolManager(retries=False).request("GET", "http://shop..example/")


def test_no_client_connects_in_a_way_that_tries_one_address_after_another():
    """Use `socket.create_connection`, a library that is built on it or on urllib3, or the engine's `open_stream`."""
    ways = r"import .*\bcreate_connection\b|\bopen_connection\b|\.connect(_ex)?\(\(|\.sock_connect\("
    packages = ["billing", "common", "config", "console", "provisioning", "tenants", "engine/flowplane_engine"]
    root = Path(__file__).parents[2]
    files = (file for package in packages for file in (root / package).rglob("*.py"))
    found = {str(file.relative_to(root)) for file in files if re.search(ways, file.read_text())}
    assert found == {
        # These two connect to single addresses, side by side.
        "engine/flowplane_engine/support/racing.py",
        "engine/flowplane_engine/view/outbound/http_client.py",
        # A node of the same cluster has one address.
        "engine/flowplane_engine/node/cells/links.py",
        "engine/flowplane_engine/node/cluster/admission.py",
    }
