"""Runs whole views that share their settings through a real log server."""

import asyncio
import json
from types import SimpleNamespace

from flowplane_engine.node.partitions.entries import EntryStore
from flowplane_engine.protocol.earlier_releases import set_precondition
from flowplane_engine.protocol.entries import WriteEntries
from flowplane_engine.protocol.messages import ClientRequest, LogRange, Progress, ViewSettings, read_replica
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.support.encryption import Cipher
from flowplane_engine.support.idling import Idling
from flowplane_engine.view.app import View
from flowplane_engine.view.dispatch import respond
from flowplane_engine.view.history.tables.database import connect
from flowplane_engine.view.startup import start_view
from tests.core.scenario import NOON
from tests.view.scenario import open_empty_database


def run(folder, play):
    async def serve():
        logs = PrivateLogs(PrivateLogServer(folder / "log"), {})
        node = SimpleNamespace(
            layout=Layout(), is_ready=True, idling=Idling(), connect_for_view=lambda **_: logs.connect()
        )
        try:
            await logs.open()
            await play(EntryStore(node, Cipher(["key"]), folder))
        finally:
            await logs.close()

    asyncio.run(serve())


class FailingView:
    """A whole view, whose node fails once it has written `writes_left` more entries."""

    def __init__(self, store):
        self.store = store
        self.writes_left = 1000
        self.has_failed = asyncio.Event()
        self.days_during_writes = []

    async def start(self, folder):
        folder.mkdir()
        database = connect(":memory:")
        open_empty_database().backup(database)
        settings = ViewSettings(str(folder), generation=1)
        progress = Progress(NOON, True, {1: LogRange(1, 0, "")}, None, 2**40)
        self.view, self.replicator = await start_view(
            settings, database, self.ask, lambda replicator: View(database, progress, settings, None, replicator)
        )
        return self

    async def take_over(self):
        self.running = asyncio.create_task(self.replicator.run())
        await self.replicator.confirm()

    async def ask(self, request):
        if isinstance(request, WriteEntries):
            if self.days_during_writes:
                self.keep_events(self.days_during_writes.pop())
            request.contents = dict(list(request.contents.items())[: self.writes_left])
            self.writes_left -= len(request.contents)
        reply = await self.store.serve(request)
        if not self.writes_left:
            self.has_failed.set()
            await asyncio.Future()
        return read_replica(reply)

    def keep_events(self, days):
        body = json.dumps({"event_days": days}).encode()
        request = ClientRequest("PATCH", "retention", body, None)
        set_precondition(request, None)
        assert respond(self.view, request).status == 200
