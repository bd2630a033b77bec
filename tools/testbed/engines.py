"""A fake management interface that reports every simulated engine as serving.

This is a standalone script that uses only the standard library. A route in the testbed makes all simulated pod
addresses local, so this one server receives the `pods/proxy` requests for every pod. The client is
`provisioning/backends/engine/node.py`.
"""

from __future__ import annotations

import ipaddress
import json
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT = 9600
RESPONSES = {
    "/healthz": {"alive": True},
    "/readyz": {"ready": True},
    # The layout is not known here. Flowplane counts no more partitions than a cluster has.
    "/status": {"state": "serving", "reason": "", "keeps_previous": False, "healthy_partitions": 32},
}


class SimulatedEngineHandler(BaseHTTPRequestHandler):
    """A handler for any simulated engine. Keep-alive stays off, or hundreds of pods would hold connections open."""

    def do_GET(self) -> None:
        """Send the same response for every pod."""
        response = RESPONSES.get(self.path.partition("?")[0])
        content = json.dumps(response or {"error": "Not supported by a simulated engine."}).encode()
        self.send_response(200 if response else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, format: str, *arguments: object) -> None:  # noqa: A002 - the standard library's name
        """Suppress the request log, which would have thousands of lines."""


class SimulatedEngineServer(ThreadingHTTPServer):
    """A server that accepts connections only to simulated pod addresses."""

    # Each control plane of a testbed runs an identical server.
    allow_reuse_port = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, network: str) -> None:
        self._network = ipaddress.ip_network(network, strict=False)
        super().__init__(("0.0.0.0", PORT), SimulatedEngineHandler)

    def verify_request(self, request: socket.socket | tuple[bytes, socket.socket], client_address: object) -> bool:
        """Reject connections that are not addressed to a simulated pod."""
        assert isinstance(request, socket.socket)
        return ipaddress.ip_address(request.getsockname()[0]) in self._network


if __name__ == "__main__":
    SimulatedEngineServer(sys.argv[1]).serve_forever()
