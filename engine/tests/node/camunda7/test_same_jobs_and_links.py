"""Timers that are executed early, and a task's people. In the suite `servers`, Camunda 7 must pass these tests too."""

import pytest
from tests.core.camunda7.build import chain, line, model, node, tag

CYCLES = "R3/PT1H", "R1/PT1H", "R3/2140-01-01T00:00:00Z/PT1H", "0 0 0 29 2 ?"
ASSIGNEE = {"userId": "ada", "groupId": None, "type": "assignee"}
CANDIDATES = [
    {"userId": "bob", "groupId": None, "type": "candidate"},
    {"userId": None, "groupId": "sales", "type": "candidate"},
]


def timer(kind, text):
    return tag("timerEventDefinition", tag(kind, text))


def list_due_times(api, name):
    """Camunda 7 drops the milliseconds of a repetition."""
    return [job["dueDate"][:19] for job in api.get("job", processDefinitionKey=name)]


def execute(api, name):
    (job,) = api.ids("job", processDefinitionKey=name)
    api.post(f"job/{job}/execute")


@pytest.mark.parametrize(("kind", "text"), [("timeDate", "2140-01-01T00:00:00Z"), ("timeCycle", CYCLES[2])])
def test_a_start_timer_can_be_executed(api, name, kind, text):
    api.deploy(model(chain(node("startEvent", "start", timer(kind, text)), node("userTask", "check")), process_id=name))

    execute(api, name)

    assert len(api.get("task", processDefinitionKey=name)) == 1
    assert list_due_times(api, name) == (["2140-01-01T00:00:00"] if kind == "timeCycle" else [])


@pytest.mark.parametrize("cycle", CYCLES)
def test_an_early_execution_uses_up_no_repetition(api, name, cycle):
    late = node("boundaryEvent", "late", timer("timeCycle", cycle), attachedToRef="check", cancelActivity="false")
    api.deploy(line(node("userTask", "check"), beside=chain(late, node("userTask", "remind")), process_id=name))
    api.start(name)
    before = list_due_times(api, name)

    for _ in range(4):
        execute(api, name)

    assert len(api.get("task", processDefinitionKey=name, taskDefinitionKey="remind")) == 4
    assert list_due_times(api, name) == before


@pytest.mark.parametrize(
    ("query", "expected"), [({}, [ASSIGNEE, *CANDIDATES]), ({"type": "candidate"}, CANDIDATES), ({"type": ""}, [])]
)
def test_a_task_lists_its_assignee_and_candidates(api, name, query, expected):
    check = node("userTask", "check", c_assignee="ada", c_candidateUsers="bob", c_candidateGroups="sales")
    api.deploy(line(check, process_id=name))
    (task,) = api.ids("task", processInstanceId=api.start(name))

    assert sorted(api.get(f"task/{task}/identity-links", **query), key=str) == expected
