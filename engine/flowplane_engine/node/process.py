"""The node process: its client and management servers, and its shutdown."""

from __future__ import annotations

import asyncio
import logging
import signal
from typing import TYPE_CHECKING, Final

from flowplane_engine.backup.routes import BackupRoutes
from flowplane_engine.gateway import methods
from flowplane_engine.log.stream import Log
from flowplane_engine.node.capacity import Capacity
from flowplane_engine.node.disk import DataDisk
from flowplane_engine.node.management import ManagementServer
from flowplane_engine.node.node import Node
from flowplane_engine.node.problems import CannotRun, Problem
from flowplane_engine.node.status import NodeStatus
from flowplane_engine.node.versions import DataVersions
from flowplane_engine.rpc import CertificateError, CertificateFiles, RpcServer

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.log.server import LogServer
    from flowplane_engine.node.folder import DataFolder
    from flowplane_engine.node.settings import Settings

logger = logging.getLogger(__name__)

_GRACE_SECONDS: Final = 2.0


async def serve(settings: Settings, folder: DataFolder, log_server: LogServer) -> None:
    """Run the node until SIGTERM or SIGINT.

    Raises:
        CannotRun: it cannot start, or its data cannot be read.
    """
    disk = DataDisk(folder.path, settings.disk_reserve_bytes)
    node = Node(folder, Log(log_server, folder.last_position), Capacity(disk, settings.memory_limit_bytes))
    versions = DataVersions(folder.path)
    backups = BackupRoutes(node, versions, settings)
    management = ManagementServer({**NodeStatus(node, versions).routes, **backups.routes})
    server = RpcServer(methods(node.partition, lambda: _find_address(settings, server), _make_token_check(settings)))
    await management.start(settings.management)
    try:
        await server.start(settings.listen.host, settings.listen.port, _read_certificate(settings))
    except OSError as error:
        raise CannotRun(
            Problem.ADDRESS_NOT_AVAILABLE,
            f"Cannot listen on {settings.listen.host}:{settings.listen.port}: {error.strerror}.",
        ) from error
    logger.info(
        "listening address=%s:%d tls=%s tokens=%s",
        settings.listen.host,
        server.port,
        "on" if settings.tls_key else "off",
        "on" if settings.token_keys else "off",
    )
    running = asyncio.create_task(node.run())
    await _wait_for_end(running)
    node.partition.jobs.end_waits()
    await server.stop(_GRACE_SECONDS)
    backups.cancel()
    node.stop()
    await running
    management.stop()


async def _wait_for_end(running: asyncio.Task[None]) -> None:
    """Wait for a stop signal or for the node to exit."""
    stopped = asyncio.Event()
    running.add_done_callback(lambda _: stopped.set())
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    await stopped.wait()


def _read_certificate(settings: Settings) -> CertificateFiles | None:
    """Return the server certificate, or None without TLS."""
    if settings.tls_certificate is None or settings.tls_key is None:
        return None
    try:
        return CertificateFiles(settings.tls_certificate, settings.tls_key)
    except CertificateError as error:
        raise CannotRun(Problem.INVALID_SETTING, f"The TLS certificate cannot be used: {error}") from error


def _make_token_check(settings: Settings) -> Callable[[str], None] | None:
    """Return the access token check, or None if authentication is off."""
    if settings.token_keys is None:
        return None
    # Import lazily to save memory on nodes without authentication.
    from flowplane_engine.gateway.access import TokenVerifier  # noqa: PLC0415
    from flowplane_engine.gateway.token_keys import InvalidKeyFile  # noqa: PLC0415

    try:
        return TokenVerifier(settings.token_keys, settings.audience).authorize
    except InvalidKeyFile as error:
        raise CannotRun(Problem.INVALID_SETTING, str(error)) from error


def _find_address(settings: Settings, server: RpcServer) -> tuple[str, int]:
    """Return where clients reach this node."""
    if settings.advertise is not None:
        return settings.advertise.host, settings.advertise.port
    return settings.listen.host, server.port
