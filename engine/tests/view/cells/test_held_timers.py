"""Timers that wait for a lost cell show as a problem, and any cell that is left releases them."""

import json

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.protocol.messages import Response
from tests.core.partitions import key_at
from tests.core.waits.races import DEADLINE, PAY, A, handler, model
from tests.languages.bpmn import build as b
from tests.view.cells.scenario import CellScenario


class ReleasingScenario(CellScenario):
    async def send_command(self, command):
        key = json.loads(command.body)["key"]
        self.do(partition_of_key(key), "release_timer", key)
        return Response(200, b"{}")


@pytest.fixture
def scenario(tmp_path):
    """The first cell is down, and each of the two others has a timer that waits for it."""
    scenario = ReleasingScenario(tmp_path, PAY, cells=3)
    scenario.several.down = {1}
    for partition in (2, 3):
        scenario.start(partition, {"id": key_at(1, skip=partition)})
    scenario.wait(600)
    return scenario


def list_timer_stalls(scenario):
    stalls = scenario.several.ask("stalls", at=2, reason="overdue_timer")["items"]
    return [(stall["subject"], stall["element_id"], stall["count"]) for stall in stalls]


def release(scenario, **members):
    return scenario.several.ask("timers/release", method="POST", at=2, body={"process_id": "process", **members})


def test_the_timers_of_all_cells_are_one_problem(scenario):
    assert list_timer_stalls(scenario) == [("held", "pay", 2)]


def test_a_release_reaches_every_cell_that_is_left(scenario):
    answer = release(scenario, element_id="pay")
    scenario.wait(0)

    assert answer["count"] == 2
    assert answer["silent_cells"] == [1]
    assert list_timer_stalls(scenario) == []


@pytest.mark.parametrize("members", [{"dry_run": True}, {"element_id": "shipped"}, {"process_id": "other"}])
def test_a_dry_run_or_another_place_releases_nothing(scenario, members):
    release(scenario, **members)
    scenario.wait(0)

    assert list_timer_stalls(scenario) == [("held", "pay", 2)]


def test_a_deadline_that_gives_a_late_job_its_time_is_no_problem(tmp_path):
    scope = b.subprocess("all", b.start("s"), b.catch("rest", DEADLINE), b.service_task("work"))
    file = model(scope, [b.boundary("deadline", "all", b.timer("PT30M"))], handler(A, interrupting=False))
    scenario = CellScenario(tmp_path, file, cells=3)
    scenario.start(2, {"id": key_at(2)})
    scenario.wait(3600)

    scenario.wait(600)

    assert len(scenario.leaders[2].state.holds) == 1
    assert list_timer_stalls(scenario) == []
