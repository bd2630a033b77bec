"""A fault-injecting proxy in front of a real API server.

Requests that match no fault are forwarded unchanged, and so are their responses.
"""

from __future__ import annotations

import base64
import http.client
import json
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml
from urllib3.util import wait_for_read

HANG_SECONDS = 120.0
HOP_BY_HOP = frozenset({"connection", "transfer-encoding", "content-length", "host", "accept-encoding"})


@dataclass(frozen=True)
class ProxiedRequest:
    """A request that the proxy received, with its arrival time."""

    method: str
    path: str
    body: bytes
    at: float

    @property
    def is_watch(self) -> bool:
        return "watch=true" in self.path

    @property
    def is_write(self) -> bool:
        return self.method != "GET"

    def concerns(self, plural: str) -> bool:
        """Return whether the request is for objects of this kind."""
        return plural in urlsplit(self.path).path.split("/")


@dataclass(frozen=True)
class ProxiedResponse:
    """A complete response from the API server."""

    status: int
    headers: Mapping[str, str]
    body: bytes


Event = dict[str, Any]
Behaviour = Callable[["ProxyHandler"], None]


@dataclass
class Fault:
    """A behaviour that applies to matching requests.

    Attributes:
        times: the maximum number of requests to affect, or None for no limit.
        hits: the requests affected so far.
    """

    matches: Callable[[ProxiedRequest], bool]
    behaviour: Behaviour
    times: int | None = None
    hits: list[ProxiedRequest] = field(default_factory=list)

    def applies_to(self, request: ProxiedRequest) -> bool:
        return (self.times is None or len(self.hits) < self.times) and self.matches(request)


class Proxy(ThreadingHTTPServer):
    """Proxies one API server for one test."""

    daemon_threads = True
    # Reflectors, reconciliations and tests together open about forty connections at once.
    request_queue_size = 128

    def __init__(self, upstream: Path) -> None:
        super().__init__(("127.0.0.1", 0), ProxyHandler)
        content = yaml.safe_load(upstream.read_text())
        cluster = content["clusters"][0]["cluster"]
        self.host = urlsplit(cluster["server"]).netloc
        authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
        self.trust = ssl.create_default_context(cadata=authority)
        self.requests: list[ProxiedRequest] = []
        self.stopped = threading.Event()
        self.handlers: set[ProxyHandler] = set()
        self._lock = threading.Lock()
        self._faults: list[Fault] = []

    @property
    def port(self) -> int:
        return int(self.server_address[1])

    @contextmanager
    def inject(
        self,
        behaviour: Behaviour,
        matches: Callable[[ProxiedRequest], bool] = lambda _: True,
        *,
        times: int | None = None,
    ) -> Iterator[Fault]:
        """Inject a fault for the duration of the block."""
        fault = Fault(matches, behaviour, times)
        with self._lock:
            self._faults.append(fault)
        try:
            yield fault
        finally:
            with self._lock:
                self._faults.remove(fault)

    @contextmanager
    def outage(self) -> Iterator[Fault]:
        """Drop all open connections, and all new requests for the duration of the block."""
        with self.inject(disconnect) as fault:
            for handler in tuple(self.handlers):
                handler.disconnect()
            yield fault

    def route(self, request: ProxiedRequest) -> Behaviour:
        """Record a request and return the behaviour that applies to it."""
        with self._lock:
            self.requests.append(request)
            for fault in self._faults:
                if fault.applies_to(request):
                    fault.hits.append(request)
                    return fault.behaviour
        return forward


class ProxyHandler(BaseHTTPRequestHandler):
    """Handles one client connection."""

    protocol_version = "HTTP/1.1"
    # Otherwise each body waits 40 ms for the client to acknowledge the headers.
    disable_nagle_algorithm = True
    server: Proxy
    current_request: ProxiedRequest

    def setup(self) -> None:
        """Register the connection."""
        super().setup()
        # It connects on demand, and is kept: a TLS handshake costs more than most requests.
        self._upstream = http.client.HTTPSConnection(self.server.host, timeout=HANG_SECONDS, context=self.server.trust)
        self.server.handlers.add(self)

    def finish(self) -> None:
        """Unregister the connection and flush it, unless the client has disconnected."""
        self.server.handlers.discard(self)
        self._upstream.close()
        with suppress(OSError):
            super().finish()

    def _handle(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.current_request = ProxiedRequest(self.command, self.path, body, time.monotonic())
        try:
            self.server.route(self.current_request)(self)
        except OSError, http.client.HTTPException:
            # The client or the upstream server has disconnected.
            self.close_connection = True

    do_GET = do_POST = do_PATCH = do_PUT = do_DELETE = _handle  # noqa: N815 - the base class requires these names

    @contextmanager
    def upstream(self) -> Iterator[http.client.HTTPResponse]:
        """Send the request upstream and keep the response open."""
        connection, response = self._upstream, None
        # An idle connection is readable only if the API server has closed it.
        if connection.sock and wait_for_read(connection.sock, timeout=0):
            connection.close()
        headers = {name: value for name, value in self.headers.items() if name.lower() not in HOP_BY_HOP}
        try:
            connection.request(
                self.current_request.method, self.current_request.path, self.current_request.body or None, headers
            )
            response = connection.getresponse()
            yield response
        finally:
            if response is None or not response.isclosed():
                connection.close()

    def fetch(self) -> ProxiedResponse:
        """Send the request upstream and return the complete response."""
        with self.upstream() as response:
            return ProxiedResponse(response.status, dict(response.getheaders()), response.read())

    def respond(self, response: ProxiedResponse) -> None:
        """Send a complete response to the client."""
        self.send_response(response.status)
        for name, value in response.headers.items():
            if name.lower() not in {*HOP_BY_HOP, "date", "server"}:
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body)

    def stream(self, transform: Callable[[Iterable[Event]], Iterable[Event]]) -> None:
        """Stream a watch's events to the client through `transform`."""
        with self.upstream() as response:
            if response.status >= 400:
                self.respond(ProxiedResponse(response.status, dict(response.getheaders()), response.read()))
                return
            self.send_response(response.status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Transfer-Encoding", "chunked")
            self.end_headers()
            self.wfile.flush()
            for event in transform(json.loads(line) for line in response if line.strip()):
                line = json.dumps(event).encode() + b"\n"
                self.wfile.write(b"%x\r\n%b\r\n" % (len(line), line))
                self.wfile.flush()
            self.wfile.write(b"0\r\n\r\n")

    def disconnect(self) -> None:
        """Close the connection without a response."""
        self.close_connection = True
        with suppress(OSError):  # the client closed it first
            self.connection.shutdown(socket.SHUT_RDWR)

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


# --- Behaviours -------------------------------------------------------------------------------------------------------


def forward(handler: ProxyHandler) -> None:
    """Forward the request unchanged."""
    if handler.current_request.is_watch:
        handler.stream(iter)
    else:
        handler.respond(handler.fetch())


def delay(seconds: float) -> Behaviour:
    """Forward the request after a delay."""

    def behaviour(handler: ProxyHandler) -> None:
        handler.server.stopped.wait(seconds)
        forward(handler)

    return behaviour


def refuse(status: int, reason: str = "", **headers: str) -> Behaviour:
    """Return an error without forwarding the request."""
    status_object = {"kind": "Status", "apiVersion": "v1", "code": status, "reason": reason, "message": reason}
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    return lambda handler: handler.respond(ProxiedResponse(status, named, json.dumps(status_object).encode()))


def drop_response(handler: ProxyHandler) -> None:
    """Forward the request, but drop the response."""
    handler.fetch()
    handler.disconnect()


def hang(handler: ProxyHandler) -> None:
    """Accept the request and never respond."""
    handler.server.stopped.wait(HANG_SECONDS)
    handler.disconnect()


def disconnect(handler: ProxyHandler) -> None:
    """Close the connection without forwarding the request."""
    handler.disconnect()


def mute(handler: ProxyHandler) -> None:
    """Keep a watch open without sending any events."""
    handler.stream(lambda _: _no_events(handler.server.stopped))


def transform_events(transform: Callable[[Iterable[Event]], Iterable[Event]]) -> Behaviour:
    """Pass a watch's events through a function."""
    return lambda handler: handler.stream(transform)


def record(responses: dict[str, ProxiedResponse]) -> Behaviour:
    """Forward the request and store the response by path."""

    def behaviour(handler: ProxyHandler) -> None:
        responses[handler.current_request.path] = handler.fetch()
        handler.respond(responses[handler.current_request.path])

    return behaviour


def replay(responses: Mapping[str, ProxiedResponse]) -> Behaviour:
    """Replay the stored response for the path, or forward the request if there is none."""

    def behaviour(handler: ProxyHandler) -> None:
        old = responses.get(handler.current_request.path)
        if old is None:
            forward(handler)
        else:
            handler.respond(old)

    return behaviour


def _no_events(stopped: threading.Event) -> Iterator[Event]:
    stopped.wait(HANG_SECONDS)
    yield from ()


# --- Setup ------------------------------------------------------------------------------------------------------------


@contextmanager
def proxied(upstream: Path) -> Iterator[Proxy]:
    """Run a proxy for the API server in this kubeconfig."""
    proxy = Proxy(upstream)
    thread = threading.Thread(target=proxy.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True)
    thread.start()
    try:
        yield proxy
    finally:
        proxy.stopped.set()
        proxy.shutdown()
        proxy.server_close()
        thread.join()


def write_proxy_kubeconfig(proxy: Proxy, upstream: Path, path: Path) -> Path:
    """Write a kubeconfig that points to the proxy and uses the upstream kubeconfig's credentials."""
    content = yaml.safe_load(upstream.read_text())
    content["clusters"] = [
        {"name": cluster["name"], "cluster": {"server": f"http://127.0.0.1:{proxy.port}"}}
        for cluster in content["clusters"]
    ]
    path.write_text(yaml.safe_dump(content))
    return path
