"""The operator's proxy carries what tenants send, and opens no private address to them."""

import asyncio
import socket

import pytest
from flowplane_engine.node.settings import read_settings
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient
from flowplane_engine.view.outbound.rules import HttpRules
from tests.node.process import NodeProcess
from tests.servers.proxy import PASSWORD, VARIABLE, running_proxy
from tests.view.client import find_view
from tests.view.connectors.parts import OPTIONS, ConnectorClient, rest_task
from tests.view.receiver import NETWORK, Receiver

from flowplane_shared.addresses import parse_url
from flowplane_shared.proxy import Proxy


@pytest.fixture
def proxy(monkeypatch):
    with running_proxy() as proxy:
        monkeypatch.setenv(VARIABLE, proxy.url)
        yield proxy


@pytest.fixture
def receiver(tmp_path):
    with Receiver(tmp_path) as receiver:
        yield receiver


def send(receiver, host=None, networks=(NETWORK,)):
    sender = HttpClient(HttpRules(), networks, receiver.certificate.read_text())
    try:
        return asyncio.run(sender.send(parse_url(receiver.url("/", host)), {}, b"")).status
    except RemoteFailed as error:
        return str(error)


def test_a_node_uses_the_proxy_and_shows_its_password_nowhere(tmp_path, proxy, receiver):
    environment = {VARIABLE: proxy.url, f"{VARIABLE}_EXCEPTIONS": "*", "SSL_CERT_FILE": str(receiver.certificate)}
    options = *OPTIONS, "--outbound-proxy-exceptions", "corp.test"
    with (
        NodeProcess(tmp_path / "data", *options, environment=environment) as node,
        ConnectorClient(node.port, retries=True) as client,
    ):
        client.finish(rest_task(receiver.url("/"), {"method": "POST"}))
        assert set(proxy.targets) == {f"127.0.0.1:{receiver.server_port}"}
        assert PASSWORD not in f"{find_view(node).cmdline()} {node.errors}"
        assert "proxy" not in str(receiver.requests).lower()


def test_the_proxy_gets_a_checked_address_or_a_name_that_the_operator_trusts(proxy, receiver, monkeypatch):
    look_up = socket.getaddrinfo
    monkeypatch.setattr("socket.getaddrinfo", lambda _, *others: look_up("127.0.0.1", *others))
    monkeypatch.setenv(f"{VARIABLE}_HOSTS", "Trusted.test. direct.test")
    monkeypatch.setenv(f"{VARIABLE}_EXCEPTIONS", "direct.test")
    for host in ("127.0.0.1", "other.test", "sub.trusted.test", "direct.test"):
        assert "not public" in send(receiver, host, ())
    # The certificate is for the address, but the name counts.
    for host, networks in (("other.test", [NETWORK]), ("trusted.test", ()), ("direct.test", [NETWORK])):
        assert "certificate" in send(receiver, host, networks)
    assert [it.partition(":")[0] for it in proxy.targets] == ["127.0.0.1", "trusted.test"]


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (b"HTTP/1.1 407 No", "other credentials"),
        (b"HTTP/1.1 403 No", "refuses this host"),
        (b"HTTP/1.1 503 No", "cannot reach the server"),
        (b"220 Mail", "no HTTP proxy"),
    ],
)
def test_a_failing_proxy_is_named_and_not_bypassed(proxy, receiver, line, words):
    proxy.response = line + b"\r\n\r\n"
    assert words in send(receiver)
    assert receiver.requests == []


def test_what_stays_direct():
    proxy = Proxy.parse(" proxy.test:3128/\n", "*.Corp.test, 10.1.0.1/16;[fd00::1]", "a.test")
    assert Proxy.from_variables(proxy.as_variables()) == proxy
    assert proxy.carries("notcorp.test", "10.2.0.1", is_encrypted=True)
    assert not proxy.resolves("a.test", is_encrypted=False)
    for host in ("corp.test", "a.corp.test."):
        assert not proxy.carries(host, "10.2.0.1", is_encrypted=True)
    for address in ("10.1.2.3", "fd00::1", "127.0.0.1", "::ffff:127.0.0.1"):
        assert not proxy.carries("b.test", address, is_encrypted=True)


@pytest.mark.parametrize(
    ("url", "options"),
    [
        *((it, ()) for it in ("https://a:hidden@p", "socks5://p", "a:hidden", "http://a:hidden@", "p:1/hidden.pac")),
        ("", ("--outbound-proxy", "http://a:hidden@p")),
        ("p", ("--outbound-proxy-hosts", "*.test")),
        ("p", ("--outbound-proxy-exceptions", "a.test:443")),
    ],
)
def test_a_wrong_setting_is_not_repeated(url, options, capsys):
    with pytest.raises(SystemExit):
        read_settings(["--data", "here", *options], {VARIABLE: url})
    error = capsys.readouterr().err
    assert ("--outbound-proxy" in error, "hidden" in error) == (True, False)


def test_a_proxy_may_have_the_name_of_a_container():
    assert Proxy.parse("http://egress_proxy:3128").host == "egress_proxy"
