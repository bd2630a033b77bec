"""The heaviest problem comes first, overdue tasks are one, and a retry says when no worker would take its jobs."""

import pytest
from flowplane_engine.languages.bpmn.assignments import write_time
from tests.languages.bpmn.build import end, process, service_task, start, user_task
from tests.view.scenario import ViewScenario
from tests.view.tasks.members import CREDENTIAL, open_task, work


@pytest.fixture
def shop():
    return ViewScenario(process(start(), service_task("pay"), end()))


def fail(shop, message, count):
    for _ in range(count):
        shop.start()
        shop.do(shop.engine.fail_job, shop.take("pay")[0].key, 0, 0, message)


def weigh(shop):
    return [(it["summary"], it["recent_count"], it["weight"]) for it in shop.ask("stalls")["items"]]


def test_many_jobs_without_a_worker_come_before_one_incident(shop):
    fail(shop, "Declined", 1)
    for _ in range(3):
        shop.start()
    shop.see_worker("pay", seconds=86400)
    shop.wait(3600)
    assert shop.stalls() == [("no_worker", "pay", 3), ("incident", "pay", 1)]
    assert shop.ask("overview")["stalls"]["items"][0]["reason"] == "no_worker"


def test_a_growing_problem_passes_a_larger_one_until_it_stops_growing(shop):
    fail(shop, "Old", 3)
    shop.wait(16 * 60)
    fail(shop, "New", 2)
    assert weigh(shop) == [("New", 2, 4), ("Old", 0, 3)]
    shop.wait(16 * 60)
    assert weigh(shop) == [("Old", 0, 3), ("New", 0, 2)]


def test_the_dry_run_of_a_retry_counts_the_selected_jobs_without_a_worker(shop):
    fail(shop, "Declined", 2)
    fail(shop, "Timeout", 1)
    shop.wait(120)
    body = {"action": {"type": "retry"}, "filter": {"message": "declined"}, "dry_run": True}
    assert shop.ask("repairs", method="POST", body=body)["missing_workers"] == [{"job_type": "pay", "job_count": 2}]
    shop.see_worker("pay")
    assert shop.ask("repairs", method="POST", body=body)["missing_workers"] == []


@pytest.mark.parametrize("is_native", [True, False])
def test_a_task_is_a_problem_from_its_due_date_until_it_ends_or_is_postponed(is_native):
    office = ViewScenario(process(start(), user_task("approve", native=is_native), end()))
    keys = [open_task(office) for _ in range(3)]
    for key in keys[:2]:
        work(office, key, CREDENTIAL, "change", dueDate=write_time(office.now + 60_000))
    assert office.stalls() == []
    office.wait(61)
    assert office.stalls() == [("overdue_task", "approve", 2)]
    (stall,) = office.ask("stalls")["items"]
    held = office.ask("instances", stall=stall["id"])["items"]
    assert [it["tokens"][0]["stall_id"] for it in held] == [None] * 2
    assert office.keys(state="stuck") == []
    work(office, keys[0], CREDENTIAL, "complete")
    work(office, keys[1], CREDENTIAL, "change", dueDate="9999-01-01")
    office.wait(60)
    assert office.stalls() == []
