"""Idempotency keys on disk behave like those in memory."""

from random import Random

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.start_keys import FirstStart
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.page_export import export
from flowplane_engine.storage.paging import Paging
from flowplane_engine.storage.snapshots import SnapshotFolder

HOUR_MS = 3_600_000
MEMORY_LIMIT = 64_000


class Keys:
    """Gives the same keys to a state with a page file, and to one without."""

    def __init__(self, folder):
        self.snapshots = SnapshotFolder(folder)
        self.paging = Paging(self.snapshots, 1, Layout(1), MEMORY_LIMIT)
        self.paged = self.paging.start_replay().engine
        self.plain = Engine()
        self.fingerprints = []
        self._random = Random(1)

    def add(self, count, hour, tag=b""):
        for _ in range(count):
            # Three shards get all keys, so that each fills several pages.
            fingerprint = self._random.randrange(3).to_bytes(2) + tag + self._random.randbytes(22 - len(tag))
            for engine in (self.paged, self.plain):
                engine.state.start_keys.add(fingerprint, FirstStart(len(self.fingerprints), 1), hour * HOUR_MS)
            self.fingerprints.append(fingerprint)
            self.paging.free_memory(100)

    def list_known(self, hour):
        found = (self.paged.state.start_keys.find(it, hour * HOUR_MS) for it in self.fingerprints)
        return [first.instance_key for first in found if first]


@pytest.fixture
def keys(tmp_path):
    keys = Keys(tmp_path)
    keys.add(1000, hour=100)
    keys.add(1000, hour=101)
    yield keys
    keys.paging.close()


def test_keys_beyond_the_memory_are_found_on_disk(keys):
    assert keys.paged.state.start_keys.memory_bytes <= MEMORY_LIMIT / 32
    assert keys.list_known(101) == list(range(2000))


def test_keys_with_the_same_tag_are_told_apart(keys):
    keys.add(600, hour=101, tag=b"same")

    assert keys.list_known(101) == list(range(2600))


def test_a_key_on_disk_refuses_another_request(keys):
    with pytest.raises(CommandRejected, match="instance 0 with another request"):
        keys.paged.state.start_keys.find(keys.fingerprints[0][:16] + bytes(8), 101 * HOUR_MS)


def test_expiry_frees_pages_and_gives_the_same_snapshot_as_in_memory(keys):
    keys.add(500, hour=125)

    assert keys.list_known(125) == list(range(1000, 2500))
    assert all(first > 0 for first, _ in keys.paged.state.pages.totals.key_ranges.values())
    assert keys.paged.snapshot() == keys.plain.snapshot()


def test_the_store_is_empty_after_all_keys_have_expired(keys):
    keys.add(1, hour=126)

    assert not keys.paged.state.pages.totals.is_used


def test_a_clock_that_goes_back_revives_no_expired_key(keys):
    keys.paged.state.start_keys.expire(200 * HOUR_MS)
    keys.paged.state.start_keys.set_clock_back(100 * HOUR_MS)

    keys.add(1, hour=100)

    assert keys.list_known(100) == [2000]


def test_a_checkpoint_has_all_keys(keys):
    keys.paging.close_at(7, 0)

    keys.paged = keys.paging.start_replay().engine

    assert keys.list_known(101) == list(range(2000))


def test_an_exported_snapshot_has_all_keys_and_loads_within_the_memory(keys, tmp_path):
    keys.paging.close_at(7, 0)
    export(tmp_path, 7, 1)
    keys.snapshots.publish(7)

    keys.paged = keys.paging.start_from(keys.snapshots.load_newest()).engine

    assert keys.paged.state.start_keys.memory_bytes <= MEMORY_LIMIT / 32
    assert keys.list_known(101) == list(range(2000))
