"""How many repairs a view keeps."""

import pytest
from flowplane_engine.view.actions.repairs import runner
from tests.view.scenario import ViewScenario


@pytest.mark.parametrize(("name", "limit"), [("MAX_REPAIRS", 2), ("MAX_ITEMS", 5)])
def test_an_ended_repair_makes_room_and_a_running_one_does_not(monkeypatch, name, limit):
    def start():
        body = {"action": {"type": "cancel"}, "instances": [2**51 + 1, 2**51 + 2]}
        return scenario.request("repairs", method="POST", body=body).status

    monkeypatch.setattr(runner, name, limit)
    scenario = ViewScenario()
    assert [start() for _ in range(3)] == [200, 200, 409]
    scenario.view.repairs.stop(2)
    assert start() == 200
    assert [it["id"] for it in scenario.ask("repairs")["items"]] == [3, 1]
