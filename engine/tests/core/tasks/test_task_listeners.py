"""Task listeners correct and deny the changes of user tasks, and hold up their cancellation."""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.flow.job_results import JobResult
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

CANCELING = {"native": True, "listeners": {"canceling": "tidy"}}
TASK = b.user_task("ask", **CANCELING)


def begin(assignee=None, **listeners):
    task = b.user_task("ask", native=True, assignment={"assignee": assignee}, listeners=listeners, headers={"a": "b"})
    scenario = Scenario(b.process(b.start(), task))
    scenario.start()
    return scenario, *scenario.engine.state.user_tasks.values()


def read(job, name):
    return json.loads(job.headers).get(f"io.camunda.zeebe:{name}")


def test_a_task_is_created_and_then_assigned():
    scenario, task = begin("ada", creating="create", assigning="assign")
    job = scenario.all_jobs()[-1]
    assert (read(job, "assignee"), read(job, "userTaskKey"), json.loads(job.headers)["a"]) == (
        "ada",
        str(task.key),
        "b",
    )
    scenario.complete("create", corrections={"priority": "80"})
    assert (read(task, "priority"), read(task, "assignee")) == ("80", None)
    scenario.complete("assign", corrections={"assignee": "bob"})
    assert (read(task, "assignee"), task.owner.listening) == ("bob", None)


def test_listeners_see_what_has_changed_so_far():
    scenario, task = begin(assigning="check check check")
    change = scenario.do(scenario.engine.change_user_task, task.key, {"assignee": "ada"}, only_if_unassigned=True)
    for changed, priority in (['["assignee"]', "0"], ['["assignee","priority"]', "50"], ['["assignee"]', "1"]):
        job = scenario.all_jobs()[-1]
        assert (read(job, "changedAttributes"), read(job, "action")) == (changed, "claim")
        assert (read(task, "assignee"), change.is_over) == (None, False)
        scenario.complete("check", corrections={"priority": priority})
    assert (read(task, "assignee"), read(task, "priority"), change.is_over, change.rejection) == (
        "ada",
        "1",
        True,
        None,
    )


@pytest.mark.parametrize("command", ["complete_user_task", "complete_job", "set_variables"])
def test_a_denial_discards_variables_and_corrections(command):
    scenario, task = begin(completing="one two", updating="one two")
    key, before = task.owner.key if command == "set_variables" else task.key, task.headers
    change = scenario.do(getattr(scenario.engine, command), key, b'{"n":1}')
    assert scenario.complete("one", corrections={"priority": "1"}) == {"n": 1}
    scenario.complete("two", is_denied=True, denied_reason="Too few.")
    assert change.rejection.message.endswith("denied by a listener: Too few.")
    assert (task.headers, scenario.job_variables(task)) == (before, {})

    scenario.do(getattr(scenario.engine, command), key, b'{"n":2}')
    scenario.restore_from_snapshot()
    scenario.work("one", "two")
    root = task.owner.root.key
    assert (scenario.variables(root) if command == "set_variables" else scenario.results[root]) == {"n": 2}


def test_what_is_refused_while_listeners_run_changes_nothing():
    scenario, task = begin("ada", creating="create")
    engine, job = scenario.engine, scenario.all_jobs()[-1]
    before = engine.snapshot()
    for text, command, *arguments in [
        ("is CREATING", engine.complete_user_task, task.key),
        ("is CREATING", engine.change_user_task, task.key, {"priority": "1"}),
        ("is CREATING", engine.set_variables, task.owner.key, b'{"n":1}'),
        ("is CREATING", engine.throw_error, task.key, "E"),
        ("cannot set variables", engine.complete_job, job.key, b'{"n":1}'),
        ("can deny", engine.complete_job, job.key, b"{}", JobResult(is_denied=True)),
        ("model names", engine.complete_job, job.key, b"{}", JobResult(corrections={"assignee": "bob"})),
        ("priority must be", engine.complete_job, job.key, b"{}", JobResult(corrections={"priority": "101"})),
    ]:
        with pytest.raises(CommandRejected, match=text):
            command(*arguments)
    assert engine.snapshot() == before


def test_the_variables_that_an_incident_needs_can_be_set():
    scenario, task = begin(creating="=kind", updating="never")
    scenario.set(task.owner.key, kind="create")
    scenario.resolve()
    scenario.work("create")
    assert task.owner.listening is None


@pytest.mark.parametrize("listeners", [{}, {"canceling": "tidy"}])
def test_a_cancellation_ends_a_change(listeners):
    scenario, task = begin(completing="check", **listeners)
    change = scenario.do(scenario.engine.complete_user_task, task.key)
    scenario.do(scenario.engine.cancel_instance, task.owner.root.key)
    assert "was cancelled" in change.rejection.message
    scenario.work(*listeners.values())
    assert list(scenario.results.values()) == [None]


STOP = b.signal("stop")
NEXT = b.service_task("next")
FORK = b.start("in"), b.parallel("fork"), TASK


@pytest.mark.parametrize(
    "path",
    [
        [TASK, [b.boundary("event", "ask", STOP), NEXT]],
        [b.subprocess("scope", b.start("in"), TASK), [b.boundary("event", "scope", STOP), NEXT]],
        [TASK, [b.event_subprocess("handler", b.start("in", STOP), NEXT)]],
        [b.subprocess("scope", *FORK, ["fork", b.catch("event", STOP), b.end("end", b.terminate())]), NEXT],
        [b.ad_hoc("scope", TASK, [b.catch("event", STOP)], active='=["ask", "event"]', until="=true"), NEXT],
    ],
    ids=["boundary", "outer boundary", "event subprocess", "terminate", "ad hoc"],
)
def test_what_interrupts_a_task_waits_for_its_listener(path):
    scenario = Scenario(b.process(b.start(), *path))
    key = scenario.start()
    scenario.signal("stop")
    scenario.signal("stop")
    scenario.work("tidy", "next")
    assert scenario.results[key] == {}


def test_a_loop_that_ends_early_waits_for_the_other_items():
    scenario = Scenario(
        b.process(b.start(), b.user_task("ask", loop=b.loop("=[1, 2]", until="=true"), **CANCELING), NEXT)
    )
    scenario.start()
    scenario.do(scenario.engine.complete_user_task, min(scenario.engine.state.user_tasks))
    scenario.work("tidy", "next")
