"""Requests to customers' servers go only where they may, and end in time."""

import time

import pytest

from config.connections.proxy import read_proxy
from config.env import Environment
from tenants import outbound
from tests.receiver import receiver, serve

__all__ = ["receiver"]


def test_a_private_address_and_a_private_ca_need_the_operator(receiver, settings, monkeypatch):
    monkeypatch.delenv("SSL_CERT_FILE")
    with pytest.raises(outbound.OutboundFailed, match="untrusted"):
        outbound.send("GET", receiver.url)
    settings.OUTBOUND_PRIVATE_NETWORKS = ()
    for url in (receiver.url, receiver.url.replace("127.0.0.1", "localhost")):
        with pytest.raises(outbound.OutboundFailed, match="not public"):
            outbound.send("GET", url)
    assert receiver.requests == []


def test_redirects_size_and_total_time_are_bounded(receiver):
    def trickle(handler):
        handler.wfile.write(b"HTTP/1.1 200 OK\r\nSlow: ")
        while handler.wfile.write(b"x"):
            time.sleep(0.05)

    receiver.answers = {"/moved": 302, "/large": {"text": "x" * 600_000}, "/slow": trickle}
    for path, seconds, message in (("moved", 60, "status 302"), ("large", 60, "more than"), ("slow", 0.3, "within")):
        with pytest.raises(outbound.OutboundFailed, match=message):
            outbound.fetch_json(f"{receiver.url}/{path}", seconds=seconds)


def test_a_proxy_is_asked_for_the_checked_address(receiver, settings, monkeypatch):
    settings.OUTBOUND_PRIVATE_NETWORKS = ["127.0.0.1/32", "::1/128"]
    with serve() as proxy:
        proxy.upstream = receiver.server_address
        monkeypatch.setenv("HTTPS_PROXY", proxy.url.replace("//", "//a:b@"))
        assert outbound.send("GET", receiver.url.replace("127.0.0.1", "localhost"), seconds=60).status == 200
    ((target, headers, _),) = proxy.requests
    assert target.rpartition(":")[0] in ("127.0.0.1", "[::1]")
    assert headers["Proxy-Authorization"] == "Basic YTpi"
    assert "Proxy-Authorization" not in receiver.requests[0][1]


def test_the_proxy_setting_works_as_the_engines(receiver, settings):
    def configure(**others):
        values = {"": proxy.url.replace("//", "//a:hidden@")} | {f"_{name}": it for name, it in others.items()}
        settings.OUTBOUND_PROXY = read_proxy(
            Environment({f"FLOWPLANE_OUTBOUND_PROXY{it}": values[it] for it in values})
        )

    with serve() as proxy:
        proxy.upstream = receiver.server_address
        for exceptions in ("", "127.0.0.0/8"):
            configure(EXCEPTIONS=exceptions)
            assert outbound.send("GET", receiver.url, seconds=60).status == 200
        settings.OUTBOUND_PRIVATE_NETWORKS, named = (), receiver.url.replace("127.0.0.1", "localhost")
        configure()
        with pytest.raises(outbound.OutboundFailed, match="not public"):
            outbound.send("GET", named, seconds=60)
        configure(HOSTS="localhost")
        assert outbound.send("GET", named, seconds=60).status == 200
    assert [target.partition(":")[0] for target, *_ in proxy.requests] == ["127.0.0.1", "localhost"]
    assert "hidden" not in repr(settings.OUTBOUND_PROXY)
