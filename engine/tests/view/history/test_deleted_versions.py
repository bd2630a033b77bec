"""The view shows a deleted version only for the history of its instances."""

import pytest
from tests.core.versions import child, deploy
from tests.view.scenario import ViewScenario


@pytest.mark.parametrize("is_following", [True, False])
def test_the_latest_version_is_one_that_still_starts(is_following):
    scenario = ViewScenario(child("first"))
    (used,) = deploy(scenario, child("second"))
    key = scenario.start(process_id="child")
    scenario.complete("second")
    (unused,) = deploy(scenario, child("third"))
    scenario.is_following = is_following
    for it in (used, unused):
        scenario.do(scenario.engine.delete_resource, it.key)
    if not is_following:
        scenario.continue_from_snapshot()

    process = scenario.ask("processes/child")
    assert process["version"] == scenario.ask("processes")["items"][0]["version"] == 1
    assert [(it["version"], it["is_deleted"]) for it in process["versions"]] == [(2, True), (1, False)]
    assert scenario.ask(f"instances/{key}")["version"] == 2
