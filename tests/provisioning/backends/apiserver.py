"""A fake API server for failures that are hard to trigger in a real one: errors, timeouts and expired versions.

It serves scripted responses over a real connection.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.settings import RequestBudget

HANG_SECONDS = 30.0


@dataclass(frozen=True)
class Reply:
    """A scripted response. `lines` are streamed as events, and `hangs` keeps the connection open afterwards."""

    status: int = 200
    body: Any = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    lines: tuple[dict[str, Any], ...] | None = None
    hangs: bool = False


@dataclass(frozen=True)
class RecordedRequest:
    """A request that the server received."""

    method: str
    path: str
    authorization: str
    content_type: str
    body: bytes


class ScriptedServer(ThreadingHTTPServer):
    """Serves its replies in order and repeats the last one. A path that matches `by_path` gets a fixed reply."""

    daemon_threads = True

    def __init__(self, script: tuple[Reply, ...], by_path: Mapping[str, Reply]) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.script, self.by_path = list(script), by_path
        self.requests: list[RecordedRequest] = []
        self.stopped = threading.Event()

    @property
    def port(self) -> int:
        return int(self.server_address[1])

    def next(self, path: str) -> Reply:
        matches = [reply for part, reply in self.by_path.items() if part in path]
        if matches:
            return matches[0]
        return self.script.pop(0) if len(self.script) > 1 else self.script[0]


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # Otherwise each body waits 40 ms for the client to acknowledge the headers.
    disable_nagle_algorithm = True
    server: ScriptedServer

    def _respond(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        self.server.requests.append(
            RecordedRequest(
                self.command,
                self.path,
                self.headers.get("Authorization", ""),
                self.headers.get("Content-Type", ""),
                self.rfile.read(length),
            )
        )
        reply = self.server.next(self.path)
        self.send_response(reply.status)
        for name, value in reply.headers.items():
            self.send_header(name, value)
        if reply.lines is None:
            body = reply.body if isinstance(reply.body, bytes) else json.dumps(reply.body).encode()
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
            return
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        for line in reply.lines:
            event = json.dumps(line).encode() + b"\n"
            self.wfile.write(b"%x\r\n%b\r\n" % (len(event), event))
        self.wfile.flush()
        if reply.hangs:
            self.server.stopped.wait(HANG_SECONDS)
        self.wfile.write(b"0\r\n\r\n")

    do_GET = do_POST = do_PATCH = do_DELETE = _respond  # noqa: N815 - the base class requires these names

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


@contextmanager
def scripted(*script: Reply, by_path: Mapping[str, Reply] | None = None) -> Iterator[ScriptedServer]:
    """Run a `ScriptedServer` for the duration of the block."""
    server = ScriptedServer(script, by_path or {})
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True)
    thread.start()
    yield server
    server.stopped.set()
    server.shutdown()
    server.server_close()
    thread.join()


def kubeconfig(folder: Path, port: int, token: str = "first") -> Path:
    """Write a kubeconfig for the server on this port."""
    path = folder / "kubeconfig.yaml"
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "only",
        "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
        "clusters": [{"name": "only", "cluster": {"server": f"http://127.0.0.1:{port}"}}],
        "users": [{"name": "only", "user": {"token": token}}],
    }
    path.write_text(yaml.safe_dump(content))
    return path


def client_of(path: Path, throttle: Throttle | None = None) -> Api:
    """Return a client that loads its credentials from this kubeconfig."""
    return Api(lambda: connect(path), throttle or Throttle(RequestBudget()))
