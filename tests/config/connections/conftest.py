"""TCP and TLS in front of the bench's servers, which listen on unix sockets and were built without TLS."""

import select
import socket
import socketserver
import ssl
import threading
from contextlib import ExitStack, suppress

import pytest
from django.conf import settings

from embedded import certificates
from embedded.home import Home


@pytest.fixture
def home():
    return Home(settings.HOME_DIR.parent, None, None)


@pytest.fixture
def tls(home):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates.server_certificate_file(home), certificates.server_key_file(home))
    return context


@pytest.fixture
def relay():
    """Return a function that opens a port to a unix socket. `accept` may turn each connection into TLS."""

    def listen(path, accept=lambda client: client, host="127.0.0.1"):
        def handle(request, *_):
            with suppress(OSError), accept(request) as client, socket.socket(socket.AF_UNIX) as server:
                server.connect(str(path))
                other = {client: server, server: client}
                while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                    other[source].sendall(data)

        listener = stack.enter_context(socketserver.ThreadingTCPServer((host, 0), handle))
        listener.daemon_threads = True
        threading.Thread(target=listener.serve_forever, args=(0.02,), daemon=True).start()
        stack.callback(listener.shutdown)
        return listener.server_address[1]

    with ExitStack() as stack:
        yield listen
