"""Two views that both take themselves for the active one, on a real log server."""

import asyncio
from types import SimpleNamespace

import pytest
from flowplane_engine.contract.documents import ReadDocuments
from flowplane_engine.contract.protocol import read_replica
from flowplane_engine.log.private import PrivateLogs
from flowplane_engine.log.server import PrivateLogServer
from flowplane_engine.node.documents import DocumentStore
from flowplane_engine.replication.files import Files
from flowplane_engine.replication.replicator import Outdated, Replicator
from flowplane_engine.storage.layout import Layout
from flowplane_engine.support.sealing import Sealer


class Settings:
    def __init__(self, folder, store):
        async def ask(request):
            return read_replica(reply) if (reply := await store.serve(request)) else None

        folder.mkdir(exist_ok=True)
        self.folder, self.files, self.replicator = folder, Files(folder), Replicator(folder, ask, generation=1)
        self.ask = ask

    async def start(self):
        self.replicator.add([self.files], await self.ask(ReadDocuments()))
        return self

    def write(self, name):
        (self.folder / name).write_text("[{}]")
        self.files.note_change(self.folder / name)

    def list_files(self):
        return sorted(it.name for it in self.folder.glob("*.json"))


def test_a_replaced_view_can_acknowledge_nothing_and_forgets_what_it_has_tried(tmp_path):
    async def play(store):
        old, new = [await Settings(tmp_path / name, store).start() for name in ("old", "new")]
        old.write("webhooks.json")
        runs = [asyncio.create_task(old.replicator.run())]
        await old.replicator.confirm()
        runs.append(asyncio.create_task(new.replicator.run()))
        await new.replicator.confirm()

        old.write("exports.json")
        with pytest.raises(Outdated):
            await runs[0]
        new.write("monitors.json")
        await new.replicator.confirm()
        await (await Settings(old.folder, store).start()).replicator.follow()

        assert old.list_files() == new.list_files() == ["monitors.json", "webhooks.json"]

    async def run():
        logs = PrivateLogs(PrivateLogServer(tmp_path / "log"), {})
        node = SimpleNamespace(layout=Layout(), is_ready=True, connect_for_view=lambda **_: logs.connect())
        try:
            await logs.open()
            await play(DocumentStore(node, Sealer(["key"])))
        finally:
            await logs.close()

    asyncio.run(run())
