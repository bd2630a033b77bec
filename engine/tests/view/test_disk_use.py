"""History is deleted early only if that ends a shortage, and every such deletion is counted."""

import asyncio
from types import SimpleNamespace

import pytest
from flowplane_engine.node.partitions.view_lag import keeps_unviewed
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.storage.log.stream import Log
from flowplane_engine.support.times import DAY
from flowplane_engine.view.disk_use import delete_expired, end_disk_shortage, keep_within_limit
from flowplane_engine.view.history.tables.database import measure_bytes
from tests.node.process import ONE_TASK
from tests.view.scenario import ViewScenario

MEGABYTE = 2**20


def finish(count, text_bytes, folder="no/folder", max_bytes=2**30):
    """Return a view with so many completed instances, and their keys."""
    scenario = ViewScenario(ONE_TASK, settings=ViewSettings(str(folder), max_bytes))
    keys = []
    for _ in range(count):
        keys.append(scenario.start({"text": "x" * text_bytes}))
        scenario.complete("pay")
        scenario.wait(1)
    scenario.view.follower.progress.now = scenario.now
    return scenario, keys


def run_short(scenario, missing_bytes):
    scenario.view.follower.progress.spare_bytes = 64 * MEGABYTE - missing_bytes
    list(end_disk_shortage(scenario.view))


def test_a_view_without_space_pauses_and_keeps_its_history():
    scenario, keys = finish(20, 10)
    follower = scenario.view.follower
    follower.progress.spare_bytes = -128 * MEGABYTE

    async def pause():
        running = asyncio.create_task(follower.run())
        follower.follow(follower.progress)
        while follower.state != "no_space":
            await asyncio.sleep(0)
        running.cancel()

    asyncio.run(pause())

    assert scenario.keys(state="completed", order="asc") == keys


@pytest.mark.parametrize("missing_bytes", [1_500_000, 32 * MEGABYTE, 192 * MEGABYTE])
def test_a_shortage_that_deleting_would_not_end_costs_nothing(tmp_path, missing_bytes):
    scenario, keys = finish(20, 50_000, tmp_path)
    for _ in range(20):
        scenario.start({"text": "x" * 50_000})
    damaged = tmp_path / "view.damaged-99999999999999/view.db"
    damaged.parent.mkdir()
    damaged.write_text("The only copy")

    run_short(scenario, missing_bytes)

    assert scenario.keys(state="completed", order="asc") == keys
    assert (scenario.count_losses(), damaged.exists()) == ({}, True)


def test_only_the_oldest_instances_end_a_shortage_and_are_reported():
    scenario, keys = finish(20, 50_000)

    run_short(scenario, 225_000)

    assert scenario.keys(state="completed", order="asc") == keys[5:]
    assert scenario.count_losses() == {("instances", "disk_shortage"): 5}
    (stall,) = scenario.ask("stalls")["items"]
    assert "5 ended instances" in stall["explanation"]
    scenario.wait(8 * 86_400)
    assert (scenario.stalls(), scenario.count_losses()) == ([], {})


@pytest.mark.parametrize("text_bytes", [0, 200, 3000])
def test_the_largest_shortage_that_costs_history_is_ended_by_that(text_bytes):
    scenario, _ = finish(300, text_bytes)
    missing_bytes = before = measure_bytes(scenario.database)[0]
    while not scenario.count_losses():
        missing_bytes = missing_bytes * 9 // 10
        run_short(scenario, missing_bytes)

    assert before - measure_bytes(scenario.database)[0] >= missing_bytes
    assert scenario.count_losses()["instances", "disk_shortage"] > 100


def test_a_short_disk_costs_no_history_while_another_node_has_room():
    scenario, keys = finish(20, 50_000)
    scenario.view.follower.progress.has_peer_with_room = True

    run_short(scenario, 225_000)

    assert scenario.keys(state="completed", order="asc") == keys


def test_the_size_limit_counts_what_it_deletes():
    scenario, keys = finish(40, 50_000, max_bytes=2 * MEGABYTE)

    list(keep_within_limit(scenario.view))

    deleted = scenario.count_losses()["instances", "size_limit"]
    assert scenario.keys(state="completed", order="asc") == keys[deleted:]
    assert 2 * MEGABYTE - 100_000 < measure_bytes(scenario.database)[0] <= 2 * MEGABYTE


@pytest.mark.parametrize(("ended", "kept"), [(5, 5), (30, 10)])
def test_running_instances_above_the_limit_leave_half_of_it_to_ended_ones(ended, kept):
    scenario, _ = finish(ended, 50_000, max_bytes=MEGABYTE)
    for _ in range(30):
        scenario.start({"text": "x" * 50_000})

    list(keep_within_limit(scenario.view))

    assert scenario.ask("instances", state="completed")["total"] == kept


@pytest.mark.parametrize(
    ("unviewed_megabytes", "free_megabytes", "is_kept"),
    [(1, 0, True), (20, 60, True), (20, 120, False), (20, 30, False)],
)
def test_a_short_disk_keeps_unread_records_unless_deleting_them_helps(unviewed_megabytes, free_megabytes, is_kept):
    log = Log(None, 1, 1000)
    log.size = unviewed_megabytes * MEGABYTE
    free_bytes = free_megabytes * MEGABYTE
    disk = SimpleNamespace(
        is_low=True, free_bytes=free_bytes, spare_bytes=free_bytes - 128 * MEGABYTE, snapshot_bytes={}
    )
    assert keeps_unviewed(log, 0, disk, is_peer_short_of_disk=True) == is_kept


def test_the_whole_of_a_large_value_goes_before_any_instance():
    scenario = ViewScenario(ONE_TASK, settings=ViewSettings("no/folder", max_bytes=2**21))
    for _ in range(3):
        scenario.start({"scan": "x" * 800_000})
        scenario.complete("pay")

    list(keep_within_limit(scenario.view))

    found = scenario.read("POST /variables/search", query="truncateValues=false")["items"]
    assert (len(found), found[0]["isTruncated"]) == (3, True)
    assert set(scenario.count_losses()) == {("values", "size_limit")}


@pytest.mark.parametrize("is_test", [True, False])
def test_only_a_test_engine_keeps_history_when_a_year_has_passed(is_test):
    scenario = ViewScenario(ONE_TASK, settings=ViewSettings("no/folder", is_test=is_test))
    scenario.start()
    scenario.complete("pay")
    scenario.view.follower.progress.now += 366 * DAY

    list(delete_expired(scenario.view))

    assert scenario.ask("instances", state="completed")["total"] == is_test
    assert scenario.count_losses() == {}
