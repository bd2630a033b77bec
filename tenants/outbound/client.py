"""Sends one request to an address that it has checked. It follows no redirect, and bounds size and total time."""

from __future__ import annotations

import json
import os
import socket
import ssl
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import lru_cache
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse, IncompleteRead
from typing import Any

import certifi
from django.conf import settings
from requests.utils import get_environ_proxies

from common import __version__, pools
from common.errors import InvalidRequest, Temporary
from common.tls_clients import make_client_context
from flowplane_shared.addresses import Target, check_url, parse_url, resolve_allowed
from flowplane_shared.connecting import connect_first
from flowplane_shared.proxy import UNREACHABLE, Proxy, ProxyFailed, check_tunnel

MAX_URL_LENGTH = 2000
_CONNECT_SECONDS = 4.0


class OutboundFailed(Temporary):
    """A customer's server gave no usable response. The message quotes neither the response nor the URL's path."""


@dataclass(frozen=True, slots=True)
class Response:
    """The names of the `headers` are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes


def clean_url(url: str, *, field: str = "url", allows_http: bool = False) -> str:
    """Check a URL before it is stored, without a lookup. Raises `InvalidRequest`."""
    url = url.strip()
    if len(url) > MAX_URL_LENGTH:
        raise InvalidRequest(f"The URL can have at most {MAX_URL_LENGTH} characters.", field=field)
    try:
        check_url(url, _networks(), allows_http=allows_http)
    except ValueError as error:
        raise InvalidRequest(str(error), field=field) from None
    return url


def origin_of(url: str) -> str:
    """Return the part of a clean URL that is no secret."""
    return parse_url(url, allows_http=True).origin


def fetch_json(url: str, *, headers: Mapping[str, str] | None = None, seconds: float = 5) -> dict[str, Any]:
    """Get a JSON object. Raises `OutboundFailed`."""
    response = send("GET", url, headers={"Accept": "application/json", **(headers or {})}, seconds=seconds)
    return read_json(response, origin_of(url))


def read_json(response: Response, server: str) -> dict[str, Any]:
    """Return the JSON object of a successful response. Raises `OutboundFailed`, which names the `server`."""
    if response.status != HTTPStatus.OK:
        raise OutboundFailed(f"{server} responded with status {response.status}.")
    with suppress(ValueError, RecursionError):
        content = json.loads(response.body)
        if isinstance(content, dict):
            return content
    raise OutboundFailed(f"{server} did not respond with a JSON object.")


def send(
    method: str | None,
    url: str,
    *,
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    seconds: float = 5,
    max_bytes: int = 512 * 1024,
) -> Response:
    """Return the response, whatever its status. With `max_bytes` 0, its body is not read. Raises `OutboundFailed`.

    A URL without TLS reaches only the networks that the operator has allowed.
    Without a `method`, this only connects and checks the certificate, and the status is 0.
    """
    try:
        target = check_url(url, _networks(), allows_http=True)
    except ValueError as error:
        raise OutboundFailed(str(error)) from None
    pools.enter(pools.OUTSIDE_SERVERS)
    deadline = time.monotonic() + seconds
    fields = {"Host": target.authority, "User-Agent": f"flowplane/{__version__}", "Connection": "close"}
    fields = {name: value for name, value in fields.items() if name.lower() not in (headers or {})}
    try:
        with ExitStack() as stack:
            connection = stack.enter_context(closing(HTTPConnection(target.host, target.port)))
            connection.sock = _open(target, deadline, stack)
            if method is None:
                return Response(0, {}, b"")
            connection.request(method, target.path, body, {**fields, **(headers or {})})
            response = stack.enter_context(connection.getresponse())
            content = b""
            if max_bytes:
                content = response.read(max_bytes + 1)
                # With a size, `read` does not report a body that ends before its announced length.
                if response.length and len(content) <= max_bytes:
                    raise IncompleteRead(content)
            # What the deadline has cut off can look complete.
            _seconds_until(deadline)
    except ssl.SSLCertVerificationError:
        raise OutboundFailed(f"{target.origin} has an untrusted or expired certificate, or another host's.") from None
    except OSError, HTTPException, ValueError:
        if time.monotonic() >= deadline:
            raise OutboundFailed(f"{target.origin} did not respond within {seconds:g} s.") from None
        raise OutboundFailed(f"{target.origin} closed the connection, or speaks another protocol.") from None
    if len(content) > max_bytes:
        raise OutboundFailed(f"{target.origin} responded with more than {max_bytes} bytes.")
    return Response(response.status, {name.lower(): value for name, value in response.getheaders()}, content)


def _networks() -> list[str]:
    return [str(network) for network in settings.OUTBOUND_PRIVATE_NETWORKS]


def _seconds_until(deadline: float) -> float:
    if (seconds := deadline - time.monotonic()) <= 0:
        raise TimeoutError
    return seconds


def _find_proxy(target: Target) -> Proxy:
    proxy: Proxy = settings.OUTBOUND_PROXY
    if proxy.host or not target.is_encrypted:
        return proxy
    try:
        return Proxy.parse(get_environ_proxies(target.origin).get("https", ""))
    except ValueError as error:
        raise OutboundFailed(f"An operator must correct HTTPS_PROXY. {error}") from None


def _open(target: Target, deadline: float, stack: ExitStack) -> socket.socket:
    proxy = _find_proxy(target)
    failure = f"{target.origin} accepts no connection, or a firewall is in the way."
    is_by_name = proxy.resolves(target.host, is_encrypted=target.is_encrypted)
    addresses = [target.host] if is_by_name else _resolve(target, deadline)

    def connect(address: str) -> tuple[socket.socket, ExitStack]:
        nonlocal failure
        with ExitStack() as own:
            if not proxy.carries(target.host, address, is_encrypted=target.is_encrypted):
                return _connect(address, target.port, deadline, own), own.pop_all()
            try:
                return _tunnel(proxy, address, target.port, deadline, own), own.pop_all()
            except ProxyFailed as error:
                failure = str(error)
                raise

    try:
        stream, cleanup = connect_first(addresses, connect, lambda it: it[1].close(), _seconds_until(deadline))
    except OSError:
        _seconds_until(deadline)
        raise OutboundFailed(failure) from None
    stack.enter_context(cleanup)
    if not target.is_encrypted:
        return stream
    return _load_tls(os.environ.get("SSL_CERT_FILE")).wrap_socket(stream, server_hostname=target.host.rstrip("."))


def _resolve(target: Target, deadline: float) -> list[str]:
    found: Future[list[str]] = Future()

    def look_up() -> None:
        found.set_result(resolve_allowed(target.host, target.port, _networks(), is_encrypted=target.is_encrypted))

    # A lookup has no timeout of its own.
    threading.Thread(target=look_up, daemon=True).start()
    if addresses := found.result(_seconds_until(deadline)):
        return addresses
    raise OutboundFailed(f"{target.host} is unknown, or its address is not public. An operator can allow its network.")


def _connect(host: str, port: int, deadline: float, stack: ExitStack) -> socket.socket:
    timeout = min(_CONNECT_SECONDS, _seconds_until(deadline))
    stream = stack.enter_context(socket.create_connection((host, port), timeout))
    stream.settimeout(_seconds_until(deadline))
    # That timeout starts again with each byte. The timer needs a duplicate, because TLS takes the socket over.
    timer = threading.Timer(_seconds_until(deadline), _shut_down, [stack.enter_context(stream.dup())])
    timer.start()
    stack.callback(timer.join)
    stack.callback(timer.cancel)
    return stream


def _shut_down(stream: socket.socket) -> None:
    with suppress(OSError):
        stream.shutdown(socket.SHUT_RDWR)


def _tunnel(proxy: Proxy, address: str, port: int, deadline: float, stack: ExitStack) -> socket.socket:
    try:
        stream = _connect(proxy.host, proxy.port, deadline, stack)
        stream.sendall(proxy.make_request(address, port))
        with HTTPResponse(stream, method="CONNECT") as response:
            response.begin()
    except OSError, HTTPException:
        raise ProxyFailed(UNREACHABLE) from None
    check_tunnel(response.status)
    return stream


@lru_cache(maxsize=1)
def _load_tls(ca_file: str | None) -> ssl.SSLContext:
    """Trust the public CAs, and the operator's or else the system's."""
    context = make_client_context(ca_file)
    context.load_verify_locations(certifi.where())
    return context
