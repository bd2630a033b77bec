"""A source offers what the engine's present data lacks, also in a copy and after the rollback of a restore."""

import sqlite3
import zlib
from contextlib import closing
from types import SimpleNamespace

import msgspec
import pytest
from flowplane_engine.protocol.entries import RestoredOffsets
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.storage.versions import RESTORED_OFFSETS
from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.sources.position import Position
from flowplane_engine.view.sources.ranges import Range
from flowplane_engine.view.sources.restores import follow_timeline

ORDERS = Partition("orders", 0)
SOURCE = SimpleNamespace(id="source", message=object(), start="earliest", created_at=1)


@pytest.fixture
def position():
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as database:
        yield Position(database, SOURCE.id, 0)


@pytest.fixture
def start_on(position, tmp_path):
    def start_on(timeline, backup=b""):
        if backup:
            offsets = RestoredOffsets(timeline, 5, {SOURCE.id: zlib.compress(backup)})
            (tmp_path / RESTORED_OFFSETS).write_bytes(msgspec.json.encode(offsets))
        settings = ViewSettings(str(tmp_path), timeline=timeline, origin=f"{timeline} {zlib.crc32(backup)}")
        follow_timeline(SOURCE, position, settings, 10)

    return start_on


def read_until(position, offset):
    with position.advancing({ORDERS: offset}) as tally:
        tally.has_begun = True
        tally.taken_count = offset
    return position.dump()


@pytest.fixture
def backup(position, start_on):
    """It has ten records, and is restored as timeline 2 after twenty."""
    start_on(0)
    backup = read_until(position, 10)
    read_until(position, 20)
    start_on(2, backup)
    return backup


def test_a_rollback_offers_the_earlier_offer_and_what_was_read_meanwhile(position, start_on, backup):
    read_until(position, 30)
    start_on(3, backup)
    read_until(position, 35)

    start_on(2, backup)

    assert position.tally.missed == [Range(ORDERS, 10, 20), Range(ORDERS, 30, 35)]


def test_a_rollback_does_not_repeat_an_offer_that_was_accepted_for_the_restored_data(position, start_on, backup):
    position.go_back(position.tally.missed)

    start_on(0)

    position.jump()
    assert position.offsets == {ORDERS: 20}
    assert position.tally.missed == []


def test_a_rollback_offers_all_records_of_a_source_that_began_after_the_restore(position, start_on):
    start_on(1)
    read_until(position, 10)

    start_on(0)

    assert position.tally.missed == [Range(ORDERS, 0, 10)]


@pytest.mark.parametrize("timeline", [1, 2, 3])
def test_a_copy_keeps_an_open_offer(position, start_on, backup, timeline):
    copied = read_until(position, 30)

    start_on(timeline, copied)

    assert position.tally.missed == [Range(ORDERS, 10, 20)]


def test_a_rewind_that_only_the_source_has_stored_is_reported(position):
    position.check_rewinds(1, 10)
    assert position.tally.loss is None

    position.check_rewinds(2, 20)

    assert "has not gone back" in position.tally.loss.summary


def test_a_rollback_to_data_with_unknown_offsets_is_reported_and_offers_nothing(position, start_on, backup):
    start_on(3, backup)
    position.tally.departures = []

    start_on(2, backup)

    assert position.tally.missed == []
    assert "not known" in position.tally.loss.explanation
