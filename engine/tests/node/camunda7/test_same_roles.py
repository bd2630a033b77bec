"""Who gets a user task. In the suite `servers`, Camunda 7.24.0 must pass these tests too."""

import pytest
from tests.core.camunda7.build import line, node, tag
from tests.node.camunda7.client import EACH_TYPE, values


def role(kind, text):
    return tag(kind, tag("resourceAssignmentExpression", tag("formalExpression", text)))


def create_task(api, name, *content, **attributes):
    api.deploy(line(node("userTask", "review", *content, **attributes), process_id=name))
    instance = api.start(name, variables=values(boss="ada", pair="x, y") | {"names": EACH_TYPE["names"]})
    (task,) = api.get("task", processInstanceId=instance)
    return task


@pytest.mark.parametrize(("text", "assignee"), [("bob", "bob"), ("${boss}", "ada"), ("user(bob)", "user(bob)")])
def test_the_human_performer_is_the_assignee(api, name, text, assignee):
    assert create_task(api, name, role("humanPerformer", text))["assignee"] == assignee


@pytest.mark.parametrize(
    ("owners", "attributes", "users", "groups"),
    [
        (["sales"], {}, "", "sales"),
        (["user( ada ),\n group(sales), hr", "user(bob)"], {}, "ada bob", "hr sales"),
        (["user(${names}), user(#{boss}), ${pair}"], {}, "a ada b", "x y"),
        (["${boss.replace('d', 'n')}, team-${boss}"], {}, "", "ana team-ada"),
        (["user(bob), sales"], {"c_candidateUsers": "${pair}", "c_candidateGroups": "hr"}, "bob x y", "hr sales"),
        ([], {"c_candidateGroups": "hr, ${names}"}, "", "a b hr"),
        ([], {"c_candidateGroups": "${boss},#{pair}"}, "", "ada x y"),
    ],
)
def test_all_potential_owners_and_attributes_give_candidates(api, name, owners, attributes, users, groups):
    task = create_task(api, name, *(role("potentialOwner", text) for text in owners), **attributes)

    links = api.get(f"task/{task['id']}/identity-links")
    assert sorted(link["userId"] for link in links if link["userId"]) == users.split()
    assert sorted(link["groupId"] for link in links if link["groupId"]) == groups.split()


def test_a_role_without_a_formal_expression_is_ignored(api, name):
    informal = tag("resourceAssignmentExpression", tag("expression", "sales"))

    task = create_task(api, name, tag("humanPerformer"), tag("potentialOwner", informal))

    assert api.get(f"task/{task['id']}/identity-links") == []


def test_two_assignees_are_refused(api, name):
    file = line(node("userTask", "review", role("humanPerformer", "bob"), c_assignee="ada"), process_id=name)

    response = api.send("POST", "deployment/create", files={"a.bpmn": ("a.bpmn", file)})

    assert response.status_code == 400
    assert "assignee" in response.json()["message"]


@pytest.mark.parametrize(
    ("text", "owners", "groups"),
    [
        ('["a, b","c"]', [], ["a, b", "c"]),
        ('["a, b","${flag}"]', ["sales"], ["a, b", "true", "sales"]),
        (",[a", [], ["[a"]),
        ("hr,${flag}", [], ["hr", "true"]),
        ("${flag},", [], ["true"]),
        ("hr,${map}", [], ["hr", "{a=1}"]),
        ("hr,${numbers}", [], ["hr", "1", "2"]),
    ],
)
def test_a_cluster_also_takes_json_and_values_that_are_no_texts(ours, name, text, owners, groups):
    roles = (role("potentialOwner", owner) for owner in owners)
    ours.deploy(line(node("userTask", "review", *roles, c_candidateGroups=text), process_id=name))

    instance = ours.start(name, variables=values(flag=True, map={"a": 1}, numbers=[1, 2]))

    (task,) = ours.ids("task", processInstanceId=instance)
    assert {link["groupId"] for link in ours.get(f"task/{task}/identity-links")} == set(groups)
