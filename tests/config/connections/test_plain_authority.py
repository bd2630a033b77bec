"""Clients accept an authority without a key usage, which Python 3.13 refuses by default."""

import socketserver
import ssl
import subprocess
import threading
from contextlib import suppress

import pytest
from kombu import Connection

from config.connections.broker import read_broker_url
from config.connections.smtp import EmailBackend
from tenants.auth.oidc_provider import _OperatorTransport

pytestmark = pytest.mark.product


@pytest.fixture
def tls(tmp_path, monkeypatch):
    """Return a server's context."""
    request = "openssl req -x509 -newkey ed25519 -nodes"
    for options in (
        "-subj /CN=authority -keyout ca.key -out ca.pem",
        "-subj /CN=server -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1",
    ):
        subprocess.run(f"{request} {options}".split(), cwd=tmp_path, check=True, capture_output=True)

    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(tmp_path / "cert.pem", tmp_path / "key.pem")
    return server


@pytest.fixture
def greet(tls):
    """Return a function that opens a port, which sends one greeting."""

    def handle(request, *_):
        with suppress(OSError), tls.wrap_socket(request, server_side=True) as client:
            client.sendall(server.greeting)
            client.recv(65536)

    def listen(greeting):
        server.greeting = greeting
        threading.Thread(target=server.handle_request, daemon=True).start()
        return server.server_address[1]

    with socketserver.TCPServer(("127.0.0.1", 0), handle) as server:
        yield listen


def test_redis_accepts_it(relay, home, tls):
    port = relay(home.broker_socket, lambda client: tls.wrap_socket(client, server_side=True))
    broker = read_broker_url(f"rediss://127.0.0.1:{port}")
    with Connection(broker.url, ssl=broker.tls, transport_options=broker.transport_options) as connection:
        assert connection.default_channel.client.ping()


def test_mail_accepts_it(greet):
    port = greet(b"220 Ready\r\n")
    with EmailBackend(alias="default", host="127.0.0.1", port=port, use_ssl=True) as backend:
        assert backend.connection


def test_company_sign_in_accepts_it(greet, tmp_path):
    port = greet(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
    assert _OperatorTransport(str(tmp_path / "ca.pem")).fetch_json(f"https://127.0.0.1:{port}") == {}
