"""A customer's server on loopback: a webhook's receiver, a token issuer or a proxy."""

import json
import os
import select
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from standardwebhooks import Webhook

from embedded import certificates
from embedded.home import Home


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.requests.append((self.path, dict(self.headers), body))
        with suppress(OSError):
            answer = self.server.answers.get(self.path, 200)
            answer = answer(self) if callable(answer) else answer
            self.send_response(answer if isinstance(answer, int) else 200)
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            self.wfile.write(answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    def do_POST(self):
        self.do_GET()

    def do_CONNECT(self):
        self.server.requests.append((self.path, dict(self.headers), b""))
        with socket.create_connection(self.server.upstream) as far, suppress(OSError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            other = {far: self.connection, self.connection: far}
            while data := (ready := select.select(other, [], [])[0][0]).recv(65536):
                other[ready].sendall(data)

    def log_message(self, *_):
        pass


class Receiver(ThreadingHTTPServer):
    """`answers` has a status, a JSON object, bytes or a function for a path."""

    def __init__(self, tls):
        super().__init__(("127.0.0.1", 0), Handler)
        self.requests, self.answers = [], {}
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)

    def messages(self, secret):
        return [Webhook(secret).verify(body, headers) for _, headers, body in self.requests]


@contextmanager
def serve(tls=None):
    with Receiver(tls) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture
def receiver(settings, monkeypatch):
    """An HTTPS server whose network and CA the operator has allowed."""
    home, tls = Home(settings.HOME_DIR.parent, None, None), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificates.server_certificate_file(home), certificates.server_key_file(home))
    settings.OUTBOUND_PRIVATE_NETWORKS = ["127.0.0.1/32"]
    monkeypatch.setenv("SSL_CERT_FILE", str(settings.CA_CERT_FILE))
    for name in [it for it in os.environ if it.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with serve(tls) as server:
        yield server
