"""The details of an external task's failures are bounded, and leave the history with their instance."""

import pytest
from flowplane_engine.core.commands.external_tasks import ExternalAction, ExternalWork
from tests.core.camunda7.build import external, line
from tests.view.scenario import ViewScenario


@pytest.fixture
def scenario():
    scenario = ViewScenario(line(external("ship")))
    scenario.start()
    failure = ExternalWork(ExternalAction.FAIL, "ada", retries=1, details="x" * 5000)
    for _ in range(25):
        (job,) = scenario.do(scenario.engine.activate_jobs, "ship", 1, 1000, "ada")
        scenario.do(scenario.engine.work_on_external_task, job.key, failure)
    return scenario


def test_only_the_last_failure_keeps_all_its_details(scenario):
    entries = scenario.read("GET /history/external-task-log", failureLog=True)

    details = [scenario.read("GET /logged-details/{id}", it["id"])["details"] for it in entries]

    assert list(map(len, details)) == [2000] * 20 + [5000]


def test_no_details_outlast_their_instance(scenario):
    scenario.database.execute("DELETE FROM instances")

    assert scenario.database.execute("SELECT * FROM failure_details").fetchall() == []
