"""The port for clients, which a node has only while it is not frozen for a move."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.server import CertificateError, CertificateFiles, RpcServer
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings

logger = logging.getLogger(__name__)

GRACE_SECONDS: Final = 2.0
_POLL_SECONDS: Final = 0.05


class ClientPort:
    """Opens and closes the server's listener. While it `is_withheld` for a sleep, even an open port has none."""

    def __init__(self, server: RpcServer, node: Node, settings: Settings) -> None:
        """Raises `CannotRun`."""
        self.is_open = False
        self.is_withheld = False
        self._server = server
        self._node = node
        self._settings = settings
        self._certificate = _read_certificate(settings)
        # The other nodes list this one in the topology before it listens.
        self._publish_address()

    async def open(self) -> None:
        """Listen, or raise `CannotRun`."""
        if self.is_withheld:
            self.is_open = True
            return
        server = self._server
        settings = self._settings
        listen = settings.listen
        try:
            await server.start(
                listen.host, server.port or listen.port, self._certificate, shares_port=settings.shares_port
            )
        except OSError as error:
            raise CannotRun(Problem.ADDRESS_NOT_AVAILABLE, f"Cannot listen on {listen}: {error.strerror}.") from error
        self.is_open = True
        self._publish_address()
        logger.info(
            "listening address=%s:%d tls=%s tokens=%s",
            listen.host,
            server.port,
            "on" if settings.tls_key else "off",
            "on" if settings.token_keys else "off",
        )

    async def close(self) -> None:
        """Answer the calls in progress, and disconnect all clients."""
        stopping = asyncio.create_task(self._server.stop(GRACE_SECONDS))
        while not stopping.done():
            await asyncio.wait([stopping], timeout=_POLL_SECONDS)
            self._node.ready_jobs.end_current_waits()
            for replica in self._node.replicas.values():
                replica.partition.end_waits(Unavailable("The cluster is moving. The call may have taken effect."))
        self.is_open = False
        logger.info("listener_closed")

    async def withhold(self) -> None:
        """Refuse connections, so that the region's edge holds them for the next pod."""
        self.is_withheld = True
        await self._server.stop(GRACE_SECONDS)

    async def release(self) -> None:
        """Undo `withhold`. Raises `CannotRun`."""
        self.is_withheld = False
        self._server.resume_accepting()
        if self.is_open:
            await self.open()

    def _publish_address(self) -> None:
        address = self._settings.advertise or self._settings.listen
        self._node.address = address.host, address.port or self._server.port


def _read_certificate(settings: Settings) -> CertificateFiles | None:
    """Return the server certificate, or None without TLS."""
    if settings.tls_certificate is None or settings.tls_key is None:
        return None
    try:
        return CertificateFiles(settings.tls_certificate, settings.tls_key)
    except CertificateError as error:
        raise CannotRun(Problem.INVALID_SETTING, f"The TLS certificate cannot be used: {error}") from error
