"""Filters, orders and pages, on a node with three partitions: from its view, and without one."""

import sqlite3
from contextlib import closing

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.protocol.history import HISTORY_COPY, ORIGINALS
from tests.languages.bpmn.build import catch, end, message, process, service_task, start, user_task
from tests.node.process import NodeProcess, suspend
from tests.node.rest.client import Rest, assert_refused
from tests.view.client import find_view

TASK = user_task(
    "approve",
    native=True,
    assignment={"assignee": "=owner", "candidateGroups": "=groups"},
    schedule={"dueDate": "=due"},
    priority="=number",
    inputs={"double": "=number * 2"},
)
# A task's priority is its number.
TASKS = {
    1: {"owner": "ada", "groups": ["sales"], "due": "2027-01-01T12:00:00+02:00"},
    2: {"owner": "ada*", "groups": ["sales", "legal"], "due": "2027-01-01T11:00:00Z"},
    3: {"owner": "[bob]", "due": "2027-01-01T11:00:00Z"},
    4: {"groups": ["legal"]},
    5: {"due": "2026-06-01 08:00", "names": ["Müller", 1.5]},
}


@pytest.fixture(scope="module", params=["yes", "no"])
def node(tmp_path_factory, request):
    with NodeProcess(tmp_path_factory.mktemp("node"), "--partitions", "3", "--view", request.param) as node:
        yield node


@pytest.fixture(scope="module")
def rest(node):
    with Rest(node.port, retries=True) as rest:
        rest.deploy(process(start(), TASK, end()))
        for number, variables in TASKS.items():
            members = {"variables": {"number": number, **variables}, "tags": ["all", f"n{number}"]}
            rest.post("process-instances", processDefinitionId="process", **members)
        # Only the view knows these, so it has started afterwards.
        ended = rest.send("POST", "user-tasks/search", filter={"state": "COMPLETED"})
        assert ended.status_code == (200 if "yes" in node.options else 501)
        yield rest


def numbers(tasks):
    return [task["priority"] for task in tasks]


@pytest.mark.parametrize(
    ("conditions", "expected"),
    [
        ({"state": "CREATED", "tags": [], "name": None}, [1, 2, 3, 4, 5]),
        ({"state": {"$notIn": ["COMPLETED", "other"]}}, [1, 2, 3, 4, 5]),
        ({"candidateGroup": {"$in": ["legal", "sales", "legal"]}}, [1, 2, 4]),
        ({"assignee": "ada"}, [1]),
        ({"assignee": "ada", "processDefinitionVersion": 1}, [1]),
        ({"tags": ["all", "n2"]}, [2]),
        ({"candidateGroup": {"$in": [], "$notIn": []}}, []),
        ({"processInstanceKey": []}, []),
        ({"processInstanceVariables": [{"name": "names", "value": '[ "M\\u00fcller", 1.5 ]'}]}, [5]),
        ({"assignee": {"$exists": False, "$in": []}}, [4, 5]),
        ({"assignee": {"$neq": "ada", "$exists": True}}, [2, 3]),
        ({"assignee": {"$like": "a?a*"}}, [1, 2]),
        ({"assignee": {"$like": r"ada\*"}}, [2]),
        ({"assignee": {"$like": "[bob]"}}, [3]),
        ({"candidateGroup": "legal"}, [2, 4]),
        ({"candidateGroup": {"$notIn": ["sales", "other"]}}, [3, 4, 5]),
        ({"priority": {"$gt": 1, "$lte": "3"}}, [2, 3]),
        ({"dueDate": {"$lt": "2027-01-01T11:30:00+01:00"}}, [1, 5]),
        ({"processInstanceVariables": [{"name": "owner", "value": '"ada"'}]}, [1]),
        ({"localVariables": [{"name": "double", "value": {"$in": ["4", "6"]}}]}, [2, 3]),
        ({"priority": {"$lt": 4}, "$or": [{"assignee": "ada"}, {"candidateGroup": "legal"}]}, [1, 2]),
    ],
)
def test_filters(rest, conditions, expected):
    # A search for any state is never answered in place of a view that has failed.
    result = rest.post("user-tasks/search", filter={"state": {"$exists": True}} | conditions)
    assert rest.post("user-tasks/search", filter=conditions) == result

    assert sorted(numbers(result["items"])) == expected
    assert result["page"]["totalItems"] == len(expected)


@pytest.mark.parametrize(("order", "expected"), [("ASC", [5, 1, 2, 3, 4]), ("DESC", [2, 3, 1, 5, 4])])
def test_pages_follow_each_other_in_both_directions_and_missing_values_come_last(rest, order, expected):
    def search(**page):
        result = rest.post(
            "user-tasks/search", sort=[{"field": "dueDate", "order": order}, {"field": "priority"}], page=page
        )
        assert result["page"]["totalItems"] == 5
        return numbers(result["items"]), result["page"]

    first, page = search(limit=2)
    second, page = search(limit=2, after=page["endCursor"])
    third, page = search(limit=2, after=page["endCursor"])

    assert first + second + third == expected
    assert search(limit=2, before=page["startCursor"])[0] == second
    assert search(after=page["endCursor"])[0] == search(limit=0)[0] == []
    assert search(**{"from": 1, "limit": 3})[0] == expected[1:4]


@pytest.mark.parametrize(
    ("query", "reason"),
    [
        ({"filter": {"owner": "ada"}}, "no filter 'owner'"),
        ({"filter": {"priority": "high"}}, "priority needs a whole number"),
        ({"filter": {"dueDate": {"$gt": "tomorrow"}}}, "dueDate needs a date and time"),
        ({"filter": {"assignee": {"$regex": "a"}}}, "$like with a pattern"),
        ({"filter": {"localVariables": {"double": 2}}}, "needs a list"),
        ({"filter": {"assignee": {"$eq": []}}}, "assignee needs a string"),
        ({"filter": {"localVariables": [{"name": "double", "value": {"$gt": 9}}]}}, "as text"),
        ({"filter": {"localVariables": [{"name": "owner", "value": "ada"}]}}, "needs JSON as text"),
        ({"filter": {"$or": [{"assignee": "a"}] * 101}}, "at most 100 conditions"),
        ({"sort": [{"field": "assignee"}]}, "cannot be sorted by 'assignee'"),
        ({"page": {"limit": 10_001}}, "10,000"),
        ({"page": {"after": "nonsense"}}, "cursor"),
        ({"page": {"after": "WzFd"}}, "cursor"),
    ],
)
def test_an_invalid_search_is_refused(rest, query, reason):
    assert_refused(rest.send("POST", "user-tasks/search", **query), 400, reason)


@pytest.mark.faults
@pytest.mark.parametrize("node", ["yes"], indirect=True)
def test_pages_go_on_while_the_view_is_down_and_when_it_is_back(node, rest):
    def search(after, **conditions):
        query = {"sort": [{"field": "creationDate", "order": "DESC"}], "page": {"limit": 2, "after": after}}
        result = rest.post("user-tasks/search", filter=conditions, **query)
        found.extend(numbers(result["items"]))
        return result["page"]["endCursor"]

    found = []
    cursor = search(None, state={"$exists": True})
    suspend(view := find_view(node))
    try:
        cursor = search(cursor)
    finally:
        view.resume()
    search(cursor, state={"$exists": True})
    assert sorted(found) == list(TASKS)


@pytest.mark.faults
@pytest.mark.parametrize("node", ["yes"], indirect=True)
def test_a_view_adds_the_tasks_that_the_history_of_an_earlier_release_lacks(node, rest):
    before = rest.find_tasks(state={"$exists": True})
    node.stop()
    with closing(sqlite3.connect(node.folder / ORIGINALS[HISTORY_COPY])) as database, database:
        database.execute("DELETE FROM migrations WHERE number >= 6")
    node.start()
    assert rest.find_tasks(state={"$exists": True}) == before


def test_a_correlated_message_names_its_instance_on_any_partition(rest):
    rest.deploy(process(start(), catch("paid", message("paid", "=order")), service_task("ship"), process_id="waiting"))
    keys = [rest.start("waiting", order=7) for _ in range(3)]
    assert {partition_of_key(int(key)) for key in keys} == {1, 2, 3}

    receivers = [
        rest.post("messages/correlation", name="paid", correlationKey=7, variables={"nth": nth})["processInstanceKey"]
        for nth in range(3)
    ]

    jobs = sorted(rest.take_jobs("ship"), key=lambda job: job["variables"]["nth"])
    assert [job["processInstanceKey"] for job in jobs] == receivers
    assert sorted(receivers) == sorted(keys)
    assert_refused(rest.send("POST", "messages/correlation", name="paid", correlationKey="7"), 404, "No instance takes")
    # It was not kept.
    rest.start("waiting", order=7)
    assert rest.take_jobs("ship") == []
