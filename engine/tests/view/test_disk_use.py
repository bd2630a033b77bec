"""One node's short disk must not cost the cluster its history."""

import pytest
from flowplane_engine.contract.protocol import ViewSettings
from flowplane_engine.support.times import DAY
from flowplane_engine.view.disk_use import delete_expired, keep_within_disk
from tests.node.process import ONE_TASK
from tests.view.scenario import ViewScenario


@pytest.mark.parametrize(("has_peer_with_room", "kept"), [(True, 1), (False, 0)])
def test_a_short_disk_costs_history_only_if_no_other_node_has_room(has_peer_with_room, kept):
    scenario = ViewScenario(ONE_TASK)
    scenario.start()
    scenario.complete("pay")
    assert scenario.ask("instances", state="completed")["total"] == 1
    progress = scenario.view.follower.progress
    progress.now, progress.spare_bytes, progress.has_peer_with_room = scenario.now, 32 * 2**20, has_peer_with_room

    list(keep_within_disk(scenario.view))

    assert scenario.ask("instances", state="completed")["total"] == kept


def test_the_whole_of_a_large_value_goes_before_any_instance():
    scenario = ViewScenario(ONE_TASK, settings=ViewSettings("no/folder", max_bytes=2**20))
    for _ in range(3):
        scenario.start({"scan": "x" * 400_000})
        scenario.complete("pay")

    list(keep_within_disk(scenario.view))

    found = scenario.read("POST /variables/search", query="truncateValues=false")["items"]
    assert (len(found), found[0]["isTruncated"]) == (3, True)


@pytest.mark.parametrize("is_test", [True, False])
def test_only_a_test_engine_keeps_history_when_a_year_has_passed(is_test):
    scenario = ViewScenario(ONE_TASK, settings=ViewSettings("no/folder", is_test=is_test))
    scenario.start()
    scenario.complete("pay")
    scenario.view.follower.progress.now += 366 * DAY

    list(delete_expired(scenario.view))

    assert scenario.ask("instances", state="completed")["total"] == is_test
