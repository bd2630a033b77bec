"""A receiver of webhooks, by default on loopback."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from standardwebhooks import Webhook
from tests.node.server.certificates import issue

NETWORK = "127.0.0.1/32"


class Received(NamedTuple):
    path: str
    headers: dict
    body: bytes


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        receiver = self.server
        body = self.rfile.read(int(self.headers["content-length"]))
        receiver.requests.append(Received(self.path, dict(self.headers), body))
        if self.path == "/slow":
            receiver.may_respond.wait()
            return
        planned = receiver.statuses.get(self.path)
        self.send_response(planned.pop(0) if planned else 204)
        self.send_header("location", receiver.url("/elsewhere"))
        for name, value in receiver.reply_headers.items():
            self.send_header(name, value)
        self.end_headers()
        if receiver.reply:
            self.wfile.write(receiver.reply)

    def do_GET(self):
        self.send_response(200)
        self.send_header("content-length", str(len(page := self.server.page)))
        self.end_headers()
        self.wfile.write(page)

    def log_message(self, *_):
        """Keep the tests' output clean."""


class Receiver(ThreadingHTTPServer):
    """Responds to a path with its planned `statuses`, and then with 204. The path /slow gets no response."""

    def __init__(self, folder, address="127.0.0.1"):
        super().__init__((address, 0), _Handler)
        self.certificate = folder / "receiver.crt"
        key = folder / "receiver.key"
        for file, content in zip((self.certificate, key), issue(address), strict=True):
            file.write_bytes(content)
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(self.certificate, key)
        self.requests, self.statuses, self.connections = [], {}, 0
        self.page = b""
        self.reply, self.reply_headers = b"", {}
        self.may_respond = threading.Event()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.may_respond.set()
        self.shutdown()
        self.server_close()

    def get_request(self):
        connection, address = super().get_request()
        self.connections += 1
        # A sender that vanishes during the handshake must not block all others.
        connection.settimeout(30)
        return self._tls.wrap_socket(connection, server_side=True), address

    def url(self, path, host=None):
        return f"https://{host or self.server_address[0]}:{self.server_port}{path}"

    def verify(self, path, secret):
        """Return the messages to a path, after checking their signatures as a customer would."""
        return [Webhook(secret).verify(it.body, it.headers) for it in list(self.requests) if it.path == path]
