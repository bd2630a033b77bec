"""The queue of open jobs follows the jobs, also in a history that an earlier release has written."""

from contextlib import closing

import pytest
from flowplane_engine.protocol.camunda7.names import CANDIDATES_PATH
from flowplane_engine.view.history.tables import open_jobs
from flowplane_engine.view.history.tables.database import open_database
from flowplane_engine.view.history.tables.list_indexes import add_list_indexes
from flowplane_engine.view.history.tables.migrations import migrate
from tests.languages.bpmn.build import job_priority, process, service_task, start
from tests.view.scenario import ViewScenario


@pytest.mark.parametrize("source", ["log", "snapshot", "upgrade"])
def test_a_fetch_finds_the_ready_jobs_by_priority(source):
    scenario = ViewScenario(process(start(), service_task("pay", extensions=job_priority("=rank"))))
    scenario.is_following = source != "snapshot"
    if source != "upgrade":
        scenario.read("GET /external-task/count")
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


def test_the_jobs_are_indexed_in_steps_between_which_they_change(monkeypatch):
    monkeypatch.setattr(open_jobs, "_JOBS_AT_ONCE", 2)
    scenario = ViewScenario(process(start(), service_task("pay")))
    for _ in range(7):
        scenario.start()
    open_jobs.add_some_open_jobs(scenario.database)
    assert scenario.database.execute("SELECT count(*) FROM open_jobs").fetchone() == (2,)
    scenario.complete("pay")
    scenario.take("pay", 2)
    scenario.start()

    found = scenario.read(
        f"POST {CANDIDATES_PATH}", topicName="pay", notPaused=[], sorting=[{"sortBy": "createTime", "sortOrder": "asc"}]
    )

    assert [it["key"] for it in found] == list(scenario.engine.state.ready_jobs["pay"])


@pytest.mark.parametrize(("spare_bytes", "count"), [(0, 0), (2**20, 1)])
def test_an_earlier_history_gets_an_index_only_if_the_disk_has_room(tmp_path, spare_bytes, count):
    with closing(open_database(tmp_path / "view.db")) as database:
        database.executescript("DROP INDEX elements_by_start; INSERT INTO elements (key) VALUES (1)")

        add_list_indexes(tmp_path / "view.db", spare_bytes)

        assert len(database.execute("SELECT 1 FROM sqlite_master WHERE name = 'elements_by_start'").fetchall()) == count
