"""Which form an open task shows. In the suite `servers`, Camunda 7.24.0 must pass the tests that take `api` too."""

import json

import pytest
from tests.core.camunda7.build import line, node
from tests.node.camunda7.client import values
from tests.node.rest.client import result_of
from tests.view.tasks.linked_form import CAMUNDA_8


def form(name, title):
    return {f"{name}.form": json.dumps({"id": name, "title": title})}


def link(name, binding="latest", **settings):
    return {"c_formRef": name, "c_formRefBinding": binding, **settings}


def deploy(api, name, settings, files=None, last="review"):
    content = line(node("userTask", "fill", **settings), node("userTask", last), process_id=name)
    return next(iter(api.deploy_files({"a.bpmn": content, **(files or {})})["deployedProcessDefinitions"]))


def open_task(api, name, **variables):
    (task,) = api.get("task", processInstanceId=api.start(name, variables=values(**variables)))
    return task


def show_form(api, task):
    response = api.send("GET", f"task/{task['id']}/deployed-form")
    return None if response.is_error else response.json()["title"]


def migrate(api, task, target, **variables):
    plan = {
        "sourceProcessDefinitionId": task["processDefinitionId"],
        "targetProcessDefinitionId": target,
        "instructions": [{"sourceActivityIds": ["fill"], "targetActivityIds": ["fill"]}],
        "variables": values(**variables),
    }
    body = {"migrationPlan": plan, "processInstanceIds": [task["processInstanceId"]]}
    return api.send("POST", "migration/execute", json=body)


@pytest.mark.parametrize(
    ("binding", "settings", "title"),
    [("latest", {}, "new"), ("deployment", {}, "old"), ("version", {"c_formRefVersion": "1"}, "old")],
)
def test_only_the_binding_latest_shows_a_later_version(api, name, binding, settings, title):
    deploy(api, name, link(name, binding, **settings), form(name, "old"))
    task = open_task(api, name)

    api.deploy_files(form(name, "new"))

    assert show_form(api, task) == title


def test_the_earlier_version_returns_when_the_latest_is_deleted(api, name):
    deploy(api, name, link(name), form(name, "old"))
    task = open_task(api, name)
    later = api.deploy_files(form(name, "new"))
    assert show_form(api, task) == "new"

    result_of(api.send("DELETE", f"deployment/{later['id']}"))

    assert show_form(api, task) == "old"


@pytest.mark.parametrize(
    ("binding", "settings"),
    [
        ("latest", {}),
        ("deployment", {}),
        ("version", {"c_formRefVersion": "1"}),
        ("version", {"c_formRefVersion": "${wanted}"}),
    ],
)
def test_a_migrated_task_shows_the_other_form_that_its_target_links(api, name, binding, settings):
    deploy(api, name, link(name), form(name, "source"))
    task = open_task(api, name, wanted="1")
    target = deploy(api, name, link(f"{name}-2", binding, **settings), form(f"{name}-2", "target"))

    result_of(migrate(api, task, target))

    assert show_form(api, task) == "target"
    assert api.get(f"task/{task['id']}")["camundaFormRef"]["key"] == f"{name}-2"


def test_a_migrated_task_shows_the_version_of_its_targets_deployment(api, name):
    deploy(api, name, link(name, "deployment"), form(name, "source"))
    task = open_task(api, name)
    target = deploy(api, name, link(name, "deployment"), form(name, "target"), last="approve")

    result_of(migrate(api, task, target))

    assert show_form(api, task) == "target"


def test_a_migrated_task_has_no_form_if_its_target_has_none(api, name):
    deploy(api, name, link(name), form(name, "source"))
    task = open_task(api, name)

    result_of(migrate(api, task, deploy(api, name, {})))

    assert show_form(api, task) is None


@pytest.mark.parametrize(("written", "expected"), [("app:b", "app:b"), ("app:${page}", "app:c"), (None, None)])
def test_a_migrated_task_has_the_form_key_of_its_target(api, name, written, expected):
    deploy(api, name, {"c_formKey": "app:a", "c_assignee": "ada"})
    task = open_task(api, name, page="c")
    target = deploy(api, name, {"c_formKey": written} if written else {})

    result_of(migrate(api, task, target))

    migrated = api.get(f"task/{task['id']}")
    assert migrated["formKey"] == expected
    assert migrated["assignee"] == "ada"


@pytest.mark.parametrize("before", [{}, {"page": "old"}])
def test_the_form_key_of_the_target_sees_the_variables_of_the_plan(api, name, before):
    deploy(api, name, {"c_formKey": "app:a"})
    task = open_task(api, name, **before)
    target = deploy(api, name, {"c_formKey": "app:${page}"})

    result_of(migrate(api, task, target, page="new"))

    assert api.get(f"task/{task['id']}")["formKey"] == "app:new"


def test_a_task_names_the_form_that_it_has_kept_in_a_camunda_8_model(ours, name):
    deploy(ours, name, link(name), form(name, "first"))
    task = open_task(ours, name)
    ours.deploy_files(form(name, "source"))
    model = CAMUNDA_8.replace(b'id="process"', f'id="{name}"'.encode())
    result_of(ours.send("POST", "../v2/deployments", files={"resources": ("a.bpmn", model)}))

    result_of(migrate(ours, task, ours.get(f"process-definition/key/{name}")["id"]))

    assert show_form(ours, task) == "source"
    assert ours.get(f"task/{task['id']}")["camundaFormRef"]["key"] == name


def test_a_form_key_that_cannot_be_computed_refuses_the_migration(ours, name):
    deploy(ours, name, {"c_formKey": "app:a"})
    task = open_task(ours, name)

    response = migrate(ours, task, deploy(ours, name, {"c_formKey": "app:${missing}"}))

    assert "missing" in response.json()["message"]
    assert ours.get(f"task/{task['id']}") == task
