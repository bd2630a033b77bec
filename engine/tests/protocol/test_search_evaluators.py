"""A task list is the same whether the view answers with SQL or a node scans its memory."""

import json

import msgspec
import pytest
from flowplane_engine.node.gateway.calls.user_task_rows import TASK_FILTERS, UserTaskRow
from flowplane_engine.node.gateway.filters import compile_filter
from flowplane_engine.node.gateway.own_protocol import PartitionSearch
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.queries.searches.operators import Bindings
from flowplane_engine.view.queries.searches.user_tasks import USER_TASKS
from tests.languages.bpmn.build import end, process, start, user_task
from tests.view.scenario import ViewScenario

TASK = user_task(
    "approve",
    native=True,
    assignment={"assignee": "=owner", "candidateGroups": "=groups"},
    schedule={"dueDate": "=due"},
    inputs={"copy": "=total"},
)
OPERATORS = ("$eq", "$neq", "$gt", "$gte", "$lt", "$lte", "$in", "$notIn", "$exists", "$like", "$other")
OPERANDS = (None, True, False, [], {}, 1, 9, "50", 1.5, 2**63, "", "ada", " o-1", "*a*", "2*", "\0", "2027-01-01")
LONG_ID = "x" * 300


@pytest.fixture(scope="module")
def scenario():
    scenario = ViewScenario(process(start(), TASK, end()))
    scenario.start({"owner": "ada", "groups": ["accounts", "sales"], "total": 12}, business_id="o-1 ", tags=("a", "b"))
    scenario.start({"owner": "[bob]", "groups": ["legal"], "due": "2027-01-01", "total": 12.0}, business_id=LONG_ID)
    scenario.start({"total": "ada"}, tags=("a",))
    scenario.start()
    return scenario


def list_rows(scenario):
    state = scenario.engine.state
    return [UserTaskRow(task, state) for _, task in sorted(state.user_tasks.items())]


def search_memory(scenario, conditions):
    try:
        matches = compile_filter(json.dumps(conditions).encode(), TASK_FILTERS)
    except Refused as refusal:
        return refusal.detail
    return [row.job.key for row in list_rows(scenario) if matches(row)]


def search_sql(scenario, conditions):
    values = Bindings()
    try:
        where = USER_TASKS.compile_filter(conditions, values)
    except Refused as refusal:
        return refusal.detail
    query = f"SELECT t.key FROM user_tasks t WHERE {where} ORDER BY 1"
    return [key for (key,) in scenario.database.execute(query, values)]


def list_conditions(operands):
    for operand in operands:
        for value in (operand, [operand]):
            yield value
            for operator in OPERATORS:
                yield {operator: value}


def test_both_evaluators_have_the_same_filters():
    assert TASK_FILTERS.keys() == USER_TASKS.all_filters.keys()


@pytest.mark.parametrize("name", USER_TASKS.all_filters)
def test_each_operator_gives_the_same_tasks_or_the_same_refusal(scenario, name):
    own_value = json.loads(json.dumps(dict(list_rows(scenario)[1]))).get(name)
    operands = (None, 9, "50") if name.endswith("Key") else OPERANDS
    for condition in list_conditions([own_value, *operands]):
        conditions = {name: condition}
        assert search_memory(scenario, conditions) == search_sql(scenario, conditions), conditions


@pytest.mark.parametrize("name", ["processInstanceVariables", "localVariables"])
def test_variables_are_compared_alike(scenario, name):
    for variable in ("total", "copy"):
        for condition in list_conditions([*OPERANDS, '"ada"', "null", 12, "12.00"]):
            conditions = {name: [{"name": variable, "value": condition}]}
            assert search_memory(scenario, conditions) == search_sql(scenario, conditions), conditions


@pytest.mark.parametrize(
    "conditions",
    [
        {"candidateGroup": {"$gt": "b", "$lt": "m"}},
        {"candidateGroup": {"$like": "*l*", "$neq": "accounts", "$in": []}},
        {"businessId": LONG_ID},
        {"tags": ["a", "b"]},
        {"assignee": ["ada"] * 101},
        {"tags": ["a"] * 101},
        {"unknown": [], "other": None, "$or": []},
        {"$or": {}},
        {"$or": [{}, {"assignee": "ada"}]},
        {"tags": ["a"], "$or": [{"assignee": "ada"}, {"candidateGroup": "legal"}]},
    ],
)
def test_conditions_are_combined_alike(scenario, conditions):
    assert search_memory(scenario, conditions) == search_sql(scenario, conditions)


def test_a_search_of_open_tasks_still_accepts_any_text_as_a_key(scenario):
    assert search_memory(scenario, {"processInstanceKey": "none"}) == []
    assert "needs a whole number" in search_memory(scenario, {"processInstanceKey": {"$gt": "none"}})


def test_a_forwarded_search_has_the_format_of_release_1_7_0():
    search = {
        "filter": b'{"assignee":"ada"}',
        "order": [["userTaskKey", False]],
        "offset": 0,
        "limit": 2,
        "cursor": ["2251799813685249"],
        "is_backward": True,
    }
    content = msgspec.msgpack.encode({"partition": 2, "search": search})
    assert PartitionSearch.FromString(content).SerializeToString() == content
