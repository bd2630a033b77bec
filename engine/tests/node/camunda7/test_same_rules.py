"""Rules in which Camunda 7.24.0 differs from Camunda 8. In the suite `servers`, it must pass these tests too."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest
from tests.core.camunda7.build import chain, decisions, external, line, listener, node, parameters, repeat, table, tag
from tests.node.camunda7.client import REVIEW, model, values
from tests.servers.camunda7 import TIME_ZONE

SET_FRAUD = "execution.setVariable('fraud', true)"


def watch_fraud(name, activity, interrupts="true"):
    condition = tag("conditionalEventDefinition", tag("condition", "${fraud}"))
    boundary = node("boundaryEvent", "suspected", condition, attachedToRef="check", cancelActivity=interrupts)
    return line(activity, external("pay"), beside=chain(boundary, external("investigate")), process_id=name)


def check(name, *content):
    return node("serviceTask", "check", *content, c_type="external", c_topic=name)


def list_topics(api, instance):
    return sorted(task["topicName"] for task in api.get("external-task", processInstanceId=instance))


def cycle(kind, text):
    return node(kind, "timer", tag("timerEventDefinition", tag("timeCycle", text)))


@pytest.mark.parametrize(("tier", "expected"), [("gold", 1), (7, 2), (None, 3)])
def test_a_column_without_an_expression_tests_its_input_variable(api, name, tier, expected):
    rules = [('"gold"', "1"), ("7", "2"), ("-", "3")]
    decision = table(name, "", {"rank": "integer"}, rules, source_type="string", hitPolicy="FIRST")
    column = '<input xmlns:c="http://camunda.org/schema/1.0/dmn" c:inputVariable="the-tier" '
    api.deploy(decisions(decision.replace("<input ", column)), "tier.dmn")

    (row,) = api.post(f"decision-definition/key/{name}/evaluate", variables=values(**{"the-tier": tier}))

    assert row["rank"]["value"] == expected


@pytest.mark.parametrize(
    ("text", "ending"),
    [
        ("R/2024-01-01T06:00:00Z/P1M", "-01T07:00:00"),
        ("R/2024-01-31T06:00:00Z/P1M", "-28T07:00:00"),
        ("R/2024-07-01T04:00:00+02:00/P7D", "T04:00:00"),
        ("R3/P1D/2140-01-04T00:00:00Z", "2140-01-01T01:00:00"),
        ("R/P1M/2140-01-04T00:00:00Z", "-04T01:00:00"),
        ("R/2024-01-01T06:00:00Z/2024-01-02T06:00:00Z", "T07:00:00"),
        ("R1/2024-01-01T06:00:00Z/P100Y", "2124-01-01T07:00:00"),
    ],
)
def test_a_cycle_with_a_start_or_an_end_waits_for_its_next_time(api, name, text, ending):
    api.deploy(line(cycle("intermediateCatchEvent", text), process_id=name))
    started_at = datetime.now(UTC)

    (job,) = api.get("job", processInstanceId=api.start(name))

    due = datetime.fromisoformat(job["dueDate"]).astimezone(ZoneInfo(TIME_ZONE))
    assert f"{due:%FT%T}".endswith(ending)
    assert due > started_at


@pytest.mark.parametrize(
    "text", ["R3/2140-01-02T00:00:00Z/P1D", "2140-01-01T00:00:00Z/P1D", "P1D/2140-01-02T00:00:00Z"]
)
def test_a_duration_may_be_an_interval_and_fires_once(api, name, text):
    timer = tag("timerEventDefinition", tag("timeDuration", text))
    boundary = node("boundaryEvent", "late", timer, attachedToRef="check", cancelActivity="false")
    api.deploy(line(check(name), beside=boundary, process_id=name))
    instance = api.start(name)
    (job,) = api.get("job", processInstanceId=instance)

    api.post(f"job/{job['id']}/execute")

    assert job["dueDate"] == "2140-01-02T00:00:00.000+0000"
    assert api.get("job", processInstanceId=instance) == []


@pytest.mark.parametrize(("code", "expected"), [("UNDECLARED", ["repair"]), ("E1", [])])
def test_the_reference_to_an_undeclared_error_is_its_code(api, name, code, expected):
    caught = node("boundaryEvent", "caught", tag("errorEventDefinition", errorRef="UNDECLARED"), attachedToRef="check")
    api.deploy(line(check(name), beside=chain(caught, external("repair")), process_id=name))
    instance = api.start(name)

    api.report(*api.fetch(name), "bpmnError", errorCode=code)

    assert list_topics(api, instance) == expected


def test_the_timer_of_an_event_subprocess_belongs_to_its_start_event(api, name):
    handler = node("subProcess", "handler", cycle("startEvent", "R/P1D"), triggeredByEvent="true")
    api.deploy(line(check(name), beside=handler, process_id=name))

    instance = api.start(name)

    assert [len(api.get("job", processInstanceId=instance, activityId=it)) for it in ("timer", "handler")] == [1, 0]


def test_a_start_event_whose_cycle_is_over_is_refused(api, name):
    file = model(name, trigger=tag("timerEventDefinition", tag("timeCycle", "R2/2020-01-01T06:00:00Z/P1Y")))

    assert api.send("POST", "deployment/create", files={"a.bpmn": ("a.bpmn", file)}).is_error


@pytest.mark.parametrize(("interrupts", "expected"), [("true", ["investigate"]), ("false", ["investigate", "pay"])])
class TestAResultTriggersAConditionalBoundaryEvent:
    @pytest.mark.parametrize("member", ["variables", "localVariables"])
    def test_of_an_external_task(self, api, name, interrupts, expected, member):
        api.deploy(watch_fraud(name, check(name), interrupts))
        instance = api.start(name, variables=values(fraud=False))

        api.report(*api.fetch(name), "complete", **{member: values(fraud=True)})

        assert list_topics(api, instance) == expected

    def test_of_a_user_task(self, api, name, interrupts, expected):
        api.deploy(watch_fraud(name, node("userTask", "check"), interrupts))
        instance = api.start(name, variables=values(fraud=False))
        (task,) = api.ids("task", processInstanceId=instance)

        api.post(f"task/{task}/complete", variables=values(fraud=True))

        assert list_topics(api, instance) == expected

    def test_of_an_expression(self, api, name, interrupts, expected):
        task = node("serviceTask", "check", parameters({}, {"left": "yes"}), c_expression=f"${{{SET_FRAUD}}}")
        api.deploy(watch_fraud(name, task, interrupts))

        instance = api.start(name, variables=values(fraud=False))

        assert list_topics(api, instance) == expected
        assert "left" in api.variables(instance)


@pytest.mark.parametrize(
    "content", [parameters({}, {"fraud": "${true}"}), listener("end", SET_FRAUD)], ids=["output", "listener"]
)
def test_the_end_of_a_task_triggers_no_conditional_boundary_event(api, name, content):
    api.deploy(watch_fraud(name, check(name, content)))
    instance = api.start(name, variables=values(fraud=False))

    api.report(*api.fetch(name), "complete")

    assert list_topics(api, instance) == ["pay"]


def test_a_failure_triggers_no_conditional_boundary_event(api, name):
    api.deploy(watch_fraud(name, check(name)))
    instance = api.start(name, variables=values(fraud=False))

    api.report(*api.fetch(name), "failure", retries=1, variables=values(fraud=True))

    assert list_topics(api, instance) == [name]


@pytest.mark.parametrize("member", ["candidateGroups", "candidateGroup", "candidateUser", "assignee", "unassigned"])
def test_an_empty_list_does_not_select_the_tasks_of_everybody(api, member):
    assert api.status("task", **{member: []}) >= 400


@pytest.mark.parametrize("member", ["assigneeIn", "processVariables", "tenantIdIn"])
def test_an_optional_list_that_is_empty_is_no_filter(api, name, member):
    api.deploy(model(name, REVIEW))

    assert len(api.post("task", processInstanceId=api.start(name), **{member: []})) == 1


@pytest.mark.parametrize(
    "member", ["businessKey", "processDefinitionId", "processDefinitionKey", "processDefinitionVersionTag"]
)
def test_a_fetch_by_an_empty_text_finds_nothing(api, name, member):
    api.deploy(line(check(name), process_id=name))
    api.start(name)

    assert api.fetch(name, **{member: ""}) == []


@pytest.mark.parametrize(
    ("path", "member", "count"),
    [
        ("external-task", "activityIdIn", 1),
        ("external-task", "activityId", 0),
        ("external-task", "processDefinitionKeyIn", 0),
        ("history/process-instance", "activeActivityIdIn", 1),
        ("history/process-instance", "startedAfter", 1),
        ("history/process-instance", "maxResults", 1),
    ],
)
def test_only_some_empty_parameters_are_no_filters(api, name, path, member, count):
    api.deploy(line(check(name), process_id=name))

    assert len(api.get(path, processInstanceId=api.start(name), **{member: ""})) == count


def test_an_empty_list_of_job_ids_is_no_filter(api, name):
    api.deploy(line(cycle("intermediateCatchEvent", "R/P1D"), process_id=name))

    assert len(api.post("job", processInstanceId=api.start(name), jobIds=[])) == 1


def test_a_priority_whose_variable_is_missing_is_zero(api, name):
    api.deploy(line(check(name), process_id=name, c_taskPriority="${missing}"))

    api.start(name)

    assert [task["priority"] for task in api.fetch(name)] == [0]


@pytest.mark.parametrize("is_sequential", [False, True])
def test_a_completion_condition_sees_the_item_but_not_its_inputs(api, name, is_sequential):
    loop = repeat(is_sequential, tag("completionCondition", "${item == wanted}"))
    api.deploy(line(check(name, parameters({"wanted": "other"}), loop), external("pay"), process_id=name))
    instance = api.start(name, variables=values(items=["a", "a"], wanted="a"))

    api.report(*api.fetch(name, limit=1), "complete")

    assert list_topics(api, instance) == ["pay"]
