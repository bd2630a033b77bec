"""Views that share their settings through a real log server."""

import asyncio
import json
from types import SimpleNamespace

import pytest
from flowplane_engine.node.partitions.entries import EntryStore
from flowplane_engine.protocol.earlier_releases import set_precondition
from flowplane_engine.protocol.entries import ReadEntries, WriteEntries
from flowplane_engine.protocol.messages import ClientRequest, LogRange, Progress, ViewSettings, read_replica
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.support.encryption import Cipher
from flowplane_engine.support.idling import Idling
from flowplane_engine.view.app import View
from flowplane_engine.view.change_log.log import read_own
from flowplane_engine.view.dispatch import respond
from flowplane_engine.view.history.tables.database import connect
from flowplane_engine.view.settings.replication.files import Files
from flowplane_engine.view.settings.replication.replicator import Outdated, Replicator
from flowplane_engine.view.startup import start_view
from tests.core.scenario import NOON
from tests.view.scenario import open_empty_database
from tests.view.settings import drop_record


class Settings:
    def __init__(self, folder, store):
        async def ask(request):
            return read_replica(reply) if (reply := await store.serve(request)) else None

        folder.mkdir(exist_ok=True)
        self.folder, self.files, self.replicator = folder, Files(folder), Replicator(folder, ask, generation=1)
        self.ask = ask

    async def start(self):
        self.replicator.add([self.files], await self.ask(ReadEntries()))
        return self

    def write(self, name):
        (self.folder / name).write_text("[{}]")
        self.files.note_change(self.folder / name)

    def list_files(self):
        return sorted(it.name for it in self.folder.glob("*.json"))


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

    run(tmp_path, play)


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


@pytest.mark.parametrize(("writes", "logged"), [(1, [5]), (2, [5, 6, 7]), (3, [5, 6, 7]), (4, [5, 6, 7, 8])])
def test_after_a_failover_between_two_writes_the_change_log_ends_with_the_setting_in_force(tmp_path, writes, logged):
    async def play(store):
        old = await FailingView(store).start(tmp_path / "old")
        new = await FailingView(store).start(tmp_path / "new")
        await old.take_over()
        old.keep_events(5)
        await old.replicator.confirm()
        old.writes_left = writes
        old.keep_events(6)
        old.keep_events(7)
        old.days_during_writes = [8]
        acknowledged = asyncio.create_task(old.replicator.confirm())
        await old.has_failed.wait()

        await new.take_over()

        (in_force,) = new.view.store.opened["retention"].values()
        assert [int(it.after["event_days"]) for it in read_own(new.view.database)] == logged
        assert in_force.event_days == logged[-1]
        assert not acknowledged.done()

    run(tmp_path, play)


async def store_settings(folder, store, *names):
    view = await Settings(folder, store).start()
    running = asyncio.create_task(view.replicator.run())
    await view.replicator.confirm()
    for name in names:
        view.write(name)
        await view.replicator.confirm()
    running.cancel()


@pytest.mark.parametrize("is_last", [False, True])
def test_a_document_that_the_server_has_dropped_is_no_deletion_and_is_written_again(tmp_path, is_last):
    async def play(store):
        with pytest.raises(RequestFailed, match="lost settings"):
            await store.read_changes()
        await store_settings(tmp_path / "view", store)
        assert {it.key for it in (await store.read_changes()).entries} == {"files/webhooks", "files/monitors"}

    run(tmp_path, lambda store: store_settings(tmp_path / "view", store, "webhooks.json", "monitors.json"))
    drop_record(tmp_path, "KV_settings", (b"files/monitors" if is_last else b"files/webhooks").hex().encode())
    run(tmp_path, play)


def test_a_purge_takes_replaced_documents_off_the_disk_and_changes_no_other(tmp_path):
    def is_on_disk(entry):
        return any(entry.value in it.read_bytes() for it in tmp_path.rglob("*.blk"))

    async def play(store):
        await store.serve(ReadEntries(creates=True))
        await store.serve(WriteEntries({"a/1": b"erased", "a/2": b"kept", "a/3": b""}, 0))
        old, *_ = (await store.read_changes()).entries
        await store.serve(WriteEntries({"a/1": b"new"}, 3))
        before = (await store.read_changes()).entries
        assert is_on_disk(old)
        await store.purge()
        assert not is_on_disk(old)
        after = (await store.read_changes()).entries
        assert [it._replace(revision=0) for it in after] == [it._replace(revision=0) for it in before]

    run(tmp_path, play)


def test_a_standby_reloads_what_it_has_written_before_an_error(tmp_path):
    async def play(store):
        standby, reloads = await Settings(tmp_path / "standby", store).start(), []
        standby.files.on_reload = lambda: reloads.append(standby.list_files())
        await store_settings(tmp_path / "active", store)
        await standby.replicator.follow()
        await store_settings(tmp_path / "active", store, "webhooks.json", "monitors.json")
        (blocked := standby.folder / "monitors.json").mkdir()
        await standby.replicator.follow()
        blocked.rmdir()
        blocked.write_text("[{}]")
        await standby.replicator.follow()
        assert reloads == [["monitors.json", "webhooks.json"]]

    run(tmp_path, play)
