"""What an application's own task list does. In the suite `servers`, Camunda 7 must pass these tests too."""

import random
import time

import pytest
from tests.node.camunda7.client import EACH_TYPE, model, new_name, open_task, step, typed, values

DUE = "2030-01-01T00:00:00.000+0000"
LATER = "2031-01-01T00:00:00.000+0000"
ADA = {"userId": "ada", "groupId": None, "type": "assignee"}
SALES = {"userId": None, "groupId": "sales", "type": "candidate"}
# The assignee, the candidate user, the candidate group, the priority and the variable `size` of each task.
QUEUE = [
    ("ada", None, None, 10, 1),
    ("ada", "bob", "sales", 20, 2),
    ("bob", None, "sales", 30, 3),
    (None, "ada", None, 40, 1),
    (None, "bob", "legal", 50, 2),
    (None, None, "sales", 60, 3),
    (None, None, None, 70, 1),
]


def size(operator, value):
    return {"name": "size", "operator": operator, "value": value}


# Each filter, with the priorities of the tasks that it finds as an alternative.
ALTERNATIVES = [
    ("assignee", "ada", {10, 20}),
    ("assigneeIn", ["bob", "cy"], {30}),
    ("assigneeLike", "b%", {30}),
    ("assigned", True, {10, 20, 30}),
    ("unassigned", True, {40, 50, 60, 70}),
    ("candidateUser", "bob", {50}),
    ("candidateGroup", "sales", {60}),
    ("candidateGroups", ["sales", "legal"], {50, 60}),
    ("candidateGroupLike", "le%", {50}),
    ("involvedUser", "bob", {20, 30, 50}),
    ("minPriority", 70, {70}),
    ("maxPriority", 10, {10}),
    ("name", "Other", set()),
    ("processInstanceBusinessKey", "k40", {40}),
    ("processVariables", [size("eq", 2), size("gt", 2)], {20, 30, 50, 60}),
    ("taskVariables", [{"name": "own", "operator": "eq", "value": 50}], {50}),
    ("tenantIdIn", ["north"], set()),
    ("suspended", True, set()),
]


@pytest.fixture(scope="module")
def queue(api):
    name = new_name()
    api.deploy(model(name, step("userTask", "review")))
    for assignee, user, group, priority, number in QUEUE:
        (task,) = api.ids("task", processInstanceId=api.start(name, f"k{priority}", values(size=number)))
        api.put(f"task/{task}", assignee=assignee, priority=priority)
        api.put(f"task/{task}/localVariables/own", value=priority)
        for member, candidate in (("userId", user), ("groupId", group)):
            if candidate:
                api.post(f"task/{task}/identity-links", type="candidate", **{member: candidate})
    return name


def find(api, queue, *groups, **filters):
    query = {"processDefinitionKey": queue, "orQueries": groups, **filters}
    found = [task["priority"] for task in api.post("task", **query)]
    assert api.post("task/count", **query) == {"count": len(set(found))} == {"count": len(found)}
    return set(found)


def test_an_inbox_has_my_tasks_and_those_of_my_groups(api, queue):
    inbox = {"assignee": "ada", "candidateGroups": ["sales"]}

    assert find(api, queue, inbox) == {10, 20, 60}
    assert find(api, queue, inbox | {"includeAssignedTasks": True}) == {10, 20, 30, 60}
    assert find(api, queue, inbox, minPriority=20) == {20, 60}


def test_each_group_needs_one_match(api, queue):
    choices = random.Random(7)
    samples = [[[it]] for it in ALTERNATIVES]
    samples += [[choices.sample(ALTERNATIVES, choices.randint(2, 3)) for _ in range(1 + it % 2)] for it in range(40)]
    for sample in samples:
        groups = [{name: value for name, value, _ in group} for group in sample]
        expected = set.intersection(*(set().union(*(found for *_, found in group)) for group in sample))
        assert find(api, queue, *groups) == expected, groups


def test_an_unset_filter_is_no_alternative(api, queue):
    unset = {"assigned": False, "active": "false", "name": None, "processVariables": [], "taskDefinitionKeyIn": []}
    unset |= {"withCandidateGroups": False, "variableNamesIgnoreCase": False, "orQueries": [], "sorting": []}

    assert find(api, queue, unset | {"priority": 10}) == {10}
    assert len(find(api, queue, {}, unset)) == len(QUEUE)
    assert find(api, queue, {"withoutTenantId": True, "priority": 10}, maxPriority=20) == {10, 20}
    assert find(api, queue, {"active": True, "suspended": True}) == set()


@pytest.mark.parametrize(
    "query",
    [
        {"orQueries": [{"withCandidateGroups": True}]},
        {"orQueries": [{"includeAssignedTasks": True}]},
        {"orQueries": [{"candidateGroups": []}]},
        {"orQueries": [None]},
        {"orQueries": [{"candidateGroup": "sales"}], "includeAssignedTasks": True},
    ],
)
def test_some_alternatives_are_refused(api, query):
    assert api.status("task", **query) >= 400


def test_tasks_come_with_their_variables(api, name):
    outer = {key: EACH_TYPE[key] for key in ("text", "large", "real", "day", "nothing")}
    outer["scan"] = typed("File", "aGk=", filename="a.txt")
    task = open_task(api, name, variables=outer | {"names": EACH_TYPE["names"]})
    local = {"large": typed("Short", 6)}
    api.post(f"{task}/localVariables", modifications=local)

    (listed,) = api.post("task", processDefinitionKey=name, withTaskVariablesInReturn=True)

    assert api.get(task, withTaskVariablesInReturn=True, withTaskLocalVariablesInReturn=True) == listed
    assert listed["variables"].pop("names")["value"] == ["a", "b"]
    assert listed["variables"] == outer | local | {"scan": typed("File", None, filename="a.txt")}
    assert api.get("task", processDefinitionKey=name, withTaskLocalVariablesInReturn=True)[0]["variables"] == local
    assert "variables" not in api.get(task, withTaskVariablesInReturn=False)
    assert api.post("task/count", processDefinitionKey=name, withTaskVariablesInReturn=True) == {"count": 1}


def test_an_update_replaces_what_a_client_may_change(api, name):
    task = open_task(api, name)
    changes = {"name": "Urgent", "description": "Now", "assignee": "bob", "priority": 90, "due": DUE, "followUp": LATER}

    api.put(task, **api.get(task) | changes | {"taskDefinitionKey": "other", "colour": "red"})

    assert api.get(task).items() >= (changes | {"taskDefinitionKey": "review"}).items()
    assert len(api.get("task", processDefinitionKey=name, name="Urgent", assignee="bob", dueDate=DUE)) == 1

    api.put(task, name="Review", description="Check it")

    cleared = {"name": "Review", "description": "Check it", "assignee": None, "priority": 0, "due": None}
    assert api.get(task).items() >= (cleared | {"followUp": None}).items()
    assert api.get(f"{task}/identity-links") == [SALES]


def test_texts_that_the_model_lacks_can_be_set_and_removed(api, name):
    task = open_task(api, name, step("userTask", "review"))
    api.put(task, name="Urgent", description="Now")
    assert api.get(task)["name"] == "Urgent"

    api.put(task)

    assert api.get(task).items() >= {"name": None, "description": None}.items()


@pytest.mark.parametrize(
    "change", [{"due": "soon"}, {"name": "x" * 256}, {"description": "x" * 4001}, {"tenantId": "a"}]
)
def test_an_invalid_update_changes_nothing(api, name, change):
    task = open_task(api, name)
    before = api.get(task)

    assert api.send("PUT", task, json=before | {"priority": 1} | change).status_code >= 400

    assert api.get(task) == before


def test_candidates_and_the_assignee_are_added_and_deleted(api, name):
    links = f"{open_task(api, name)}/identity-links"
    bob = {"userId": "bob, jr.", "groupId": None, "type": "candidate"}

    api.post(links, **bob)
    assert sorted(api.get(links), key=str) == [ADA, bob, SALES]
    api.post(f"{links}/delete", **SALES)
    api.post(f"{links}/delete", userId="nobody", type="candidate")
    api.post(f"{links}/delete", userId="nobody", type="assignee")
    assert api.get(links) == [bob]
    assert len(api.get("task", processDefinitionKey=name, candidateUser=bob["userId"])) == 1
    assert api.get("task", processDefinitionKey=name, candidateGroup="sales") == []
    api.post(links, **ADA)
    api.post(f"{links}/delete", **bob)
    assert api.get(links) == [ADA]

    for invalid in ({"type": "candidate"}, SALES | {"userId": "bob"}, SALES | {"type": "assignee"}):
        assert api.status(links, **invalid) == 400


def test_a_suspended_task_takes_only_comments(api, name):
    task = open_task(api, name)
    before = api.get(task)
    api.put(f"process-instance/{before['processInstanceId']}/suspended", suspended=True)

    assert api.send("PUT", task, json=before | {"priority": 1}).status_code == 400
    assert api.status(f"{task}/identity-links", userId="bob", type="candidate") == 400
    assert api.status(f"{task}/comment/create", message="Why?") == 200


def test_comments_are_listed_by_their_last_change(api, name):
    task = open_task(api, name)
    instance = api.get(task)["processInstanceId"]
    written = []
    for message in (" <b>one</b>\n", "ok", "ok"):
        written.append(api.post(f"{task}/comment/create", message=message, processInstanceId=instance) | {"links": []})
        # Comments of one millisecond have no order.
        time.sleep(0.01)
    first, second, third = written

    assert first.keys() == {"links", "id", "userId", "time", "taskId", "message", "removalTime"} | {
        "processInstanceId",
        "rootProcessInstanceId",
    }
    assert (first["message"], f"task/{first['taskId']}") == (" <b>one</b>\n", task)
    assert first["processInstanceId"] == first["rootProcessInstanceId"] == instance
    assert api.get(f"{task}/comment") == [third, second, first]
    assert api.get(f"{task}/comment/{second['id']}") == second

    api.put(f"{task}/comment", id=first["id"], message="new")
    for _ in range(2):
        assert api.send("DELETE", f"{task}/comment/{second['id']}").status_code == 204

    assert [it["message"] for it in api.get(f"{task}/comment")] == ["new", "ok"]
    assert api.send("GET", f"{task}/comment/{second['id']}").status_code == 404
    assert api.send("PUT", f"{task}/comment", json=second).status_code == 400
    assert api.status(f"{task}/comment/create") == 400
    assert api.send("DELETE", f"{task}/comment").status_code == 204
    assert api.get(f"{task}/comment") == []


def test_an_ended_task_keeps_its_comments(api, name):
    task = open_task(api, name)
    comment = api.post(f"{task}/comment/create", message="Fine")
    api.post(f"{task}/complete")

    assert api.send("PUT", f"{task}/comment", json=comment).status_code == 400
    assert api.send("DELETE", f"{task}/comment").status_code == 400
    assert api.status(f"{task}/comment/create", message="Late") == 200
    assert {it["message"] for it in api.get(f"{task}/comment")} == {"Fine", "Late"}
    assert api.send("PUT", task, json={}).status_code == api.send("GET", "task/1/comment").status_code == 404
