"""The edge routes TLS connections to engines by host name and rejects everything else."""

from __future__ import annotations

import json
import socket
import ssl
import uuid
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest
from django.conf import settings

from tests.charts.installations import Installation, fulfil_orders
from tests.kubernetes import Kubernetes

pytestmark = pytest.mark.kubernetes


@pytest.fixture
def token_url(tenant: Installation) -> Iterator[str]:
    """A minimal token endpoint, for running the chart without Flowplane."""

    class Tokens(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(200)
            self.end_headers()
            body = {"access_token": tenant.token, "token_type": "Bearer", "expires_in": 600}
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Tokens) as server:
        Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}/token"
        server.shutdown()


def test_a_stock_client_fulfils_orders_through_the_edge(tenant: Installation, token_url: str, tmp_path: Path) -> None:
    variables = {
        "ZEEBE_ADDRESS": tenant.address,
        "ZEEBE_CLIENT_ID": "orders",
        "ZEEBE_CLIENT_SECRET": "any",
        "ZEEBE_AUTHORIZATION_SERVER_URL": token_url,
        "ZEEBE_TOKEN_AUDIENCE": tenant.values["cluster"]["audience"],
        "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(settings.CA_CERT_FILE),
    }
    fulfil_orders(variables, tmp_path / "ledger")
    assert sum(count for _, count in tenant.manage("/usage")["instances_started"]) >= 3


def tls_handshake(host: str) -> None:
    context = ssl.create_default_context(cafile=settings.CA_CERT_FILE)
    context.set_alpn_protocols(["h2"])
    with socket.create_connection((host, 443), timeout=60) as connection:
        context.wrap_socket(connection, server_hostname=host).close()


def test_edge_rejects_unknown_host_names(kubernetes: Kubernetes, tenant: Installation) -> None:
    tls_handshake(tenant.values["cluster"]["hostName"])
    for name in ("www", uuid.uuid4()):
        with pytest.raises((ssl.SSLEOFError, ssl.SSLZeroReturnError, ConnectionResetError)):
            tls_handshake(f"{name}.{kubernetes.domain}")


def test_edge_rejects_plaintext(tenant: Installation) -> None:
    with socket.create_connection((tenant.values["cluster"]["hostName"], 443), timeout=60) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert connection.recv(1) == b""
