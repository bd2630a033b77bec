"""Times without an offset are in Berlin, as in a real Camunda 7.24.0 whose JVM runs there."""

import pytest
from tests.core.camunda7.build import decisions, line, listener, literal, node, table, tag
from tests.node.camunda7.client import typed

# In Berlin, the next day has begun.
LATE_EVENING = typed("Date", "2027-06-30T22:30:00.000+0000")


def test_a_timer_and_a_task_have_local_dates(api, name):
    timer = tag("timerEventDefinition", tag("timeDate", "2099-07-01T08:00:00"))
    task = node("userTask", "review", c_dueDate="2099-01-01T08:00:00", c_followUpDate="${day}")
    api.deploy(line(task, beside=node("boundaryEvent", "late", timer, attachedToRef="review"), process_id=name))

    instance = api.start(name, variables={"day": typed("String", "2099-07-01")})

    (task,) = api.get("task", processInstanceId=instance)
    assert task["due"] == "2099-01-01T07:00:00.000+0000"
    assert task["followUp"] == "2099-06-30T22:00:00.000+0000"
    assert api.get("job", processInstanceId=instance)[0]["dueDate"] == "2099-07-01T06:00:00.000+0000"


def test_an_expression_has_the_local_day(api, name):
    morning = "dateTime().withMillis(at.time).withTime(9, 0, 0, 0).toDate()"
    task = node("userTask", "review", listener("start", f"execution.setVariable('morning', {morning})"))
    api.deploy(line(task, process_id=name))

    instance = api.start(name, variables={"at": LATE_EVENING})

    assert api.variables(instance)["morning"]["value"] == "2027-07-01T07:00:00.000+0000"


def test_a_decision_compares_and_gives_local_times(api, name):
    rules = [('>= date and time("2027-07-01T00:00:00")', 'date and time("2027-07-01T08:00:00")')]
    api.deploy(decisions(table(name, "at", {"due": "date"}, rules, source_type="date")), "rules.dmn")
    decide = node(
        "businessRuleTask", "decide", c_decisionRef=name, c_resultVariable="due", c_mapDecisionResult="singleEntry"
    )
    api.deploy(line(decide, node("userTask", "review"), process_id=name))

    (row,) = api.post(f"decision-definition/key/{name}/evaluate", variables={"at": LATE_EVENING})
    instance = api.start(name, variables={"at": LATE_EVENING})

    assert row["due"]["value"] == "2027-07-01T06:00:00.000+0000"
    assert api.variables(instance)["due"]["value"] == "2027-07-01T06:00:00.000+0000"


def test_the_clock_of_a_decision_is_local(api, name):
    api.deploy(decisions(literal(name, "zone", "now().timezone")), "rules.dmn")

    (row,) = api.post(f"decision-definition/key/{name}/evaluate", variables={})

    assert row["zone"]["value"] == "Europe/Berlin"


def test_a_forms_day_begins_at_local_midnight(api, name):
    form = tag("c:formData", tag("c:formField", id="day", type="date"))
    api.deploy(line(node("userTask", "fill", form), node("userTask", "review"), process_id=name))
    instance = api.start(name)
    (task,) = api.ids("task", processInstanceId=instance)

    api.post(f"task/{task}/submit-form", variables={"day": {"value": "01/07/2027"}})

    assert api.variables(instance)["day"]["value"] == "2027-06-30T22:00:00.000+0000"


@pytest.mark.parametrize(("text", "count"), [("2099-01-01T07:30:00", 0), ("2099-01-01T08:30:00", 1)])
def test_a_request_may_leave_out_the_offset(ours, name, text, count):
    """Camunda 7 takes such times only if its date format is set so."""
    ours.deploy(line(node("userTask", "review", c_dueDate="${at}"), process_id=name))

    instance = ours.start(name, variables={"at": typed("Date", "2099-01-01T08:00:00")})

    assert ours.variables(instance)["at"]["value"] == "2099-01-01T07:00:00.000+0000"
    assert len(ours.get("task", processInstanceId=instance, dueBefore=text)) == count
