"""Sends one request to a cluster's view, at the endpoint that the cluster's clients use.

Paths, parameters and bodies are workflow state, so no error and no log line of this module repeats them.
"""

from __future__ import annotations

import http.client
import time
from contextlib import closing
from typing import Final

from urllib3 import BaseHTTPResponse
from urllib3.connection import HTTPSConnection
from urllib3.exceptions import HTTPError

from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.engine.endpoint import connect

# A node gives up on its view after 11 s. The sum stays below the 30 s for which a database transaction may be idle.
TIMEOUTS: Final = RequestTimeouts(connect=3.0, read=12.0)
# The view sends at most 6 MiB.
MAX_RESPONSE_BYTES: Final = 8 * 1024 * 1024

_CHUNK_BYTES: Final = 64 * 1024
_NETWORK_ERRORS: Final = (OSError, HTTPError, http.client.HTTPException)


class NoResponse(Exception):
    """The endpoint gave no usable response. With `was_sent`, the view may have carried the request out."""

    def __init__(self, reason: str, *, was_sent: bool) -> None:
        super().__init__(reason)
        self.was_sent = was_sent


class ViewClient:
    """A client of one endpoint. It follows no redirect, uses no proxy, and never sends a request twice."""

    def __init__(self, address: str, *, authority: str, timeouts: RequestTimeouts = TIMEOUTS) -> None:
        """`address` is host:port, and `authority` the PEM certificates that may have signed the engine's."""
        self._address = address
        self._authority = authority
        self._timeouts = timeouts

    def request(self, method: str, target: str, *, token: str, body: bytes | None = None) -> NodeResponse:
        """Send a request to `target`, which is quoted and relative to /view/v1/. Raises `NoResponse`."""
        headers = {"Host": self._address, "Authorization": f"Bearer {token}", "Accept": "application/json"}
        if body is not None:
            headers["Content-Type"] = "application/json"
        # A connection of its own: one from a pool may be half closed, and then a repair's outcome would be unknown.
        with closing(self._connect()) as connection:
            deadline = time.monotonic() + self._timeouts.read
            connection.timeout = self._timeouts.read
            try:
                connection.request(method, f"/view/v1/{target}", body, headers, preload_content=False)
                with connection.getresponse() as response:
                    return NodeResponse(response.status, _read_body(response, deadline))
            except _NETWORK_ERRORS as error:
                # The error's text may quote the request or the response.
                raise NoResponse(f"{self._address} did not respond: {type(error).__name__}", was_sent=True) from None

    def _connect(self) -> HTTPSConnection:
        try:
            return connect(self._address, authority=self._authority, seconds=self._timeouts.connect)
        except _NETWORK_ERRORS as error:
            raise NoResponse(f"cannot connect to {self._address}: {error}", was_sent=False) from None


def _read_body(response: BaseHTTPResponse, deadline: float) -> bytes:
    body = bytearray()
    while chunk := response.read1(_CHUNK_BYTES, decode_content=False):
        body += chunk
        if len(body) > MAX_RESPONSE_BYTES:
            raise NoResponse(f"the response has more than {MAX_RESPONSE_BYTES} bytes", was_sent=True)
        if time.monotonic() > deadline:
            raise TimeoutError
    return bytes(body)
