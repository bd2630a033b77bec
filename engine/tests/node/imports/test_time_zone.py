"""An import from a real Camunda 7.24.0 in Berlin asks for the zone, and its daily job then runs once a day."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from tests.core.camunda7.build import chain, line, model, node, tag

pytestmark = pytest.mark.servers

DAILY = tag("timerEventDefinition", tag("timeCycle", "0 40 22 * * ?"))


@pytest.fixture
def ours(engines):
    yield engines.ours
    engines.ours.choose_zone()


def test_a_cluster_without_a_zone_is_asked_for_one(engines, ours):
    ours.choose_zone(None)
    engines.theirs.deploy(line(node("userTask", "review")))

    report = engines.run("stage", code=6)

    (problem,) = report["problems"]
    assert "the cluster has no time zone yet" in problem
    assert report["phase"] is None


def test_another_zone_refuses_each_cycle_that_it_would_move(engines, ours):
    ours.choose_zone("UTC")
    late = node("boundaryEvent", "late", DAILY, attachedToRef="review", cancelActivity="false")
    engines.theirs.deploy(line(node("userTask", "review"), beside=late))
    engines.theirs.deploy(model(chain(node("startEvent", "start", DAILY), node("endEvent", "end")), process_id="daily"))
    engines.theirs.start("process")

    report = engines.run("check", code=6)

    assert "the cluster's time zone is UTC" in report["problems"][0]
    assert "the cluster's time zone is UTC" in report["refused"][0]["reason"]
    assert any("unlike the cluster's zone UTC" in it["message"] for it in report["warnings"])


def test_a_daily_job_continues_at_its_local_time(engines, ours):
    engines.theirs.deploy(model(chain(node("startEvent", "start", DAILY), node("userTask", "review"))))
    (job,) = engines.theirs.get("job")

    report = engines.move()

    (timer,) = ours.choose_zone()["timers"]
    local_times = [datetime.fromisoformat(it).astimezone(ZoneInfo("Europe/Berlin")) for it in timer["due_times"]]
    assert local_times[0] == datetime.fromisoformat(job["dueDate"])
    assert [f"{it:%H:%M}" for it in local_times] == ["22:40"] * 3
    assert len({it.date() for it in local_times}) == 3
    assert not any("time zone" in it["message"] for it in report["warnings"])
