"""Resource limits for the server, a connection and a call."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_shared.client_limits import ClientLimit

MEGABYTE: Final = 1024 * 1024
# While the server has buffered this much, it takes no file and sends no large one.
BUFFERED_FILES_BYTES: Final = 32 * MEGABYTE
# Bursts are allowed: unused rate accumulates for up to this many seconds.
_BURST_SECONDS: Final = 10


@dataclass(frozen=True, slots=True)
class Limits:
    """Bounds within which clients are served; past one, a call or a connection is refused at once."""

    connections: int = 1_000
    # Further ones, which only Flowplane may keep.
    reserved_connections: int = 100
    # Concurrent calls.
    streams_per_connection: int = 1_000
    # One decompressed request. By default, clients have the same limit for responses.
    message_bytes: int = 4 * MEGABYTE
    # The headers of one call, counted as HTTP/2 does: 32 more for each header.
    header_bytes: int = 16 * 1024

    # Incomplete requests, and responses that the client has not read.
    buffered_bytes_per_connection: int = 64 * MEGABYTE
    buffered_bytes: int = 512 * MEGABYTE

    # Calls that the client cancels. A burst of ten times as many is accepted after ten quiet seconds.
    resets_per_second: int = 500
    # PING, WINDOW_UPDATE and other frames that advance no call, beyond those that acknowledge responses.
    control_frames_per_second: int = 5_000

    # From the connection's beginning to the end of the TLS handshake, and from there to the first HTTP/2 frame.
    handshake_seconds: float = 10
    # From the headers of a call to the end of its request.
    request_seconds: float = 60
    # A connection without any call is closed after this long.
    idle_seconds: float = 300
    # A client with calls in progress is pinged after this long without traffic, and has as long to respond.
    keepalive_seconds: float = 30


class ByteBudget:
    """Counts the bytes buffered for clients against a limit and the overall limit."""

    __slots__ = ("_limit", "_parent", "used")

    def __init__(self, limit: int, parent: ByteBudget | None = None) -> None:
        self.used = 0
        self._limit = limit
        self._parent = parent

    @property
    def used_by_all(self) -> int:
        """What the whole server has buffered."""
        return (self._parent or self).used

    def reserve(self, size: int) -> bool:
        """Count more bytes, unless a limit forbids it."""
        if self.used + size > self._limit or (self._parent is not None and not self._parent.reserve(size)):
            REFUSED_CLIENTS.note(ClientLimit.BUFFERS)
            return False
        self.used += size
        return True

    def release(self, size: int) -> None:
        """Release reserved bytes."""
        self.used -= size
        if self._parent is not None:
            self._parent.release(size)


class RateLimit:
    """Limits the average number of events per second."""

    __slots__ = ("_capacity", "_counted_at", "_per_second", "_remaining")

    def __init__(self, per_second: int, now: float) -> None:
        self._per_second = per_second
        self._capacity = float(per_second * _BURST_SECONDS)
        self._remaining = self._capacity
        self._counted_at = now

    def allows(self, now: float, count: int = 1) -> bool:
        """Count one or more events and return whether they are within the limit."""
        self._remaining = min(self._capacity, self._remaining + (now - self._counted_at) * self._per_second) - count
        self._counted_at = now
        return self._remaining >= 0
