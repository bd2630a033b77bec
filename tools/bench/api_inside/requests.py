"""Build a request and send it straight to the WSGI handler."""

from __future__ import annotations

import io
import json
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from uuid import uuid4

from django.conf import settings
from django.core.handlers.wsgi import WSGIHandler

from provisioning.domain.releases import CURRENT_RELEASE
from tools.bench.api_inside.inputs import Caller, PagePosition

PRODUCT, BARE = "/api/v1/clusters", "/bare/clusters"


@dataclass(frozen=True)
class TimedResponse:
    """A response with its wall and CPU time."""

    status: int
    body: bytes
    seconds: float
    cpu_seconds: float


@dataclass(frozen=True)
class BenchRequest:
    """One request."""

    method: str
    path: str
    caller: Caller
    body: Mapping[str, Any] | None = None
    headers: tuple[tuple[str, str], ...] = ()
    by_session: bool = False

    def environ(self) -> dict[str, Any]:
        """Return the WSGI environ."""
        path, _, query = self.path.partition("?")
        raw = json.dumps(self.body).encode() if self.body is not None else b""
        auth_headers = {"HTTP_AUTHORIZATION": f"Bearer {self.caller.token}"}
        if self.by_session:
            csrf = "c" * 32
            cookies = f"{settings.SESSION_COOKIE_NAME}={self.caller.session}; {settings.CSRF_COOKIE_NAME}={csrf}"
            auth_headers = {"HTTP_COOKIE": cookies, "HTTP_X_CSRFTOKEN": csrf}
        return {
            "REQUEST_METHOD": self.method,
            "SCRIPT_NAME": "",
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "SERVER_NAME": "localhost",
            "SERVER_PORT": "80",
            "SERVER_PROTOCOL": "HTTP/1.1",
            "REMOTE_ADDR": "127.0.0.1",
            "HTTP_HOST": "localhost",
            "HTTP_ACCEPT": "application/json",
            "CONTENT_TYPE": "application/json" if raw else "",
            "CONTENT_LENGTH": str(len(raw)) if raw else "",
            "wsgi.url_scheme": "http",
            "wsgi.input": io.BytesIO(raw),
            "wsgi.errors": sys.stderr,
            **auth_headers,
            **{f"HTTP_{name.upper().replace('-', '_')}": value for name, value in self.headers},
        }


def send(application: WSGIHandler, request: BenchRequest) -> TimedResponse:
    """Call the application. Its database connection stays open, as in the web process."""
    statuses: list[str] = []

    def start(status: str, _headers: Any, _error: Any = None) -> Callable[[bytes], object]:
        statuses.append(status)
        return bytes

    environ = request.environ()
    started, used = time.perf_counter(), time.process_time()
    chunks: Any = application(environ, start)
    body = b"".join(chunks)
    chunks.close()
    cpu_seconds, seconds = time.process_time() - used, time.perf_counter() - started
    response = TimedResponse(int(statuses[0].split()[0]), body, seconds, cpu_seconds)
    expected = HTTPStatus.OK
    if request.method == "POST":
        expected = HTTPStatus.ACCEPTED if request.path.startswith(PRODUCT) else HTTPStatus.CREATED
    if response.status != expected:
        raise SystemExit(f"{request.method} {request.path} returned {response.status}: {response.body.decode()}")
    return response


def create_request(path: str, caller: Caller, **options: Any) -> BenchRequest:
    """Return a request that creates a cluster with a unique name."""
    body = {"name": uuid4().hex, "stage": "dev", "region": "local", "plan_type": "small", "channel": "stable"}
    return BenchRequest("POST", path, caller, {**body, "release": CURRENT_RELEASE}, **options)


def list_request(path: str, caller: Caller, position: PagePosition, **options: Any) -> BenchRequest:
    """Return a request for a page of fifty clusters."""
    query = (f"?cursor={position.cursor}" if position.cursor else "") if path == PRODUCT else f"?page={position.number}"
    return BenchRequest("GET", path + query, caller, **options)
