"""The queue of open jobs follows the jobs, also in a history that an earlier release has written."""

import pytest
from flowplane_engine.protocol.camunda7.names import CANDIDATES_PATH
from flowplane_engine.view.history.tables.migrations import migrate
from tests.languages.bpmn.build import job_priority, process, service_task, start
from tests.view.scenario import ViewScenario


@pytest.mark.parametrize("source", ["log", "snapshot", "upgrade"])
def test_a_fetch_finds_the_ready_jobs_by_priority(source):
    scenario = ViewScenario(process(start(), service_task("pay", extensions=job_priority("=rank"))))
    scenario.is_following = source != "snapshot"
    jobs = {}
    for rank in (1, 9, 5, 8, 7):
        scenario.start({"rank": rank})
        jobs[rank] = max(scenario.engine.state.waits)
    scenario.complete("pay")
    scenario.take("pay", 2)
    scenario.do(scenario.engine.fail_job, jobs[7], 1)
    if source == "snapshot":
        scenario.continue_from_snapshot()
    if source == "upgrade":
        scenario.database.executescript("DROP TABLE open_jobs; DELETE FROM migrations WHERE number = 50")
        migrate(scenario.database)

    found = scenario.read(
        f"POST {CANDIDATES_PATH}", topicName="pay", notPaused=[], sorting=[{"sortBy": "priority", "sortOrder": "desc"}]
    )

    assert [it["key"] for it in found] == [jobs[7], jobs[5], jobs[1]]
    assert scenario.read("GET /external-task/count") == {"count": 4}
