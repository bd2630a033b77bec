"""The documented rules of task listeners.

Pages: user-task-listeners in components/concepts.
"""

import json
from datetime import datetime

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.conformance.elements import (
    NEXT,
    assert_refused,
    attach,
    begin,
    fail,
    throw_error,
)
from tests.languages.bpmn import build as b

DATE = "2030-01-01T00:00:00Z"
CHANGES = pytest.mark.parametrize("event", ["assigning", "updating", "completing"])


def open_task(listeners, **options):
    task = b.user_task("ask", native=True, listeners=listeners, **options)
    scenario, _ = begin(task, NEXT, attach("ask", b.signal("stop")), attach("ask", b.error(), "caught"))
    return scenario, *scenario.engine.state.user_tasks.values()


def cause(scenario, task, event, **options):
    """Send the command that leads to an event of the task. Creation needs none."""
    engine = scenario.engine
    commands = {
        "assigning": (engine.change_user_task, task.key, {"assignee": "ada"}),
        "updating": (engine.change_user_task, task.key, {"dueDate": DATE}),
        "completing": (engine.complete_user_task, task.key),
        "canceling": (engine.cancel_instance, task.process_instance.key),
    }
    return scenario.do(*commands[event], **options) if event in commands else None


def read(job, name):
    return json.loads(job.headers).get(f"io.camunda.zeebe:{name}")


@pytest.mark.parametrize("event", ["creating", "assigning", "updating", "completing", "canceling"])
def test_the_listeners_of_an_event_block_it_and_run_in_the_models_order(event):
    scenario, task = open_task({event: "z a"})
    cause(scenario, task, event)
    scenario.work("z")
    assert (scenario.active(), read(task, "assignee"), read(task, "dueDate")) == (["ask"], None, None)
    scenario.work("a")


def test_the_models_assignee_is_assigned_after_the_creation():
    scenario, task = open_task({"assigning": "assign", "creating": "create"}, assignment={"assignee": "ada"})
    scenario.work("create", "assign")
    assert read(task, "assignee") == "ada"


@pytest.mark.parametrize("is_local", [False, True])
def test_setting_variables_at_a_task_is_an_update(is_local):
    scenario, task = open_task({"updating": "check"})
    scenario.do(scenario.engine.set_variables, task.owner.key, b'{"a":1}', is_local=is_local)
    scenario.work("check")
    assert scenario.job_variables(task) == {"a": 1}


@pytest.mark.parametrize("event", ["creating", "assigning", "updating", "completing"])
def test_an_interrupting_event_cancels_a_task_in_any_state(event):
    scenario, task = open_task({event: "check", "canceling": "tidy"})
    cause(scenario, task, event)
    scenario.signal("stop")
    scenario.work("tidy", "react")


def test_a_listener_has_three_retries_by_default():
    scenario, _ = open_task({"creating": "check"})
    assert scenario.take("check")[0].retries == 3


@pytest.mark.parametrize("listeners", [{"creating": ""}, {"pausing": "check"}])
def test_a_listener_needs_a_job_type_and_a_known_event(listeners):
    assert_refused(b.start(), b.user_task("ask", native=True, listeners=listeners), reason="has a listener for")


def test_a_listener_gets_the_tasks_attributes_and_headers():
    details = {"assignment": {"candidateGroups": "sales"}, "schedule": {"dueDate": DATE}, "priority": "70"}
    scenario, task = open_task({"assigning": "check"}, headers={"a": "b"}, **details)
    cause(scenario, task, "assigning")
    (job,) = scenario.take("check")
    expected = {"assignee": "ada", "candidateGroups": '["sales"]', "priority": "70", "userTaskKey": str(task.key)}
    assert {name: read(job, name) for name in expected} == expected
    assert datetime.fromisoformat(read(job, "dueDate")) == datetime.fromisoformat(DATE)
    assert json.loads(job.headers)["a"] == "b"


@pytest.mark.parametrize(
    ("event", "default"), [("assigning", "assign"), ("updating", "update"), ("completing", "complete")]
)
@pytest.mark.parametrize("action", ["", "escalate"])
def test_a_listener_gets_the_requests_action_or_a_default(event, default, action):
    scenario, task = open_task({event: "check"})
    cause(scenario, task, event, action=action)
    assert read(scenario.take("check")[0], "action") == (action or default)


def test_the_changed_attributes_follow_the_corrections():
    scenario, task = open_task({"assigning": "one two three"}, priority="10")
    cause(scenario, task, "assigning")
    scenario.complete("one", corrections={"priority": "20"})
    assert json.loads(read(scenario.all_jobs()[-1], "changedAttributes")) == ["assignee", "priority"]
    scenario.complete("two", corrections={"priority": "10"})
    assert json.loads(read(scenario.all_jobs()[-1], "changedAttributes")) == ["assignee"]


def test_a_correction_reaches_the_next_listener_and_then_the_task_without_an_update():
    scenario, task = open_task({"assigning": "one two", "updating": "never"})
    cause(scenario, task, "assigning")
    scenario.complete("one", corrections={"assignee": "bob", "priority": "80"})
    assert (read(scenario.all_jobs()[-1], "assignee"), read(task, "assignee")) == ("bob", None)
    scenario.work("two")
    assert (read(task, "assignee"), read(task, "priority"), scenario.take("never")) == ("bob", "80", [])


def test_an_empty_correction_clears_only_its_attribute():
    scenario, task = open_task({"creating": "check"}, schedule={"dueDate": DATE, "followUpDate": DATE})
    scenario.complete("check", corrections={"followUpDate": ""})
    assert read(task, "dueDate")
    assert not read(task, "followUpDate")


@CHANGES
def test_a_denial_leaves_the_task_as_it_was(event):
    scenario, task = open_task({event: "one two never"})
    before = task.headers
    change = cause(scenario, task, event)
    scenario.complete("one", corrections={"priority": "80"})
    scenario.complete("two", is_denied=True)
    assert change.rejection
    assert (task.headers, scenario.active(), scenario.take("never")) == (before, ["ask"], [])


def test_a_job_type_is_evaluated_just_before_its_job():
    scenario, task = open_task({"creating": "one =kind"})
    scenario.set(task.process_instance.key, kind="two")
    scenario.work("one", "two")


@CHANGES
def test_only_the_failed_listener_runs_again(event):
    scenario, task = open_task({event: "one two"})
    cause(scenario, task, event)
    scenario.work("one")
    fail(scenario, "two", 0)
    scenario.resolve()
    scenario.work("two")


@CHANGES
def test_all_listeners_of_an_event_run_again_after_a_failed_expression(event):
    scenario, task = open_task({event: "one =kind"})
    cause(scenario, task, event)
    scenario.work("one")
    scenario.set(task.process_instance.key, kind="two")
    scenario.resolve()
    scenario.work("one", "two")


def test_a_listener_cannot_set_variables():
    scenario, _ = open_task({"creating": "check"})
    with pytest.raises(CommandRejected):
        scenario.complete("check", {"a": 1})


def test_a_listener_cannot_throw_an_error():
    scenario, _ = open_task({"creating": "check"})
    with pytest.raises(CommandRejected):
        throw_error(scenario, "E", "check")


@pytest.mark.parametrize("event", ["creating", "canceling"])
def test_creation_and_cancellation_cannot_be_denied(event):
    scenario, task = open_task({event: "check"})
    cause(scenario, task, event)
    with pytest.raises(CommandRejected, match="can deny"):
        scenario.complete("check", is_denied=True)


def test_the_assignee_can_be_corrected_at_creation_only_if_the_model_gives_none():
    scenario, task = open_task({"creating": "check"}, assignment={"assignee": "=null"})
    scenario.complete("check", corrections={"assignee": "bob"})
    assert read(task, "assignee") == "bob"
    scenario, _ = open_task({"creating": "check"}, assignment={"assignee": "ada"})
    with pytest.raises(CommandRejected, match="model names"):
        scenario.complete("check", corrections={"assignee": "bob"})
