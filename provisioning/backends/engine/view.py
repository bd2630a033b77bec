"""Sends one request to a cluster's view, at the endpoint that the cluster's clients use.

Paths, parameters and bodies are workflow state, so no error and no log line of this module repeats them.
"""

from __future__ import annotations

import http.client
import re
import time
from contextlib import closing
from http import HTTPStatus
from typing import Final

from urllib3 import BaseHTTPResponse
from urllib3.connection import HTTPSConnection
from urllib3.exceptions import HTTPError

from common import pools
from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.engine.endpoint import connect, was_closed_at_once

# A node gives up on its view after 11 s. The sum stays below the 30 s for which a database transaction may be idle.
TIMEOUTS: Final = RequestTimeouts(connect=3.0, read=12.0)
# The view sends at most 6 MiB.
MAX_RESPONSE_BYTES: Final = 8 * 1024 * 1024

# A node gives up on its view shortly before this client would, and that counts as a timeout too.
_TIMED_OUT_FRACTION: Final = 0.75
_CHUNK_BYTES: Final = 64 * 1024
_NETWORK_ERRORS: Final = (OSError, HTTPError, http.client.HTTPException)


class NoResponse(Exception):
    """The endpoint gave no usable response. With `was_sent`, the view may have carried the request out."""

    def __init__(self, reason: str, *, was_sent: bool) -> None:
        super().__init__(reason)
        self.was_sent = was_sent


class ClosedAtOnce(NoResponse):
    """The endpoint has closed a new connection, as a full node of a release before 1.10.0 does."""


class ViewClient:
    """A client of one endpoint. It follows no redirect, uses no HTTP proxy, and never sends a request twice."""

    def __init__(
        self,
        address: str,
        *,
        authority: str,
        timeouts: RequestTimeouts = TIMEOUTS,
        region: str = "",
        part: str = "view",
        edge: tuple[str, int] | None = None,
    ) -> None:
        """`address` is host:port, and `authority` the PEM certificates that may have signed the engine's.

        Each `part` of a cluster has its own slots and circuit breaker, because a node responds while its view hangs.
        `edge` is the host and port of a proxy that passes TLS through, if this process is not to resolve `address`.
        """
        self._address = address
        self._authority = authority
        self._timeouts = timeouts
        self._region = region
        self._edge = edge
        self._pool_target = f"{address} {part}"

    def request(
        self,
        method: str,
        target: str,
        *,
        token: str,
        body: bytes | None = None,
        idempotency_key: str = "",
        traceparent: str = "",
    ) -> NodeResponse:
        """Send a request to `target`, which is quoted and relative to /view/v1/. Raises `NoResponse`, `NoSlot`."""
        try:
            pools.enter(pools.CLUSTERS, target=self._pool_target, region=self._region, is_read=method == "GET")
        except pools.NotResponding:
            raise NoResponse(f"{self._address} was not called, because it has just timed out", was_sent=False) from None
        started = time.monotonic()
        try:
            response = self._send(method, target, token, body, idempotency_key, traceparent)
        except NoResponse as error:
            self._record_failure(started, self._timeouts.read if error.was_sent else self._timeouts.connect)
            raise
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._record_failure(started, self._timeouts.read)
        else:
            pools.record_outcome(self._pool_target, has_timed_out=False)
        return response

    def _record_failure(self, started: float, timeout_seconds: float) -> None:
        has_timed_out = time.monotonic() - started >= timeout_seconds * _TIMED_OUT_FRACTION
        pools.record_outcome(self._pool_target, has_timed_out=has_timed_out)

    def _send(
        self, method: str, target: str, token: str, body: bytes | None, idempotency_key: str, traceparent: str
    ) -> NodeResponse:
        headers = {"Host": self._address, "Authorization": f"Bearer {token}", "Accept": "application/json"}
        if idempotency_key:
            headers["Idempotency-Key"] = idempotency_key
        # The engine ignores an invalid value, but some could not even be sent.
        if re.fullmatch("[!-~]{55,512}", traceparent):
            headers["traceparent"] = traceparent
        if body is not None:
            headers["Content-Type"] = "application/json"
        # A connection of its own: one from a pool may be half closed, and then a repair's outcome would be unknown.
        with closing(self._connect()) as connection:
            deadline = time.monotonic() + self._timeouts.read
            connection.timeout = self._timeouts.read
            try:
                connection.request(method, f"/view/v1/{target}", body, headers, preload_content=False)
                with connection.getresponse() as response:
                    is_replay = "Idempotent-Replay" in response.headers
                    return NodeResponse(response.status, _read_body(response, deadline), is_replay)
            except _NETWORK_ERRORS as error:
                # The error's text may quote the request or the response.
                raise NoResponse(f"{self._address} did not respond: {type(error).__name__}", was_sent=True) from None

    def _connect(self) -> HTTPSConnection:
        try:
            return connect(self._address, authority=self._authority, seconds=self._timeouts.connect, edge=self._edge)
        except _NETWORK_ERRORS as error:
            kind = ClosedAtOnce if was_closed_at_once(error) else NoResponse
            raise kind(f"cannot connect to {self._address}: {error}", was_sent=False) from None


def _read_body(response: BaseHTTPResponse, deadline: float) -> bytes:
    body = bytearray()
    while chunk := response.read1(_CHUNK_BYTES, decode_content=False):
        body += chunk
        if len(body) > MAX_RESPONSE_BYTES:
            raise NoResponse(f"the response has more than {MAX_RESPONSE_BYTES} bytes", was_sent=True)
        if time.monotonic() > deadline:
            raise TimeoutError
    return bytes(body)
