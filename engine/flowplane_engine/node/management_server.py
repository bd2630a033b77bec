"""The management interface: HTTP for the control plane, on an address that only it reaches.

It responds with codes and numbers, and never with anything that a client of the engine has sent.
It does not use `node.server`, whose errors quote the request, and which cannot listen on a socket file.
"""

from __future__ import annotations

import asyncio
import json
import socket
import stat
from collections.abc import Awaitable, Callable, Mapping
from contextlib import chdir, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, cast
from urllib.parse import parse_qsl

from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import Process, Route, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.routes.table import RouteTable
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.option_values import Address

_MAX_HEAD_BYTES: Final = 8192
_BAD_REQUEST: Final = "bad_request"
_MAX_DIGITS: Final = 18
_READ_SECONDS: Final = 10.0


def json_response(content: object, status: HTTPStatus = HTTPStatus.OK) -> HttpResponse:
    """Return a JSON response."""
    return HttpResponse(status, json.dumps(content).encode() + b"\n")


NOT_READY: Final = json_response({"error": "not_ready"}, HTTPStatus.SERVICE_UNAVAILABLE)

Query = Mapping[str, str]
Routes = list[Route[Query]]


def declare_route(
    method: str, path: str, handler: Callable[[Query], Awaitable[HttpResponse]], *, since: str
) -> Route[Query]:
    """Return a route of the management interface, which takes no token. `since` is the first release that has it."""
    return Route(
        dialect=Dialect.MANAGEMENT,
        method=method,
        path=path,
        process=Process.NODE,
        since=Since(since),
        spread=Spread.OWN_CELL,
        handler=handler,
    )


def refuse_parameter(name: str) -> Refused:
    """Return the refusal of a parameter that is missing or wrong. Its detail is only the parameter's name."""
    return Refused(name, HTTPStatus.BAD_REQUEST, _BAD_REQUEST)


def read_number(query: Query, name: str, lowest: int = 0) -> int:
    """Return a parameter, or raise `Refused`."""
    text = query.get(name, "")
    if not text.isascii() or not text.isdigit() or len(text) > _MAX_DIGITS or int(text) < lowest:
        raise refuse_parameter(name)
    return int(text)


class ManagementServer:
    """Serves one request per connection."""

    def __init__(self, routes: Routes) -> None:
        self._table = RouteTable(Dialect.MANAGEMENT, routes)
        self._server: asyncio.Server | None = None
        self._socket_file: Path | None = None

    async def start(self, address: Address) -> None:
        """Listen on an address.

        Raises:
            CannotRun: the address is unavailable.
        """
        try:
            if address.socket is None:
                self._server = await asyncio.start_server(
                    self._serve, address.host, address.port, limit=_MAX_HEAD_BYTES
                )
            else:
                self._server = await asyncio.start_unix_server(
                    self._serve, sock=_open_socket(address.socket), limit=_MAX_HEAD_BYTES
                )
                self._socket_file = address.socket
        except OSError as error:
            reason = error.strerror or str(error)
            raise CannotRun(
                Problem.ADDRESS_NOT_AVAILABLE, f"The management interface cannot listen on {address}: {reason}."
            ) from error

    def stop(self) -> None:
        """Stop accepting requests."""
        if self._server is not None:
            self._server.close()
        if self._socket_file is not None:
            self._socket_file.unlink(missing_ok=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, TimeoutError):
            response = await self._handle_request(reader)
            head = (
                f"HTTP/1.1 {response.status.value} {response.status.phrase}\r\n"
                f"Content-Type: {response.content_type}\r\n"
                f"Content-Length: {len(response.body)}\r\nConnection: close\r\n\r\n"
            )
            writer.write(head.encode() + response.body)
            async with asyncio.timeout(_READ_SECONDS):
                await writer.drain()
        writer.close()

    async def _handle_request(self, reader: asyncio.StreamReader) -> HttpResponse:
        try:
            async with asyncio.timeout(_READ_SECONDS):
                head = await reader.readuntil(b"\r\n\r\n")
            method, target, version = head.split(b"\r\n", 1)[0].decode("ascii").split(" ")
            if not version.startswith("HTTP/1."):
                raise ValueError(version)
        except asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError:
            return json_response({"error": "bad_request"}, HTTPStatus.BAD_REQUEST)
        path = Dialect.MANAGEMENT.read_path(target)
        if found := self._table.find(method, path):
            query = dict(parse_qsl(target.partition("?")[2]))
            try:
                return cast("HttpResponse", await found.route.handler(query))
            except Refused as error:
                if error.title != _BAD_REQUEST:
                    raise
                return json_response({"error": "bad_request", "parameter": str(error)}, HTTPStatus.BAD_REQUEST)
        if self._table.list_methods(path):
            return json_response({"error": "method_not_allowed"}, HTTPStatus.METHOD_NOT_ALLOWED)
        return json_response({"error": "not_found"}, HTTPStatus.NOT_FOUND)


def _open_socket(path: Path) -> socket.socket:
    """Listen on a socket file that only this user can open. One that a killed node has left is replaced."""
    with suppress(FileNotFoundError):
        if stat.S_ISSOCK(path.stat().st_mode):
            path.unlink()
    listener = socket.socket(socket.AF_UNIX)
    try:
        # The name that a socket is bound to has 107 bytes at most.
        with chdir(path.parent):
            listener.bind(path.name)
        path.chmod(0o600)
    except OSError:
        listener.close()
        raise
    return listener
