"""Keeps a log server without files from starting until it can do no harm.

Nodes usually talk through the log servers. A node that waits here answers on its log server's port instead, so that
nodes find each other even while no log server runs.

Design: docs/design/log.md#lost-disks
"""

from __future__ import annotations

import asyncio
import logging
import ssl
import time
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.cluster.census import DataReport
from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS
from flowplane_engine.storage.log.client import TLS_NAME
from flowplane_engine.storage.log.errors import LogUnavailable

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.node.cluster.connection import ClusterConnection
    from flowplane_engine.node.cluster.data_watch import DataWatch
    from flowplane_engine.node.cluster.identity import ClusterIdentity
    from flowplane_engine.node.cluster.log_server import ClusterLogServer
    from flowplane_engine.node.option_values import Address
    from flowplane_engine.storage.log.replicated import ReplicatedLog

logger = logging.getLogger(__name__)

_GREETING_SECONDS: Final = 2.0
# The nodes of a new cluster never start at quite the same time.
_WARN_AFTER_SECONDS: Final = 3.0
_SERVER_GREETING: Final = b"INFO "
_WAITING_GREETING: Final = b"WAITING "


class Admission:
    """Decides when this node's empty log server may join. `others` has the other log servers' addresses by node."""

    def __init__(
        self,
        server: ClusterLogServer,
        others: Mapping[int, Address],
        identity: ClusterIdentity,
        connection: ClusterConnection,
        data: DataWatch,
    ) -> None:
        self._server = server
        self._others = others
        self._identity = identity
        self._connection = connection
        self._data = data

    async def wait(self, logs: Sequence[ReplicatedLog], majority: int) -> None:
        """Return when the cluster is new, or when a majority of the other log servers have all records.

        Raises:
            CannotRun: the log server's addresses are not available.
        """
        self._server.check_addresses()
        address = self._server.listens_on
        listener = await asyncio.start_server(self._greet, address.host, address.port, ssl=self._make_tls_context())
        warn_at = time.monotonic() + _WARN_AFTER_SECONDS
        reported: list[int] = []
        unconfirmed = list(logs)
        with closing(listener):
            while True:
                await self._find_others()
                census = self._data.take_census()
                if census.may_begin:
                    return
                # A founder is a node that is about to create new logs. Its snapshots continue no existing log, even if
                # the lost disks have come back.
                if census.has_majority and not self._data.is_founder:
                    unconfirmed = [log for log in unconfirmed if not await self._is_on_majority(log, majority)]
                    if not unconfirmed:
                        return
                else:
                    unconfirmed = list(logs)
                if census.absent_nodes not in ([], reported) and time.monotonic() > warn_at:
                    reported = census.absent_nodes
                    logger.warning("log_servers_unreachable nodes=%s reason=an empty node waits for them", reported)
                await asyncio.sleep(TICK_SECONDS)

    async def _is_on_majority(self, log: ReplicatedLog, majority: int) -> bool:
        """Return whether a majority of the other log servers have all records of a log.

        Until they do, a record may be on only one remaining disk, and a second loss would go unnoticed.
        """
        try:
            await log.refresh()
        except LogUnavailable:
            return False
        return log.end is None or len(log.current_servers - {self._server.name}) >= majority

    async def _find_others(self) -> None:
        """Ask the nodes that send no heartbeats, and connect to a log server if one of them runs."""
        silent = {node_id: address for node_id, address in self._others.items() if not self._data.hears(node_id)}
        greetings = await asyncio.gather(*map(self._read_greeting, silent.values()))
        waiting = {}
        servers = []
        for node_id, greeting in zip(silent, greetings, strict=True):
            if greeting.startswith(_WAITING_GREETING):
                waiting[node_id] = msgspec.json.decode(greeting.removeprefix(_WAITING_GREETING), type=DataReport)
            elif greeting.startswith(_SERVER_GREETING):
                servers.append(silent[node_id])
        if servers and self._connection.client is None:
            await self._connection.connect_to_any(servers)
        self._data.waiting_peers = waiting

    async def _read_greeting(self, address: Address) -> bytes:
        """Return the first line from a log server's port, or nothing if no member of this cluster answers there."""
        with suppress(OSError, asyncio.IncompleteReadError):
            async with asyncio.timeout(_GREETING_SECONDS):
                reader, writer = await asyncio.open_connection(
                    address.host, address.port, ssl=self._identity.tls, server_hostname=TLS_NAME
                )
                with closing(writer):
                    return await reader.readuntil(b"\n")
        return b""

    def _greet(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(_WAITING_GREETING + msgspec.json.encode(self._data.describe()) + b"\r\n")
        writer.close()

    def _make_tls_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(self._identity.file)
        context.load_cert_chain(self._identity.file)
        return context
