"""A backlog on a lost cell shows as a problem once a result waits for it, and any cell that is left releases it."""

import json

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.waits import backlogs
from flowplane_engine.protocol.messages import Response
from tests.core.partitions import key_at
from tests.core.waits.races import A, model
from tests.languages.bpmn import build as b
from tests.view.cells.scenario import CellScenario

FILE = model(b.service_task("work"), [b.boundary("each", "work", A, interrupting=False), b.end("handled")])


class ReleasingScenario(CellScenario):
    async def send_command(self, command):
        key = json.loads(command.body)["key"]
        self.do(partition_of_key(key), "release_backlog", key)
        return Response(200, b"{}")


@pytest.fixture
def scenario(tmp_path, monkeypatch):
    """The first cell is lost after the first portion of a backlog, and a job's result waits for the rest."""
    monkeypatch.setattr(backlogs, "MESSAGES_AT_ONCE", 6)
    scenario = ReleasingScenario(tmp_path, FILE, cells=3)
    scenario.wait(0)
    scenario.settle()
    for _ in range(20):
        scenario.publish("A", key_at(1), ttl=3600)
    scenario.instance = scenario.start(2, {"id": key_at(1)})
    scenario.carry(2, 1)
    scenario.carry(1, 2)
    scenario.several.down = {1}
    scenario.complete(2, "work")
    for seconds in (0, 1, 10):
        scenario.now += seconds * 1000
        scenario.do(2, "process_due")
    return scenario


def list_stalls(scenario):
    stalls = scenario.several.ask("stalls", at=2, reason="long_wait")["items"]
    return [(stall["subject"], stall["element_id"], stall["count"]) for stall in stalls]


def release(scenario, kind="backlogs", **members):
    answer = scenario.several.ask(f"{kind}/release", method="POST", at=2, body={"process_id": "process", **members})
    scenario.do(2, "process_due")
    return answer


def test_the_backlog_is_a_problem_at_the_job(scenario):
    assert list_stalls(scenario) == [("held", "work", 1)]


def test_the_problem_ends_when_the_cell_answers(scenario):
    scenario.carry(2, 1)
    scenario.carry(1, 2)

    assert list_stalls(scenario) == []


def test_a_release_ends_the_instance_and_is_recorded(scenario):
    answer = release(scenario, element_id="work")

    instance = scenario.several.ask(f"instances/{scenario.instance}", at=2)
    assert answer["count"] == 1
    assert instance["state"] == "completed"
    assert [note["kind"] for note in instance["interventions"]] == ["release_backlog"]


@pytest.mark.parametrize("members", [{"dry_run": True}, {"element_id": "handled"}, {"kind": "timers"}])
def test_a_dry_run_or_another_release_leaves_it(scenario, members):
    release(scenario, **members)

    assert list_stalls(scenario) == [("held", "work", 1)]
