"""The page file is derived data: a checkpoint is used only if it is intact, confirmed and newer than all snapshots."""

import re
import sqlite3
from contextlib import closing
from random import Random

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.core.state.listings import count_instances
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.page_export import export
from flowplane_engine.storage.paging import Paging
from flowplane_engine.storage.snapshots import SnapshotFolder
from tests.core.paging import read_rows
from tests.node.process import ONE_TASK


class Partition:
    """Has a snapshot with 100 instances at position 1, and a checkpoint with 200 at position 2."""

    def __init__(self, folder):
        self.snapshots, self.file = SnapshotFolder(folder), folder / "pages/pages.db"
        self.paging = Paging(self.snapshots, 1, Layout(), 80_000)
        self.restart()
        self.engine.deploy([("model.bpmn", ONE_TASK)])
        self.start(100)
        self.snapshots.save(1, self.engine.list_tables)
        self.start(100)
        self.paging.close_at(2, 0)
        self.restart()

    def start(self, count):
        for _ in range(count):
            self.engine.create_instance("process", b'{"secret":"<%d>"}' % self.engine.state.next_key())
            self.paging.free_memory(2000)

    def restart(self):
        replay = self.paging.start_replay()
        self.engine = replay.engine
        assert len(self.engine.state.instances) < 30
        return replay.position, count_instances(self.engine.state)


@pytest.fixture
def partition(tmp_path):
    partition = Partition(tmp_path)
    with closing(partition.paging):
        yield partition


def test_a_restart_drops_what_came_after_the_checkpoint(partition):
    before = read_rows(partition.engine)
    partition.engine.activate_jobs("pay", 50, 1000)
    partition.start(50)

    assert partition.restart() == (2, 200)
    assert read_rows(partition.engine) == before


def test_a_checkpoint_whose_record_has_not_reached_the_log_is_not_used(partition):
    partition.start(1)
    partition.paging.write_checkpoint(3, 0)
    partition.paging.confirm(2)

    assert partition.restart() == (1, 100)


def test_a_later_snapshot_replaces_the_checkpoint(partition):
    partition.snapshots.save(3, Engine().list_tables)

    assert partition.restart() == (3, 0)
    assert not partition.file.exists()


def test_an_export_has_the_state_of_the_checkpoint(partition):
    expected = read_rows(partition.engine)
    partition.start(50)

    export(partition.snapshots.path, 2, 1)

    partition.snapshots.publish(2)
    assert read_rows(Engine.restore(partition.snapshots.load_newest().state)) == expected


@pytest.mark.parametrize(
    "damage",
    [
        "UPDATE pages SET content = CAST(content || 'x' AS BLOB) WHERE key = (SELECT max(key) FROM pages)",
        "DELETE FROM pages WHERE key = (SELECT max(key) FROM pages)",
        "DELETE FROM entries WHERE key = (SELECT max(key) FROM pages)",
    ],
)
@pytest.mark.parametrize("is_exported", [True, False])
def test_damage_is_found_and_the_file_is_made_again(partition, damage, is_exported):
    with closing(sqlite3.connect(partition.file)) as other, other:
        other.execute(damage)

    with pytest.raises(PagesFailed):
        export(partition.snapshots.path, 2, 1) if is_exported else partition.engine.activate_jobs("pay", 200, 1000)

    assert partition.restart() == (1, 100)


@pytest.mark.product
def test_a_purge_leaves_no_copy_of_an_ended_instance(partition):
    def list_on_disk():
        return {
            int(it) for file in partition.file.parent.iterdir() for it in re.findall(rb"<(\d{16})>", file.read_bytes())
        }

    partition.start(6000)
    partition.paging.close_at(3, 0)
    ended = Random(1).sample(sorted(list_on_disk()), 5500)
    partition.restart()
    for key in ended:
        partition.engine.cancel_instance(key)
    partition.engine.purge_log(b"")
    partition.paging.close_at(4, 0)

    assert list_on_disk().isdisjoint(ended)
    assert partition.restart() == (4, 700)
    assert len(partition.engine.activate_jobs("pay", 1000, 1000)) == 700
