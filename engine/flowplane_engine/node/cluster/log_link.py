"""How a node reaches the logs: it runs its own log server if it has one, and stays connected to one of the servers."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.cluster.admission import Admission
from flowplane_engine.node.cluster.connection import ClusterConnection
from flowplane_engine.node.cluster.identity import ClusterIdentity
from flowplane_engine.node.cluster.log_leaders import find_agreed_leaders
from flowplane_engine.node.cluster.log_server import ClusterLogServer
from flowplane_engine.node.cluster.rebuild_check import RebuildCheck
from flowplane_engine.storage.conversion import Conversion
from flowplane_engine.storage.log.client import LogClient, RequestFailed
from flowplane_engine.storage.log.server import SYSTEM_USER
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from flowplane_engine.node.cluster.data_watch import DataWatch
    from flowplane_engine.node.settings import ClusterSettings
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.log.replicated import ReplicatedLog
    from flowplane_engine.storage.versions import Origin
    from flowplane_engine.support.idling import Idling

_OWN_SERVER_ATTEMPTS: Final = 30


class LogLink:
    """A node's log server and its connection.

    Attributes:
        server: None on a node without a log server.
        has_joined: set once the node may use the logs.
    """

    def __init__(self, settings: ClusterSettings, folder: DataFolder, origin: Origin, idling: Idling) -> None:
        layout = folder.layout
        self._folder = folder
        self._idling = idling
        self._addresses = settings.log_servers
        self._identity = ClusterIdentity(settings, layout, origin)
        self.has_joined = asyncio.Event()
        self.server: ClusterLogServer | None = None
        first = layout.node_id % layout.replicas
        addresses = [*settings.log_servers[first:], *settings.log_servers[:first]]
        if layout.has_log_server:
            self.server = ClusterLogServer(folder, settings, self._identity)
            addresses[0] = self.server.address
        self.connection = ClusterConnection(addresses, self._identity, idling)

    @property
    def lacks_log(self) -> bool:
        """Whether this node has a log server whose files are missing."""
        # A converted node must see for itself that the others have no logs, and refuses to join them otherwise.
        return self.server is not None and not self.server.has_files and not Conversion(self._folder.path).step

    async def run(
        self, logs: Sequence[ReplicatedLog], data: DataWatch, send_heartbeat: Callable[[], Awaitable[None]]
    ) -> None:
        """Run this node's log server and stay connected. Without its files, the server must be admitted first."""
        server = self.server
        if server is None:
            self.has_joined.set()
            await self.connection.stay_connected(0)
            return
        layout = self._folder.layout
        others = {node_id: address for node_id, address in enumerate(self._addresses) if node_id != layout.node_id}
        admission = Admission(server, others, self._identity, self.connection, data)
        while True:
            if data.lacks_log:
                await admission.wait(logs, layout.majority)
                data.lacks_log = False
                await send_heartbeat()
            server.start()
            self.has_joined.set()
            work = server.keep_running(self._idling), self.connection.stay_connected(_OWN_SERVER_ATTEMPTS)
            tasks = [asyncio.create_task(coroutine) for coroutine in work]
            try:
                done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                done.pop().result()
            finally:
                await cancel_all(tasks)
            data.lacks_log = True

    async def confirm_ends(self, logs: Sequence[ReplicatedLog]) -> None:
        """See `Node`."""
        access = self.connection.access
        if access is None:
            raise RequestFailed("not connected")
        async with LogClient() as observer:
            await observer.connect(access.address, SYSTEM_USER, self._identity.password, self._identity.tls)
            leaders = await find_agreed_leaders(observer, self._folder.layout, [log.partition for log in logs])
        for log in logs:
            await log.confirm_end(leaders[log.partition])

    async def find_rebuild_obstacle(self) -> str:
        """See `RebuildCheck`."""
        check = RebuildCheck(self._addresses, self._folder.layout, self._identity)
        return await check.find_obstacle(self._folder.last_positions)

    async def close(self) -> None:
        """Disconnect, and stop the server."""
        await self.connection.close()
        if self.server is not None:
            await self.server.stop()
