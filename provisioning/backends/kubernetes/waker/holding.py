"""Answers the edge, which comes here only when an engine has refused a connection.

HAProxy names the engine's address in a SOCKS4 request. The waker never carries a connection. If it rejects the request,
HAProxy tries the engine again. If it grants the request and closes, HAProxy disconnects the client.

The edge also asks here whether wakes work, and passes the answer on to the control plane's alert.
"""

from __future__ import annotations

import asyncio
import socket
import time
from collections.abc import Callable
from contextlib import closing, suppress

from provisioning.backends.kubernetes.waker.engines import Engine, Engines

MAX_HELD_FOR_CLUSTER = 100
# The rest of the limit is kept for each cluster's first connections, so that busy clusters cannot crowd out a sleeper.
_SHARED_PART = 0.75
_FIRST_CONNECTIONS = 5
# Below HAProxy's `timeout connect`.
_HOLD_SECONDS = 4.0
# A Service takes a moment to follow its pod. Each answer uses up one of HAProxy's retries, so later ones come slowly.
_SERVICE_LAG_SECONDS = 1.5
_SHORT_PAUSE_SECONDS = 0.15
_PAUSE_SECONDS = 1.0
# A pod that is still ready after this time refuses on purpose, as in a move. Its clients should look up its name again.
_MAX_REFUSING_SECONDS = 10.0

_CONNECT = b"\x04\x01"
_HEAD_BYTES = 8
_HEALTH_CHECK = b"healthy?"
_TRY_AGAIN = b"\x00\x5b" + bytes(6)
_DISCONNECT = b"\x00\x5a" + bytes(6)


class Holder:
    """Lets connections wait for their engines."""

    def __init__(self, engines: Engines, max_held: int, is_watching: Callable[[], bool]) -> None:
        self.held = 0
        self.overflows = 0
        self._engines = engines
        self._max_held = max_held
        self._is_watching = is_watching

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one request."""
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
            async with asyncio.timeout(_HOLD_SECONDS):
                head = await reader.readexactly(_HEAD_BYTES)
                if head == _HEALTH_CHECK:
                    writer.write(b"yes" if self._is_watching() and not self._engines.count_overdue() else b"no")
                    return
                # The request ends with a user's name.
                await reader.readuntil(b"\0")
            if not head.startswith(_CONNECT):
                return
            engine = self._engines.find(socket.inet_ntoa(head[4:]))
            if engine is not None and await self._hold(engine):
                writer.write(_TRY_AGAIN)
                return
            writer.write(_DISCONNECT)
            # Closing before HAProxy has read that would look like a failed attempt, which it repeats.
            async with asyncio.timeout(_HOLD_SECONDS):
                await reader.read(1)

    async def _hold(self, engine: Engine) -> bool:
        """Wait until another attempt makes sense. Return False if none does."""
        # The limits never prevent a wake, or a stranger could keep a cluster asleep.
        self._engines.call(engine)
        limit = self._max_held if engine.held < _FIRST_CONNECTIONS else _SHARED_PART * self._max_held
        if engine.held >= MAX_HELD_FOR_CLUSTER or self.held >= limit:
            self.overflows += 1
            return False
        engine.held += 1
        self.held += 1
        try:
            if engine.state.is_ready:
                return await _pause(engine)
            return await self._wait_until_ready(engine)
        finally:
            engine.held -= 1
            self.held -= 1

    async def _wait_until_ready(self, engine: Engine) -> bool:
        end = time.monotonic() + _HOLD_SECONDS
        while not engine.state.is_ready and time.monotonic() < end:
            if not engine.is_coming:
                return False
            self._engines.call(engine)
            await engine.wait_for_change(end - time.monotonic())
        await asyncio.sleep(_SHORT_PAUSE_SECONDS)
        return True


async def _pause(engine: Engine) -> bool:
    """Wait briefly for a ready engine. It has just come up, or it has closed its port and is about to go."""
    now = time.monotonic()
    if now - engine.refused_at > _MAX_REFUSING_SECONDS:
        engine.refusing_since = now
    engine.refused_at = now
    if now - engine.refusing_since > _MAX_REFUSING_SECONDS:
        return False
    is_new = now - engine.changed_at < _SERVICE_LAG_SECONDS
    await engine.wait_for_change(_SHORT_PAUSE_SECONDS if is_new else _PAUSE_SECONDS)
    return True
