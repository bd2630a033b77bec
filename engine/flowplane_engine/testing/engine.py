"""Purges by replacing the whole node behind the clients' port, so that no feature has to clear its own state."""

from __future__ import annotations

import asyncio
import signal
import sys
from dataclasses import replace
from typing import TYPE_CHECKING

from flowplane_engine.node.moves.client_port import ClientPort
from flowplane_engine.node.server import Method, RpcServer
from flowplane_engine.testing.node import TemporaryNode
from flowplane_engine.testing.routes import RoutesForTests

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.settings import Settings
    from flowplane_engine.testing.view_forks import ViewForks


class PurgeableEngine:
    """Serves one temporary node after the other. `purges` counts the completed ones."""

    def __init__(self, settings: Settings, folder: Path, views: ViewForks, stopped: asyncio.Event) -> None:
        self.purges = 0
        self.node = TemporaryNode(settings, folder / "0", views)
        self._settings = settings
        self._folder = folder
        self._views = views
        self._stopped = stopped
        self._methods: dict[str, Method] = dict(self.node.parts.server.methods)
        self._requests: asyncio.Queue[asyncio.Event] = asyncio.Queue()

    async def run(self) -> None:
        """Run until `stopped` is set. Raises `CannotRun`."""
        # A closed terminal must not leave the data behind.
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
            asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._stopped.set)
        server = RpcServer(self._methods, RoutesForTests(self).route)
        try:
            await self.node.wait_until_ready()
            await ClientPort(server, self.node.parts.node, self._settings).open()
            sys.stdout.write(f"Ready for tests at http://{replace(self._settings.listen, port=server.port)}\n")
            sys.stdout.flush()
            await self._serve_purges()
        finally:
            await server.stop(0)
            await self.node.remove()

    async def purge(self) -> None:
        """Return when all data is gone. A caller that leaves does not interrupt that."""
        self._requests.put_nowait(done := asyncio.Event())
        await done.wait()

    async def _serve_purges(self) -> None:
        stopping = asyncio.create_task(self._stopped.wait())
        while True:
            request = asyncio.create_task(self._requests.get())
            await asyncio.wait([stopping, request, self.node.running], return_when=asyncio.FIRST_COMPLETED)
            if stopping.done() or not request.done():
                return
            await self._replace_node()
            self.purges += 1
            request.result().set()

    async def _replace_node(self) -> None:
        unused = new = TemporaryNode(self._settings, self._folder / str(self.purges + 1), self._views)
        try:
            await new.wait_until_ready()
            unused = self.node
            self.node = new
            # No key comes twice, or a slow worker of one test could complete a job of the next.
            unused.partition.halt()
            new.partition.engine.state.last_key = unused.partition.engine.state.last_key
            new.parts.node.address = unused.parts.node.address
            self._methods.update(new.parts.server.methods)
        finally:
            await unused.remove()
