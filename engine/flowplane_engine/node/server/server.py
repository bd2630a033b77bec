"""The server: listens, and gives each client a connection."""

from __future__ import annotations

import asyncio
import errno
import logging
import select
import socket
import time
from collections.abc import Callable, Mapping
from functools import cache
from typing import Final

from flowplane_engine.node.server.admission import Admission, Identify, Place
from flowplane_engine.node.server.certificate import CertificateFiles
from flowplane_engine.node.server.connection import Connection
from flowplane_engine.node.server.holding import FindWait
from flowplane_engine.node.server.http import HttpService, serve_nothing
from flowplane_engine.node.server.http1 import Http1Connection
from flowplane_engine.node.server.limits import ByteBudget, Limits
from flowplane_engine.node.server.method import Method
from flowplane_engine.support.descriptors import count_client_descriptors
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_shared.client_limits import ClientLimit

LOG = logging.getLogger(__name__)

_BACKLOG: Final = 1_024
# Without free file descriptors or memory, the next client would fail as the last did.
_PAUSE_AFTER_ERROR_SECONDS: Final = 0.5
# How long clients have to take their last frames, and handlers to clean up.
_CLOSE_TIMEOUT_SECONDS: Final = 2.0


class RpcServer:
    """Serves methods by their paths, such as `/gateway_protocol.Gateway/Topology`, and a service for other requests.

    With `identify`, it keeps a reserve of connections for Flowplane.

    Attributes:
        inherited_listener: `start` uses this socket instead of a new one.
        is_accepting: while this is off, new clients wait in the system's queue.
        accepted_at: when the last client connected, in seconds since 1970.
    """

    def __init__(
        self,
        methods: Mapping[str, Method],
        service: HttpService = serve_nothing,
        *,
        limits: Limits = Limits(),  # noqa: B008 - immutable
        identify: Identify | None = None,
    ) -> None:
        self.port = 0
        self.inherited_listener: socket.socket | None = None
        self.is_accepting = True
        self.accepted_at = 0.0
        self.methods = methods
        self.service = service
        self.find_wait: FindWait = lambda: None
        self._limits = limits
        self.admission = Admission(limits, count_client_descriptors(), identify)
        self._budget = ByteBudget(limits.buffered_bytes)
        self._certificate: CertificateFiles | None = None
        self._listener: socket.socket | None = None
        self._accepting: asyncio.Task[None] | None = None
        self._openings: set[asyncio.Task[None]] = set()
        self._connections: dict[Connection | Http1Connection, Place] = {}
        self._is_empty = asyncio.Event()
        self._is_empty.set()

    async def start(
        self, host: str, port: int, certificate: CertificateFiles | None = None, *, shares_port: bool = False
    ) -> None:
        """Listen on an address, with TLS if there is a certificate. Port 0 picks a free port, stored in `port`.

        With `shares_port`, the system spreads connections over all servers of this user that share the port.

        Raises:
            OSError: the address is unavailable.
        """
        self._certificate = certificate
        loop = asyncio.get_running_loop()
        # A name can resolve to several addresses; a server has one.
        found = await loop.getaddrinfo(host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
        family, _, _, _, address = found[0]
        self._listener = self.inherited_listener or socket.create_server(
            address, family=family, backlog=_BACKLOG, reuse_port=shares_port
        )
        self.inherited_listener = None
        self._listener.setblocking(False)
        # Small responses would otherwise wait for more; connections inherit this.
        self._listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.port = self._listener.getsockname()[1]
        self._accepting = loop.create_task(self._accept(self._listener))

    async def stop(self, grace_seconds: float) -> None:
        """Stop accepting calls, let those in progress finish within the grace period, and cancel the rest."""
        if self._listener is None or self._accepting is None:
            return
        listener = self._listener
        self._listener = None
        if self._accepting.cancel():
            await asyncio.wait([self._accepting])
        listener.close()
        # A task that is cancelled before it begins would not clean up.
        await asyncio.sleep(0)
        for opening in list(self._openings):
            opening.cancel()
        self.drain_connections()
        if not await self._wait_until_empty(grace_seconds):
            for connection in list(self._connections):
                connection.close_now()
            if not await self._wait_until_empty(_CLOSE_TIMEOUT_SECONDS):
                LOG.warning("Stopped with %d connections whose handlers still run.", len(self._connections))

    @property
    def is_listening(self) -> bool:
        """Whether it has started, and has not begun to stop."""
        return self._listener is not None

    @property
    def has_connections(self) -> bool:
        """Whether any client is connected, if only for its handshake."""
        return bool(self._connections)

    @property
    def has_queued_clients(self) -> bool:
        """Whether a client waits to be accepted."""
        queue = select.poll()
        if self._listener is not None:
            queue.register(self._listener, select.POLLIN)
        return bool(queue.poll(0))

    async def pause_accepting(self, leaving_seconds: float) -> None:
        """Leave new clients in the queue, and give the connected ones some time to leave. No client is dropped."""
        if self._listener is None or self._accepting is None:
            return
        self.is_accepting = False
        asyncio.get_running_loop().remove_reader(self._listener)
        # The loop may have accepted a client that the task has not seen yet. Cancelling it now would lose that one.
        await asyncio.sleep(0)
        self._accepting.cancel()
        await asyncio.wait([self._accepting])
        await self._wait_until_empty(leaving_seconds)

    def resume_accepting(self) -> None:
        """Take the clients from the queue."""
        self.is_accepting = True
        if self._listener is not None and self._accepting is not None and self._accepting.done():
            self._accepting = asyncio.create_task(self._accept(self._listener))

    def take_listener(self) -> int:
        """Give up the socket of a server that is paused and empty, and return its descriptor."""
        assert self._listener is not None
        descriptor = self._listener.detach()
        self._listener = None
        return descriptor

    def drain_connections(self) -> None:
        """Have the connected clients use new connections for their next calls. Calls in progress continue."""
        for connection in list(self._connections):
            connection.shut_down()

    def recheck_calls(self, explain_refusal: Callable[[str], str]) -> None:
        """End each call in progress for whose authorization header the function returns a reason."""
        explain_once = cache(explain_refusal)
        self.admission.forget_holders(explain_once)
        for connection in list(self._connections):
            connection.recheck_calls(explain_once)

    async def _wait_until_empty(self, seconds: float) -> bool:
        try:
            async with asyncio.timeout(seconds):
                return await self._is_empty.wait()
        except TimeoutError:
            return False

    async def _accept(self, listener: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while self.is_accepting:
            await self.admission.wait_for_room()
            try:
                client, _ = await loop.sock_accept(listener)
            except ConnectionError:
                continue  # The client has left already.
            except OSError as error:
                LOG.warning("Cannot accept connections: %s", error.strerror)
                if error.errno in (errno.EMFILE, errno.ENFILE):
                    REFUSED_CLIENTS.note(ClientLimit.OPEN_FILES)
                await asyncio.sleep(_PAUSE_AFTER_ERROR_SECONDS)
                continue
            place = self.admission.enter()
            if place is None:
                client.close()
                continue
            self.accepted_at = time.time()
            connection = Connection(
                self.methods,
                self.service,
                self._limits,
                self._budget,
                on_lost=self._forget,
                on_http1=self._switch,
                find_wait=self.find_wait,
                place=place,
            )
            self._connections[connection] = place
            self._is_empty.clear()
            opening = loop.create_task(self._open(client, connection))
            place.drop = opening.cancel
            self._openings.add(opening)
            opening.add_done_callback(self._openings.discard)

    async def _open(self, client: socket.socket, connection: Connection) -> None:
        """Hand a client to its connection, after the TLS handshake if there is one."""
        is_open = False
        # Clients that are connected keep the certificate that they were shown.
        if self._certificate is None:
            tls = None
        else:
            tls = self._certificate.load()
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: connection,
                client,
                ssl=tls,
                ssl_handshake_timeout=None if tls is None else self._limits.handshake_seconds,
            )
            is_open = True
        except OSError as error:
            LOG.info("A client did not complete its TLS handshake: %s", error)
        finally:
            if not is_open:
                self._forget(connection)

    def _switch(self, replaced: Connection, transport: asyncio.Transport, received: bytes) -> None:
        """Continue with HTTP/1.1."""
        place = self._connections.pop(replaced)
        connection = Http1Connection(self.service, self._limits, self._budget, self._forget, self.find_wait, place)
        self._connections[connection] = place
        transport.set_protocol(connection)
        connection.connection_made(transport)
        connection.data_received(received)

    def _forget(self, connection: Connection | Http1Connection) -> None:
        if place := self._connections.pop(connection, None):
            place.release()
        if not self._connections:
            self._is_empty.set()
