"""Cells that see only their own logs and the request index reach one cut, at which every message arrives once."""

import asyncio
from random import Random

import pytest
from flowplane_engine.core.commands.recovery import mark_salvaged_outboxes, repeat_requests
from flowplane_engine.core.tables.snapshot_rows import read_tables
from flowplane_engine.node.backup.cells.joined_manifest import begin_index, join_parts
from flowplane_engine.node.backup.cells.part import export_batches
from flowplane_engine.node.backup.cells.request_index import IndexWriter, PartitionsChanged, find_cut
from flowplane_engine.node.backup.contents import Chain, Counts, Manifest, PartitionContent, file_names, name_index
from flowplane_engine.node.backup.cut import replay_together, select_batches
from flowplane_engine.storage import records
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.replay import Replay
from flowplane_engine.storage.snapshots import Snapshot
from tests.core.partitions import Partitions, key_at
from tests.core.scenario import NOON
from tests.languages.bpmn.build import end, message, process, receive_task, service_task, start
from tests.seeds import seeds

RECEIVE = process(start(), receive_task("pay", message("paid", "=order")), service_task("send"), end())
CELLS = {1: (1, 2), 2: (3, 4)}


class ArchivedCells:
    """Two cells with their own clocks, and the files of their chain."""

    def __init__(self, folder):
        self.cluster = Partitions(RECEIVE, partitions=4)
        self.folder = folder
        self.time = NOON + 1000
        self.skews = dict.fromkeys(self.cluster.ids, 0)
        self.published = []
        self.snapshots = {}
        self.first_ends = {}
        self.ends = {}

    def play(self, random, steps):
        cluster = self.cluster
        for _ in range(steps):
            partition, other = random.sample(cluster.ids, 2)
            self.time += 1
            cluster.now = self.time + self.skews[partition]
            match random.choices(["start", "publish", "signal", "failover", "carry"], [4, 3, 1, 1, 16])[0]:
                case "start":
                    cluster.start(partition, {"order": key_at(other, 4)})
                case "publish":
                    cluster.publish("paid", key_at(partition, 4), {"number": self.time}, ttl=600)
                    self.published.append((self.time, partition, len(cluster.records[partition])))
                case "signal":
                    cluster.do(partition, "broadcast_signal", "to all others")
                case "failover":
                    # The next leader has another clock, which may be behind the log.
                    cluster.crash(partition)
                    cluster.leaders[partition].state.now = NOON
                    self.skews[partition] = random.randint(-40, 40)
                case "carry":
                    cluster.carry(other, partition, commits=random.random() < 0.8)

    def take_snapshot(self, partition):
        follower = self.cluster.followers[partition]
        self.snapshots[partition] = Snapshot(follower.position, memoryview(follower.engine.snapshot()))

    def add_segment(self, partition, without=0):
        snapshot = self.snapshots[partition]
        after = self.ends.get(partition, snapshot.position)
        log = self.cluster.records[partition]

        async def read():
            for record in log[after : len(log) - without]:
                yield record

        with (self.folder / name_index(partition)).open("ab") as file:
            index = IndexWriter(file)
            if partition not in self.ends:
                index.add_snapshot(after, read_tables(snapshot.state).other_partitions)
            self.ends[partition] = asyncio.run(export_batches(read(), after, self.folder / "segment", index))
        with (self.folder / file_names(partition)[1]).open("ab") as file:
            file.write((self.folder / "segment").read_bytes())
        self.first_ends.setdefault(partition, self.ends[partition])

    def describe(self, until=None):
        parts = []
        for cell, partitions in CELLS.items():
            chain = Chain(f"chain/cell-{cell}", NOON, 0, [self.first_ends[it] for it in partitions])
            contents = {it: PartitionContent(self.snapshots[it].position, self.ends[it]) for it in partitions}
            parts.append(Manifest.begin(chain, contents))
        manifest = join_parts(parts, begin_index(parts), 4)
        manifest.until = until
        return Manifest.decode(manifest.encode())

    def replay(self, manifest, limits):
        replays = {it: Replay(self.snapshots[it]) for it in manifest.partitions}
        replay_together(replays, {it: select_batches(self.folder, manifest, it, limits[it]) for it in replays})
        return replays


def list_positions(replays):
    return {partition: replay.position for partition, replay in replays.items()}


def deliver_all(replays, homes):
    """Continue restored partitions with one more instance than they have messages, and return those that arrive."""
    restored = Partitions(partitions=4)
    restored.followers = replays
    restored.now = NOON + 10_000
    for partition in restored.ids:
        restored.crash(partition)
    for home in (*homes, *restored.ids):
        restored.start(3, {"order": key_at(home, 4)})
    restored.settle()
    return sorted(variables["number"] for _, variables in restored.jobs("send"))


@pytest.mark.parametrize("seed", seeds(60))
def test_every_time_is_cut_as_with_all_states_at_hand_and_each_message_arrives_once(tmp_path, monkeypatch, seed):
    # Many batches have several records, and a segment may end between them.
    monkeypatch.setattr(records, "MAX_PART_BYTES", 150)
    random = Random(seed)
    cells = ArchivedCells(tmp_path)
    for partition in random.sample(cells.cluster.ids, 4):
        cells.play(random, 25)
        cells.take_snapshot(partition)
    since = cells.time
    for partition in cells.cluster.ids:
        cells.add_segment(partition)
    for partition in 3 * random.sample(cells.cluster.ids, 4):
        cells.play(random, 12)
        cells.add_segment(partition, without=random.randint(0, 1))

    for until in (since, *random.sample(range(since, cells.time), 8), None):
        whole = cells.describe(until)
        limits = find_cut(tmp_path, whole)
        replays = cells.replay(whole.find_part(1), limits) | cells.replay(whole.find_part(2), limits)

        cut = list_positions(replays)
        assert cut == list_positions(cells.replay(whole, whole.ends))
        assert all(cut[partition] >= end for partition, end in cells.first_ends.items())
        kept = {number: home for number, home, position in cells.published if position <= cut[home]}
        assert deliver_all(replays, kept.values()) == list(kept)


def test_requests_that_a_salvage_renumbers_do_not_hold_the_cut_back(tmp_path):
    cells = ArchivedCells(tmp_path)
    cluster = cells.cluster
    mark_salvaged_outboxes(cluster.followers[1].engine.state.outboxes, CELLS[1])
    cluster.crash(1)
    for partition in cluster.ids:
        cells.take_snapshot(partition)
    cluster.start(1, {"order": key_at(3, 4)})
    sender = cluster.leaders[1].state
    cluster.do(1, "renumber_requests", 3, cluster.leaders[3].state.received[1], 1)
    cluster.do(3, "recover", 1, sender.outboxes[3].delivered, repeat_requests(sender, 3), commits=False)
    cluster.carry(1, 3)
    for partition in cluster.ids:
        cells.add_segment(partition)

    assert find_cut(tmp_path, cells.describe()) == list_positions(cluster.followers)


def test_no_index_continues_past_an_added_partition(tmp_path):
    cells = ArchivedCells(tmp_path)
    cells.take_snapshot(1)
    cells.cluster.do(1, "add_partition")

    with pytest.raises(PartitionsChanged):
        cells.add_segment(1)


def make_manifest(*cells):
    chain = Chain("chain", NOON, 0, [])
    return [Manifest.begin(chain, dict.fromkeys(partitions, PartitionContent(0, 0))) for partitions in cells]


def test_a_manifest_adds_up_the_counts_of_its_cells_and_names_their_latest_release():
    first, second = parts = make_manifest([1], [2])
    first.counts = [Counts(10, 1, 1, 0, 0, 0, 7), Counts(30, 2, 0, 0, 0, 0, 8)]
    second.counts = [Counts(40, 200, 0, 0, 0, 1, 8), Counts(20, 100, 5, 0, 0, 0, 7)]
    second.release = "10.0.0"

    whole = join_parts(parts, begin_index(parts), 2)

    assert whole.counts[0] == Counts(20, 101, 6, 0, 0, 0, 7)
    assert [(it.at, it.instances, it.processes) for it in whole.counts[1:]] == [(30, 102, 8), (40, 202, 8)]
    assert ([part.counts[0].at for part in whole.cells], whole.release) == ([30, 40], "10.0.0")


@pytest.mark.parametrize(
    ("cells", "layout", "fits"),
    [
        ([[1, 2]], Layout(4, cell_size=2), True),
        ([[1, 2]], Layout(2, cell_size=1), False),
        ([[1], [2]], Layout(3, replicas=3, cell_size=1), True),
        ([[1], [2]], Layout(2), False),
        ([[1], [2]], Layout(4, cell_size=2), False),
        ([[1], [2], [3]], Layout(2, cell_size=1), False),
    ],
)
def test_a_backup_fits_a_cluster_that_keeps_each_partition_in_its_cell(cells, layout, fits):
    parts = make_manifest(*cells)
    manifest = join_parts(parts, begin_index(parts), 1) if len(parts) > 1 else parts[0]

    assert manifest.fits_cells(layout) == fits
