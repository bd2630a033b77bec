"""An outgoing connection reaches a host in time although most of its addresses are silent."""

import socket
import threading
from contextlib import ExitStack, suppress

import pytest
import urllib3

from common.connecting import connect_to_host
from config.connections.smtp import EmailBackend
from provisioning.backends.engine.stores.store_connections import StoreConnections
from tenants import outbound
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


@pytest.mark.parametrize(
    "get",
    [
        lambda url: outbound.send("GET", url),
        lambda url: StoreConnections(timeout=urllib3.Timeout(connect=4, read=10), retries=False).request("GET", url),
    ],
    ids=["a customer's server", "a backup store"],
)
def test_a_web_server(name_host, settings, get):
    settings.OUTBOUND_PRIVATE_NETWORKS = ["127.0.0.0/8"]
    with serve() as server:
        assert get(f"http://{name_host(server.server_port, '127.0.0.1')}:{server.server_port}/").status == 200


def test_a_mail_server(name_host):
    def greet():
        with listener.accept()[0] as client:
            client.sendall(b"220 ready\r\n")
            client.recv(100)
            client.sendall(b"221 bye\r\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        threading.Thread(target=greet, daemon=True).start()
        backend = EmailBackend(name_host(port, "127.0.0.1"), port, timeout=10, use_tls=False, use_ssl=False)
        assert backend.open()
        backend.close()


def test_the_timeout_covers_all_addresses(name_host):
    with socket.create_server(("127.0.0.1", 0)) as reserved, pytest.raises(TimeoutError):
        connect_to_host(name_host(port := reserved.getsockname()[1]), port, 0.2)
