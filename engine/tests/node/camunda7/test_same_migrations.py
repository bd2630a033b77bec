"""Migration plans. The tests that take `api` also run against Camunda 7.24.0."""

from datetime import datetime

import pytest
from tests.node.camunda7.client import REVIEW, assert_refused, external, model, new_name, step, typed, values
from tests.node.camunda7.instructing import SIGNAL, draw, instruct, playground, timer

CONDITION = "<conditionalEventDefinition><condition>${{{}}}</condition></conditionalEventDefinition>"


def deploy(api, *files):
    source, target = (next(iter(api.deploy(it)["deployedProcessDefinitions"])) for it in files)
    return {"sourceProcessDefinitionId": source, "targetProcessDefinitionId": target}


def plan(versions, text):
    """Return the plan for a text such as "a b>c timer!". The mark asks for `updateEventTrigger`."""
    pairs = [(word.rstrip("!").split(">"), word.endswith("!")) for word in text.split()]
    instructions = [
        {"sourceActivityIds": ids[:1], "targetActivityIds": ids[-1:], "updateEventTrigger": updates}
        for ids, updates in pairs
    ]
    return versions | {"instructions": instructions}


def start(api, versions, text=""):
    body = {"variables": values(log=""), "startInstructions": instruct(text) if text else None}
    return api.post(f"process-definition/{versions['sourceProcessDefinitionId']}/start", **body)["id"]


def execute(api, given, *instances, **members):
    body = {"migrationPlan": given, "processInstanceIds": instances, **members}
    return api.send("POST", "migration/execute", json=body)


@pytest.fixture(scope="module")
def versions(api):
    content = playground(new_name())
    return deploy(api, content, content.replace(b"P1D", b"P2D").replace(b'"repair"', b'"mend"'))


@pytest.mark.parametrize("mark", ["", "!"])
def test_a_generated_plan_maps_the_equal_activities_that_can_wait(api, versions, mark):
    generated = api.post("migration/generate", **versions, updateEventTriggers=bool(mark))

    loops = " ".join(f"{it} {it}#multiInstanceBody" for it in ("many", "turns", "each"))
    text = f"sub a b review work item x y and p q or race later alarm react {loops} late{mark} day{mark} rung{mark}"
    assert sorted(generated["instructions"], key=str) == sorted(plan(versions, text)["instructions"], key=str)
    assert api.post("migration/validate", **generated) == {"instructionReports": [], "variableReports": {}}


@pytest.mark.parametrize("text", ["review>work", "unknown", "repair", "late", "review!", "x x>y", "many", "day>late"])
def test_an_invalid_instruction_is_reported_and_refuses_the_execution(api, versions, text):
    given = plan(versions, text)

    report = api.post("migration/validate", **given)

    assert sorted((it["instruction"] for it in report["instructionReports"]), key=str) == given["instructions"]
    error = execute(api, given, start(api, versions)).json()
    assert error["type"] == "MigrationPlanValidationException"
    assert sorted(error["validationReport"]["instructionReports"], key=str) == sorted(
        report["instructionReports"], key=str
    )


def test_a_generated_plan_keeps_tokens_and_tasks_and_sets_its_variables(api, versions):
    instance = start(api, versions, "+a +x >y +p >q +many# +each# +race +work")
    before = draw(api, instance), api.ids("task", processInstanceId=instance)
    generated = api.post("migration/generate", **versions, variables={"total": typed("Long", 1)})

    response = execute(api, generated, processInstanceQuery={"processInstanceIds": [instance]})

    assert response.status_code == 204, response.text
    in_target = {"processInstanceId": instance, "processDefinitionId": versions["targetProcessDefinitionId"]}
    assert (draw(api, instance), api.ids("task", **in_target)) == before
    assert api.variables(instance)["total"] == typed("Long", 1)


@pytest.mark.parametrize(("text", "days"), [("sub a>b late", 0), ("sub a>b late!", 1), ("sub a>b", 1)])
def test_only_a_mapped_timer_keeps_its_due_time(api, versions, text, days):
    instance = start(api, versions)
    (old,) = api.get("job", processInstanceId=instance)

    execute(api, plan(versions, text), instance)

    (new,) = api.get("job", processInstanceId=instance)
    assert (datetime.fromisoformat(new["dueDate"]) - datetime.fromisoformat(old["dueDate"])).days == days
    assert draw(api, instance) == "sub(b)"


def test_an_unchanged_timer_begins_again_if_its_trigger_is_updated(api, name):
    wait = step("intermediateCatchEvent", "wait", content=timer("P1D"))
    versions = deploy(api, model(name, wait), model(name, wait, REVIEW))
    instance = start(api, versions)
    api.put(f"job/{min(api.ids('job', processInstanceId=instance))}/duedate", duedate="2099-01-01T00:00:00.000+0000")

    execute(api, plan(versions, "wait!"), instance)

    assert api.get("job", processInstanceId=instance)[0]["dueDate"] < "2099"


def test_a_migration_checks_no_condition(api, name):
    waits = (
        step("intermediateCatchEvent", "wait", content=CONDITION.format(it)) for it in ("log == null", "log != null")
    )
    versions = deploy(api, *(model(name, wait, REVIEW) for wait in waits))
    instance = start(api, versions)

    execute(api, api.post("migration/generate", **versions), instance)

    assert draw(api, instance) == "wait"
    api.put(f"process-instance/{instance}/variables/log", value="changed")
    assert draw(api, instance) == "review"


def test_a_worker_keeps_its_task_and_continues_in_the_target(api, name):
    versions = deploy(api, model(name, external(name)), model(name, external("other", "renamed"), REVIEW))
    instance = start(api, versions)
    (task,) = api.fetch(name)

    execute(api, plan(versions, "work>renamed"), instance)

    assert api.get(f"external-task/{task['id']}")["topicName"] == name
    assert api.report(task, "complete") == 204
    assert draw(api, instance) == "review"


def test_one_instance_that_cannot_migrate_keeps_all_where_they_are(api, versions):
    instances = [start(api, versions, it) for it in ("+review", "+review", "+work")]

    response = execute(api, plan(versions, "review"), *instances)

    assert_refused(response, 400, instances[-1])
    found = api.post("process-instance", processInstanceIds=instances)
    assert {it["definitionId"] for it in found} == {versions["sourceProcessDefinitionId"]}


def test_a_migration_that_stops_halfway_says_how_far_it_has_come(ours, name):
    """The plan's variable lets the first instance throw a signal, which ends the others after their check."""
    wait = step("intermediateCatchEvent", "wait", content=CONDITION.format("log == 'go'"))
    throw = step("intermediateThrowEvent", "throw", content=SIGNAL)
    stop = f'<subProcess id="stop" triggeredByEvent="true"><startEvent id="heard">{SIGNAL}</startEvent></subProcess>'
    versions = deploy(ours, model(name, wait, extra=stop), model(name, wait, throw, REVIEW))
    instances = [start(ours, versions) for _ in range(60)]

    response = execute(ours, plan(versions, "wait!") | {"variables": values(log="go")}, *instances)

    migrated = ours.get("process-instance", processDefinitionId=versions["targetProcessDefinitionId"])
    assert_refused(response, 500, f"At least {len(migrated)} of 60 instances were migrated.")
    assert migrated


def test_an_instance_of_another_version_is_refused(api, versions):
    instance = start(api, versions, "+review")
    execute(api, plan(versions, "review"), instance)

    assert execute(api, plan(versions, "review"), instance).is_error


def test_a_change_of_scope_is_reported(ours, name):
    versions = deploy(ours, playground(name), model(name, REVIEW))

    (report,) = ours.post("migration/validate", **plan(versions, "a>review"))["instructionReports"]

    assert "adds and removes no scopes" in report["failures"][0]
