"""Views that share their settings through a real log server."""

import asyncio

import pytest
from flowplane_engine.protocol.entries import ReadEntries, WriteEntries
from flowplane_engine.protocol.messages import read_replica
from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.view.change_log.log import read_own
from flowplane_engine.view.settings.replication.files import Files
from flowplane_engine.view.settings.replication.replicator import Outdated, Replicator
from tests.view.settings import drop_record
from tests.view.shared_entries import FailingView, run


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
