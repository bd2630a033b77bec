"""Tells the other nodes that this one is alive while a long command keeps it from sending heartbeats.

One expression or deployment cannot be interrupted, and on a fraction of a core it outlasts the others' patience. A new
leader would only get the same command again. So a thread with a connection of its own speaks for the main thread, but
only while that computes: a node that is frozen, waits for its disk or loads a snapshot is still replaced at once.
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
    from collections.abc import Callable, Iterator

    from flowplane_engine.node.cluster.connection import ClusterConnection
    from flowplane_engine.storage.log.client import LogAccess
    from flowplane_engine.support.idling import Idling

KEEPALIVE_SUBJECT: Final = "keepalives"
# A node that computes for longer than this may never stop.
_MAX_SECONDS: Final = 20.0
# Below this share of a core, the main thread rather waits than computes. The smallest size has a tenth of a core.
_MIN_CPU_SHARE: Final = 0.02
# The first command after idling may be a long one, so the thread goes on checking.
_IDLE_CHECK_SECONDS: Final = 1.0


class Keepalive:
    """Publishes the node's token. Create it in the main thread."""

    def __init__(
        self, token: str, connection: ClusterConnection, idling: Idling, is_loaded: Callable[[], bool]
    ) -> None:
        self._token = token.encode()
        self._connection = connection
        self._idling = idling
        self._main_clock = time.pthread_getcpuclockid(threading.get_ident())
        self._is_loaded = is_loaded
        self._stopped = threading.Event()
        self.note_heartbeat()

    def note_heartbeat(self) -> None:
        """Note that the main thread has sent one."""
        self._last_heartbeat = time.monotonic(), time.clock_gettime(self._main_clock)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the thread during the block."""
        threading.Thread(target=self._run, name="keepalive", daemon=True).start()
        try:
            yield
        finally:
            self._stopped.set()

    def _run(self) -> None:
        while not self._stopped.wait(TICK_SECONDS):
            access = self._connection.access
            if access and self._is_needed(access):
                with suppress(RequestFailed, OSError):
                    asyncio.run(self._watch(access))

    def _is_needed(self, access: LogAccess) -> bool:
        is_connected = self._connection.client is not None and self._connection.access is access
        return is_connected and not self._stopped.is_set()

    def _is_computing(self) -> bool:
        sent_at, cpu_before = self._last_heartbeat
        seconds = time.monotonic() - sent_at
        cpu_seconds = time.clock_gettime(self._main_clock) - cpu_before
        return TICK_SECONDS < seconds < _MAX_SECONDS and cpu_seconds > _MIN_CPU_SHARE * seconds and self._is_loaded()

    async def _watch(self, access: LogAccess) -> None:
        """Connect in advance, because a handshake is slow while the main thread computes."""
        async with LogClient() as client:
            await client.connect(access.address, USER, access.password, make_tls_context(access.identity_file))
            client.adapt_pings(is_idle=True)
            while client.is_connected and self._is_needed(access):
                await asyncio.sleep(_IDLE_CHECK_SECONDS if self._idling.is_on else TICK_SECONDS)
                if self._is_computing():
                    await client.publish(KEEPALIVE_SUBJECT, self._token)
