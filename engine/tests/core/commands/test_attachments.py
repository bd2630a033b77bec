"""Attachments survive replays, snapshots and paging, expire, and keep to their quota."""

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.limits.eviction import Eviction
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MEGABYTE, MemoryLimits
from flowplane_engine.core.records.attachment_rows import UPLOAD_MS
from flowplane_engine.core.state.snapshot import load_state
from tests.core.paging import Stores
from tests.core.scenario import NOON, Scenario
from tests.core.uploads import upload
from tests.node.rest.client import SCAN


def test_an_interrupted_upload_takes_the_quota_until_it_is_repeated_or_expires():
    scenario = Scenario()
    scenario.do(scenario.engine.set_limits, {"document_megabytes": 1, "document_count": 2})
    first = upload(scenario, "a", SCAN, pieces=1)
    with pytest.raises(CommandRejected, match=r"take 0\.6 of 1 MB"):
        upload(scenario, "b", SCAN)
    upload(scenario, "a", SCAN, pieces=2)
    with pytest.raises(CommandRejected, match="replaced during its upload"):
        scenario.do(scenario.engine.continue_attachment, first.key, first.piece_keys[1], b"late")
    scenario.wait(UPLOAD_MS // 1000)
    upload(scenario, "b", SCAN)
    upload(scenario, "empty", b"")
    scenario.wait(UPLOAD_MS // 1000)
    with pytest.raises(CommandRejected, match="has 2 documents"):
        upload(scenario, "c")


def test_they_leave_memory_at_once_and_are_read_deleted_and_expired_on_disk(tmp_path):
    scenario = Scenario(checks_each_command=False)
    with Stores(tmp_path) as stores:
        state = stores.attach(scenario.engine).state
        for name, expires_at in (("kept", 0), ("late", NOON + 2000), ("soon", NOON + 1000)):
            upload(scenario, name, SCAN, expires_at=expires_at)
        unfinished, size = upload(scenario, "open", SCAN, pieces=1), state.attachments.size
        eviction = Eviction(state, 32 * MEGABYTE)
        assert eviction.note(1)
        eviction.trim()
        assert (list(state.attachments.rows), state.attachments.pieces) == ([unfinished.key], {})

        engine = scenario.engine = Engine(load_state(scenario.engine.snapshot(), stores.prepare))
        table = engine.state.attachments
        assert b"".join(map(table.read_piece, table.find("kept").piece_keys)) == SCAN
        assert (table.size, table.pieces, engine.next_due()) == (size, {}, NOON + 1000)
        scenario.wait(1)
        assert (table.find("soon"), engine.next_due()) == (None, NOON + 2000)
        # The engine finishes what an interrupted call leaves.
        names = "kept", "late", "soon", unfinished.key
        assert [scenario.do(engine.delete_attachments, [it]) for it in names] == [1, 1, 0, 1]
        assert (table.find("kept"), engine.state.pages.count("pieces")) == (None, {(): 2})
        engine = scenario.engine = Engine(load_state(scenario.engine.snapshot(), stores.prepare))
        scenario.wait(0)
        assert (engine.state.pages.totals.counts, engine.next_due()) == ({}, None)
        scenario.check()


def test_the_first_one_waits_for_the_upgrade_of_all_nodes():
    scenario = Scenario()
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=4))
    with pytest.raises(CommandRejected, match=r"Documents need release 1\.7\.0"):
        upload(scenario, "a")
    assert scenario.log == []
