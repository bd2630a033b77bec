"""What the walks do not cover: the deliberate differences, user tasks, timers, and both dialects together."""

import json

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.assignments import read_attribute, write_time
from flowplane_engine.languages.bpmn.forms import read_start_form, read_task_form
from tests.core.camunda7.build import (
    Camunda7,
    chain,
    external,
    flow,
    line,
    listener,
    model,
    node,
    parameters,
    tag,
    typed,
)
from tests.core.camunda7.walks import LAST, RULES, TYPED, call, decide, loop
from tests.core.paging import Stores, page_out
from tests.core.partitions import Partitions
from tests.languages.bpmn import build as camunda8

FORM = tag(
    "c:formData",
    tag("c:formField", tag("c:validation", tag("c:constraint", name="min", config="1")), id="days", type="long"),
    tag("c:formField", id="from", type="date"),
)
SUBMISSION = b'{"days": 3, "from": "2027-02-01"}'
SUBMITTED = {"days": (3, "Long"), "from": ("2027-02-01T00:00:00.000Z", "Date")}


def timer(kind, cycle):
    return node(kind, "timer", tag("timerEventDefinition", tag("timeCycle", cycle)))


def test_a_failing_step_is_an_incident_and_has_written_nothing():
    gate = node("exclusiveGateway", "gate", listener("start", "execution.setVariable('runs', runs + 1)"))
    scenario = Camunda7(line(gate, beside=flow("gate", "last", condition="${approved}") + LAST))
    key = scenario.start({"runs": 0})
    assert "no variable 'approved'" in scenario.problems()[0]
    scenario.set(key, approved=True)
    scenario.resolve()
    assert scenario.complete("last")["runs"] == (1, "Long")


def test_types_survive_paging_and_a_fitting_change_without_types(tmp_path):
    scenario = Camunda7(line(LAST), checks_each_command=False)
    with Stores(tmp_path) as stores:
        stores.attach(scenario.engine)
        key = scenario.start(TYPED)
        page_out(scenario.engine.state)
        scenario.set(key, n=6, s=100_000)
        assert scenario.complete("last") == TYPED | {"n": (6, "Long"), "s": 100_000}


def test_delegates_and_scripts_are_jobs_with_their_settings():
    fields = tag("c:field", name="to", expression="${n}"), tag("c:field", tag("c:string", "${x}"), name="text")
    scenario = Camunda7(
        line(
            node("serviceTask", "a", *fields, c_class="shop.Mail"),
            node(
                "sendTask",
                "b",
                tag("c:properties", tag("c:property", name="k", value="v")),
                c_delegateExpression="${mailer}",
            ),
            node("scriptTask", "c", tag("script", "1 + 1"), scriptFormat="JavaScript", c_resultVariable="r"),
        )
    )
    assert [warning.code for warning in scenario.deployed[0].warnings] == ["NEEDS_WORKER"] * 3
    scenario.start({"n": 1})
    expected = {
        "shop.Mail": {"to": "1", "text": "${x}"},
        "mailer": {"k": "v"},
        "script:javascript": {"script": "1 + 1", "scriptFormat": "javascript", "resultVariable": "r"},
    }
    for topic, headers in expected.items():
        assert json.loads(scenario.all_jobs()[0].headers) == headers
        scenario.complete(topic)


def test_a_user_task_has_its_attributes_listeners_and_generated_form():
    listeners = (
        listener("create", "task.setAssignee(who)", "task"),
        listener("complete", "execution.setVariable('by', days > 0 ? task.assignee : '')", "task"),
    )
    file = line(node("userTask", "ask", FORM, *listeners, c_candidateGroups="hr, ${who}s", c_dueDate="P2D"), LAST)
    scenario = Camunda7(file)
    scenario.start({"who": "ada"})
    (task,) = scenario.all_jobs()
    headers = json.loads(task.headers)
    attributes = [read_attribute(headers, name) for name in ("assignee", "candidateGroups", "dueDate")]
    assert attributes == ["ada", ["hr", "adas"], "2027-01-17T08:00:00.000Z"]
    days, _ = json.loads(read_task_form(file, "ask", read_attribute(headers, "formKey")))["components"]
    assert (days["key"], days["type"], days["validate"]) == ("days", "number", {"min": 1})
    with pytest.raises(CommandRejected, match="no variable 'days'"):
        scenario.do(scenario.engine.complete_user_task, task.key)
    scenario.do(scenario.engine.complete_user_task, task.key, SUBMISSION)
    assert scenario.complete("last") == SUBMITTED | {"who": "ada", "by": "ada"}


def test_a_start_event_has_a_generated_form():
    file = model(chain(node("startEvent", "start", FORM), LAST))
    assert read_start_form(file, "process", False) is None
    assert '"days"' in read_start_form(file, "process", True)[1]
    scenario = Camunda7(file)
    scenario.do(scenario.engine.create_instance, "process", SUBMISSION)
    assert scenario.complete("last") == SUBMITTED


@pytest.mark.parametrize("business_key", ["order-1", ""])
def test_a_message_correlates_by_the_business_key_or_else_the_instance(business_key):
    noted = listener("start", "execution.setVariable('noted', true)")
    paid = node("intermediateCatchEvent", "paid", noted, tag("messageEventDefinition", messageRef="message"))
    scenario = Camunda7(line(node("eventBasedGateway", "gate"), paid, LAST))
    scenario.start()
    key = scenario.start({"n": 2}, business_id=business_key)
    scenario.publish("paid", business_key or str(key))
    assert scenario.complete("last") == {"n": 2, "noted": True}


@pytest.mark.parametrize(
    ("cycle", "day"),
    [
        ("0 0 9 ? * 2", "2027-01-19"),
        ("0 0 9 ? * 2 *", "2027-01-18"),
        ("0 0 9 ? * 6L *", "2027-01-29"),
        ("0 0 9 ? * 6#3 2028-2030", "2028-01-21"),
        ("0 0 9 1 * ? 2080", "2080-01-01"),
        ("0 0 9 1 * ? 2026/3", "2029-01-01"),
    ],
)
def test_only_seven_fields_are_read_as_quartz_reads_them(cycle, day):
    scenario = Camunda7(model(timer("startEvent", cycle)))
    assert write_time(scenario.engine.next_due()) == f"{day}T09:00:00.000Z"
    assert any(it.code == "NOT_PORTABLE" for it in scenario.deployed[0].warnings) == (len(cycle.split()) == 6)


@pytest.mark.parametrize(("years", "starts"), [("2020", 0), ("2027,2028", 2)])
def test_a_cycle_ends_with_its_years(years, starts):
    scenario = Camunda7(model(chain(timer("startEvent", f"0 0 0 1 6 ? {years}"), LAST)))
    for _ in range(3):
        scenario.wait(365 * 86_400)
    assert (len(scenario.jobs()), len(scenario.engine.state.waits)) == (starts, starts)


@pytest.mark.parametrize(
    ("element", "text"),
    [
        (decide("r", "two", "singleResult"), "2 rows"),
        (decide("r", "two", "collectEntries"), "2 outputs"),
        (decide("r", "when", "singleEntry"), "no value of the type date"),
        (external("a", loop(c_collection="${x}")), "not a list"),
        (external("a", loop(tag("loopCardinality", "${x * 1000000}"))), "from 0 to"),
        (timer("intermediateCatchEvent", "0 0 0 1 6 ? 2020"), "needs a cycle"),
    ],
)
def test_a_value_that_does_not_fit_is_an_incident(element, text):
    scenario = Camunda7(RULES, line(element))
    scenario.start({"x": 7, "at": "soon"})
    assert text in scenario.problems()[0]


def test_types_return_from_a_called_camunda_8_process():
    called = camunda8.process(camunda8.start(), camunda8.service_task("a", "a")).replace(b'"process"', b'"called"')
    scenario = Camunda7(called, line(call(tag("c:in", variables="all"), tag("c:out", source="n", target="m")), LAST))
    scenario.start(TYPED)
    scenario.complete("a", {"n": 6})
    assert scenario.complete("last") == TYPED | {"m": (6, "Long")}


def test_an_instance_migrates_between_the_dialects():
    scenario = Camunda7(camunda8.process(camunda8.start(), camunda8.service_task("a", "a")))
    key = scenario.start({"x": 1}, business_id="order-1")
    paid = node("boundaryEvent", "paid", tag("messageEventDefinition", messageRef="message"), attachedToRef="a")
    (target,) = scenario.deploy(line(external("a", parameters({}, {"y": "${x}"})), beside=chain(paid, LAST)))
    scenario.do(scenario.engine.migrate_instance, key, target.model.key, {})
    scenario.publish("paid", "order-1")
    assert scenario.complete("last") == {"x": 1, "y": 1}


def test_the_dialect_and_a_signals_types_reach_another_partition():
    cluster = Partitions(
        line(node("intermediateCatchEvent", "wait", tag("signalEventDefinition", signalRef="signal")), LAST)
    )
    key = cluster.start(2)
    cluster.do(3, "broadcast_signal", "alarm", typed({"n": (1, "Long")}))
    cluster.settle()
    cluster.crash(2)
    assert cluster.jobs("last") == [(key, {"n": 1})]
    assert cluster.leaders[2].state.instances[key].types == {"n": "Long"}
    assert {engine.state.format for engine in cluster.leaders.values()} == {8}


def test_an_external_task_has_its_own_priority_or_that_of_its_process():
    scenario = Camunda7(line(external("a", c_taskPriority="${n}"), LAST, c_taskPriority="7"))
    scenario.start({"n": 1})
    scenario.start({"n": 2})
    assert scenario.complete("a") == {"n": 2}
    assert [job.priority for job in scenario.all_jobs()] == [1, 7]
