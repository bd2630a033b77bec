"""The chart's edge on loopback, for tests and benchmarks. Only its addresses differ from those in a pod."""

from __future__ import annotations

import socket
import socketserver
import ssl
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from uuid import UUID

from embedded.http_client import wait_for
from embedded.setup import CHECKOUT, HAPROXY
from tools.scratch import free_port

LOOPBACK = "127.0.0.1"
DOMAIN = "region.localhost"
WAKER = "waker"
_DNS_HEADER_BYTES = 12
_TYPE_A = b"\0\1"


@dataclass(frozen=True)
class Edge:
    """The ports of a running edge, and what its clients trust."""

    public: int
    internal: int
    health: int
    trust: ssl.SSLContext

    def connect(self, cluster_id: UUID, port: int = 0) -> ssl.SSLSocket:
        """Return a connection to a cluster. Raises `OSError` if the edge refuses it."""
        connection = self.trust.wrap_socket(socket.socket(), server_hostname=f"{cluster_id}.{DOMAIN}")
        connection.settimeout(60)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            connection.connect((LOOPBACK, port or self.public))
        except OSError:
            connection.close()
            raise
        return connection

    def read(self, path: str = "/") -> str | None:
        """Return a page of the health port, or None if that does not answer."""
        with suppress(OSError), closing(HTTPConnection(LOOPBACK, self.health, timeout=30)) as connection:
            connection.request("GET", path)
            return connection.getresponse().read().decode()
        return None


@contextmanager
def running_edge(
    folder: Path, addresses: Mapping[Any, str], engine_port: int, *, limit: int, cluster_limit: int, waker_port: int = 0
) -> Iterator[Edge]:
    """Run HAProxy before engines. The folder has their authority, and gets the log.

    `addresses` has a loopback address for each cluster's id and for `WAKER`, and may change meanwhile.
    """
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations(folder / "ca.pem")
    edge = Edge(free_port(), free_port(), free_port(), trust)
    variables = {
        "EDGE_PORT": str(edge.public),
        "CLUSTER_DOMAIN": "cluster.local",
        "MAX_CONNECTIONS": str(limit),
        "CLUSTER_CONNECTIONS": str(cluster_limit),
        "TOTAL_CONNECTIONS": str(limit + 700),
    }
    if waker_port:
        variables["WAKER"] = f"{WAKER}.{DOMAIN}:{waker_port}"
    with _name_server(addresses) as dns_port, (folder / "edge.log").open("w") as log:
        configuration = (CHECKOUT / "charts/flowplane/files/edge.cfg").read_text()
        for in_pod, here in {
            "parse-resolv-conf": f"nameserver only {LOOPBACK}:{dns_port}",
            'bind ":': f'bind "{LOOPBACK}:',
            "bind :26501": f"bind {LOOPBACK}:{edge.internal}",
            "bind :8404": f"bind {LOOPBACK}:{edge.health}",
            f"{LOOPBACK}:1080": f"{LOOPBACK}:{free_port()}",
            "int(26500)": f"int({engine_port})",
        }.items():
            assert in_pod in configuration
            configuration = configuration.replace(in_pod, here)
        (folder / "edge.cfg").write_text(configuration)
        command = [HAPROXY.program, "-db", "-f", str(folder / "edge.cfg")]
        subprocess.run([*command, "-c"], env=variables, stdout=log, check=True)
        with subprocess.Popen(command, env=variables, stdout=log) as process:
            try:
                wait_for(edge.read, seconds=60, what="The edge")
                yield edge
            finally:
                process.terminate()


@contextmanager
def _name_server(addresses: Mapping[Any, str]) -> Iterator[int]:
    class Answer(socketserver.DatagramRequestHandler):
        def handle(self) -> None:
            query = self.rfile.read()
            # The name ends with a zero, and is followed by its type and class.
            question = query[_DNS_HEADER_BYTES : query.index(0, _DNS_HEADER_BYTES) + 5]
            address = next((found for name, found in dict(addresses).items() if str(name).encode() in question), None)
            if address is None or question[-4:-2] != _TYPE_A:
                # The name does not exist.
                self.wfile.write(query[:2] + bytes.fromhex("8183 0001 0000 0000 0000") + question)
                return
            # A response with one question and one record, which is an IPv4 address for the question's name.
            header = query[:2] + bytes.fromhex("8180 0001 0001 0000 0000")
            record = bytes.fromhex("c00c 0001 0001 00000005 0004") + socket.inet_aton(address)
            self.wfile.write(header + question + record)

    with socketserver.UDPServer((LOOPBACK, 0), Answer) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
