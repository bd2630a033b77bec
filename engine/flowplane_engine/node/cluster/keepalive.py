"""Tells the other nodes that this one is alive while a long command keeps it from sending heartbeats.

One expression or deployment cannot be interrupted, and on a fraction of a core it outlasts the others' patience. A new
leader would only get the same command again. So a thread with a connection of its own speaks for the main thread, but
only while that computes: a node that is frozen, or waits for a dead disk, is replaced as soon as ever.
"""

from __future__ import annotations

import asyncio
import threading
import time
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS
from flowplane_engine.storage.log.client import LogClient, RequestFailed, make_tls_context
from flowplane_engine.storage.log.server import USER

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.node.cluster.connection import ClusterConnection
    from flowplane_engine.storage.log.client import LogAccess
    from flowplane_engine.support.idling import Idling

KEEPALIVE_SUBJECT: Final = "keepalives"
# A node that computes for longer than this may never stop.
_MAX_SECONDS: Final = 20.0


class Keepalive:
    """Publishes the node's token. Create it in the main thread."""

    def __init__(self, token: str, connection: ClusterConnection, idling: Idling) -> None:
        self._token = token.encode()
        self._connection = connection
        self._idling = idling
        self._main_clock = time.pthread_getcpuclockid(threading.get_ident())
        self._heartbeat_at = time.monotonic()
        self._is_stopped = False
        self._changed = threading.Event()
        idling.listeners.append(self._changed.set)

    def note_heartbeat(self) -> None:
        """Note that the main thread has sent one."""
        self._heartbeat_at = time.monotonic()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the thread during the block."""
        threading.Thread(target=self._run, name="keepalive", daemon=True).start()
        try:
            yield
        finally:
            self._is_stopped = True
            self._changed.set()

    def _run(self) -> None:
        while not self._is_stopped:
            self._changed.wait(None if self._idling.is_on else TICK_SECONDS)
            self._changed.clear()
            access = self._connection.access
            if access and self._is_needed(access):
                with suppress(RequestFailed, OSError):
                    asyncio.run(self._watch(access))

    def _is_needed(self, access: LogAccess) -> bool:
        is_connected = self._connection.client is not None and self._connection.access is access
        return is_connected and not (self._is_stopped or self._idling.is_on)

    async def _watch(self, access: LogAccess) -> None:
        """Connect in advance, because a handshake is slow while the main thread computes."""
        async with LogClient() as client:
            await client.connect(access.address, USER, access.password, make_tls_context(access.identity_file))
            client.adapt_pings(is_idle=True)
            while client.is_connected and self._is_needed(access):
                used_before = time.clock_gettime(self._main_clock)
                await asyncio.sleep(TICK_SECONDS)
                is_computing = time.clock_gettime(self._main_clock) > used_before
                if is_computing and TICK_SECONDS < time.monotonic() - self._heartbeat_at < _MAX_SECONDS:
                    await client.publish(KEEPALIVE_SUBJECT, self._token)
