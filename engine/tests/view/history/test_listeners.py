"""The view shows the jobs of listeners, and keeps them apart from their elements' own."""

import pytest
from flowplane_engine.view.history.projection import Projection
from tests.languages.bpmn import build as b
from tests.view.scenario import ViewScenario


def test_an_element_keeps_its_own_worker_attempts_and_failure():
    scenario = ViewScenario(b.process(b.start(), b.service_task("pay", listeners={"end": "log"})))
    engine, key = scenario.engine, scenario.start()
    scenario.do(engine.complete_job, scenario.do(engine.activate_jobs, "pay", 1, 1000, "bank")[0].key)
    for _ in range(2):
        (job,) = scenario.do(engine.activate_jobs, "log", 1, 1000, "logger")
        scenario.do(engine.fail_job, job.key, 1, 0, "Full.")
        scenario.projection = Projection(scenario.database)

    (token,), (job,) = (
        scenario.ask(f"instances/{key}")["tokens"],
        scenario.ask("jobs", worker="logger", message="Full")["items"],
    )
    assert {(it["worker"], it["attempts"], it["failure"]) for it in (token, job)} == {("logger", 2, "Full.")}
    # Traces and exports read these.
    own = scenario.database.execute("SELECT worker, attempts, failure FROM elements WHERE attempts")
    assert own.fetchall() == [("bank", 1, None)]
    scenario.do(engine.cancel_instance, key)
    assert [(it["listenerEventType"], it["state"]) for it in scenario.find("jobs")] == [
        ("UNSPECIFIED", "COMPLETED"),
        ("END", "CANCELED"),
    ]


@pytest.mark.parametrize(
    ("path", "listeners", "place"),
    [
        ([b.user_task("x", native=True, listeners={"creating": "log"})], {}, "x"),
        ([b.parallel("fork"), b.task("a"), b.parallel("x", listeners={"start": "log"}), ["fork", "x"]], {}, "x"),
        ([b.ad_hoc("x", b.task("a"), worker="log")], {}, "x"),
        ([], {"start": "log"}, "process"),
    ],
)
def test_a_missing_worker_is_the_only_stall(path, listeners, place):
    scenario = ViewScenario(b.process(b.start(), *path, listeners=listeners))
    key = scenario.start()
    scenario.wait(3600)
    assert scenario.stalls() == [("no_worker", place, 1)]
    (token,) = scenario.ask(f"instances/{key}")["tokens"]
    assert token["stall_id"]
    assert (token["role"] in ("job", "container"), token["waits"][0]["name"]) == (True, "log")


@pytest.mark.parametrize("follows", [True, False], ids=["log", "snapshots"])
def test_a_task_shows_its_state_and_corrections(follows):
    listeners = dict.fromkeys(("creating", "assigning", "completing", "canceling"), "log")
    task = b.user_task("x", native=True, assignment={"assignee": "ada"}, listeners=listeners)
    scenario = ViewScenario(b.process(b.start(), task))
    engine, scenario.is_following = scenario.engine, follows

    def check(state, assignee):
        if not follows:
            scenario.continue_from_snapshot()
            scenario.is_following = False
        assert [(it["state"], it["assignee"]) for it in scenario.find("user-tasks", state=state)] == [(state, assignee)]

    key = scenario.start()
    check("CREATING", None)
    scenario.complete("log")
    check("ASSIGNING", None)
    scenario.complete("log", corrections={"assignee": "bob"})
    scenario.do(engine.complete_user_task, *engine.state.user_tasks)
    check("COMPLETING", "bob")
    scenario.complete("log", is_denied=True)
    check("CREATED", "bob")
    scenario.do(engine.cancel_instance, key)
    check("CANCELING", "bob")
    scenario.is_following = True
    scenario.complete("log")
    check("CANCELED", "bob")
