"""Passes TCP connections on, so that a test can count and cut them."""

import select
import socket
import threading
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer


def _split(address):
    host, port = address.split(":")
    return host, int(port)


class _Handler(BaseRequestHandler):
    def handle(self):
        relay = self.server
        relay.connections += 1
        with suppress(OSError), socket.create_connection(relay.target) as target:
            other = {self.request: target, target: self.request}
            while not relay.is_closed:
                for side in select.select(list(other), [], [], 0.05)[0]:
                    if not (content := side.recv(65536)):
                        return
                    other[side].sendall(content)


class Relay(ThreadingTCPServer):
    """Listens at `address` within a `with` block."""

    allow_reuse_address = True

    def __init__(self, address, target):
        super().__init__(_split(address), _Handler)
        self.target, self.connections, self.is_closed = _split(target), 0, False

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.is_closed = True
        self.shutdown()
        self.server_close()
