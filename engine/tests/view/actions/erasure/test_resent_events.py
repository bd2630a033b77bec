"""An erased event that is sent again stays, whether or not a view has applied the erasure by then."""

import asyncio
from contextlib import closing

import msgspec
import pytest
from flowplane_engine.protocol.erasures import Erasure, make_digest
from flowplane_engine.protocol.event_log import Appended
from flowplane_engine.protocol.events.cloudevents import Event
from flowplane_engine.protocol.events.records import Batch, encode_record
from flowplane_engine.protocol.history import EVENT_RECORDS, REPLAY_PLAN, PartitionPlan, ReplayPlan
from flowplane_engine.protocol.messages import FOLDER, ClientRequest, LogRange, Progress, ViewSettings
from flowplane_engine.storage.log import frames
from flowplane_engine.storage.versions import RESTORED_ERASURES, RESTORED_HISTORY
from flowplane_engine.view.actions.erasure import erasures
from flowplane_engine.view.actions.erasure.originals import list_erasures_to_finish
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.events.file import open_events
from flowplane_engine.view.restored_history import open_history
from tests.core.scenario import NOON
from tests.view.actions.erasure.applying import apply, dump
from tests.view.events.sending import event
from tests.view.events.storing import add
from tests.view.monitors.scenario import MonitorScenario
from tests.view.shared_entries import FailingView, run


def list_events(scenario):
    return [(it["number"], it["id"], it["type"]) for it in scenario.ask("events", order="asc")["items"]]


@pytest.mark.parametrize("is_applied_first", [True, False])
@pytest.mark.parametrize("members", [{"subject": "ann"}, {"data": {"mail": "ann"}}])
def test_it_replaces_the_erased_one_and_other_repetitions_are_dropped(tmp_path, members, is_applied_first):
    scenario = MonitorScenario(tmp_path)
    scenario.define(event_key="data.mail" if "data" in members else "subject")
    add(scenario, [event("a", "secret", **members), event("b", "placed", subject="bob")])
    scenario.catch_up()
    scenario.change(path="erasures", business_key="ann")
    if is_applied_first:
        apply(scenario)
    scenario.wait(1)

    assert add(scenario, [event("b", "again", subject="ann"), event("a", "resent", **members)]) == (1, 1)
    assert add(scenario, event("a", "third", **members)) == (0, 1)
    apply(scenario)

    assert list_events(scenario) == [(2, "b", "placed"), (4, "a", "resent")]
    assert scenario.path("ann") == ["resent"]
    assert "secret" not in dump(scenario)


def test_one_that_has_arrived_before_the_erasure_is_a_repetition_even_if_it_is_read_later(tmp_path):
    scenario = MonitorScenario(tmp_path)
    add(scenario, event("a", subject="ann"))
    scenario.catch_up()
    scenario.change(path="erasures", business_key="ann")

    assert add(scenario, event("a", subject="bob")) == (0, 1)
    apply(scenario)

    assert list_events(scenario) == []


def test_an_erased_one_that_is_read_late_and_replaced_leaves_no_byte(tmp_path, monkeypatch):
    # The test ends each rest before a rewrite itself, however slow the machine is.
    monkeypatch.setattr(erasures, "_REPLICATION_SECONDS", 3600)
    scenario = MonitorScenario(tmp_path)
    add(scenario, event("b"))
    scenario.catch_up()
    report = scenario.change(path="erasures", business_key="ann")
    apply(scenario)
    assert scenario.view.erasures.list_rewritten() == ()
    scenario.view.erasures._rests_until = 0
    apply(scenario)
    assert scenario.view.erasures.list_rewritten() == (report["id"],)
    add(scenario, event("a", subject="ann", data="canary " * 1000))
    scenario.wait(1)
    add(scenario, event("a", "resent", subject="ann"))

    apply(scenario)
    assert scenario.view.erasures.list_rewritten() == ()
    scenario.view.erasures._rests_until = 0
    apply(scenario)

    assert scenario.view.erasures.list_rewritten() == (report["id"],)
    assert [it.name for it in tmp_path.rglob("*.db*") if b"canary" in it.read_bytes()] == []
    assert list_events(scenario)[-1] == (3, "a", "resent")


def make_record(position, content):
    return encode_record([Batch(NOON + position, [Event("shop", "a", "placed", "ann", NOON, content)])])


def store(view, position, content):
    return view.event_follower.take(Appended("events", position, make_record(position, content)))


@pytest.mark.parametrize("was_active", [False, True])
def test_another_view_keeps_it_before_it_has_learned_of_the_erasure(tmp_path, was_active):
    async def play(entries):
        active = await FailingView(entries).start(tmp_path / "active")
        standby = await FailingView(entries).start(tmp_path / "standby")
        if was_active:
            await standby.take_over()
            standby.replicator.is_in_use = True
        await active.take_over()
        if not was_active:
            await standby.replicator.follow()
        views = active.view, standby.view
        assert [await store(view, 1, b"first") for view in views] == [[1], [1]]
        active.view.follower.progress.now = active.view.follower.as_of = NOON + 1
        request = ClientRequest("POST", "erasures", b'{"business_key": "ann"}', None)
        assert (await respond_later(active.view, request)).status == 200
        await active.replicator.confirm()

        assert [await store(view, 2, b"resent") for view in views] == [[1], [1]]

        assert not standby.view.erasures.entries
        for view in views:
            assert view.events.database.execute("SELECT number, content FROM events").fetchall() == [(2, b"resent")]

    run(tmp_path, play)


@pytest.mark.parametrize(("is_active", "counts", "position"), [(False, None, 1), (True, [0], 2)])
def test_only_a_standby_waits_at_a_repetition_until_it_can_ask_for_erasures(tmp_path, is_active, counts, position):
    async def play(entries):
        node = await FailingView(entries).start(tmp_path / "view")
        node.replicator.is_in_use = is_active
        node.replicator._ask = lambda _: asyncio.sleep(0)
        assert [await store(node.view, it, b"content") for it in (1, 2)] == [[1], counts]
        assert node.view.event_follower.find_position("events") == position

    run(tmp_path, play)


def test_a_restore_keeps_it_if_the_archive_has_both_events(tmp_path):
    restored = tmp_path / RESTORED_HISTORY
    restored.mkdir(parents=True)
    (tmp_path / FOLDER).mkdir()
    plan = ReplayPlan({1: PartitionPlan("snapshot", snapshot_position=0, logs=[], end=0, continues_at=0)}, None)
    (restored / REPLAY_PLAN).write_bytes(msgspec.json.encode(plan))
    records = [frames.wrap(it, make_record(it, content)) for it, content in ((1, b"first"), (2, b"resent"))]
    (restored / EVENT_RECORDS).write_bytes(b"".join(records))
    key = make_digest(b"secret", "ann")
    erasure = Erasure(id="er_1", created_at=NOON + 1, secret=b"secret", business_key=key, event_keys=("subject",))
    (tmp_path / RESTORED_ERASURES).write_bytes(msgspec.json.encode([erasure]))
    progress = Progress(NOON + 3, True, {1: LogRange(1, 0, "")}, None, 2**40)

    asyncio.run(open_history(ViewSettings(str(tmp_path), origin="restored"), progress)).close()

    with closing(open_events(tmp_path)) as events:
        assert events.execute("SELECT content FROM events").fetchall() == [(b"resent",)]
        assert list_erasures_to_finish(events) == {"er_1"}
