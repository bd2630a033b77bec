"""Calls, decisions and forms get the version that their binding names."""

import json

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.reading.activities import FORM_KEY_HEADER, USER_TASK_TYPE
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.core.versions import child, deploy, form, name_files, rule
from tests.languages.bpmn import build as b

TOGETHER = {"bindingType": "deployment"}
BY_TAG = {"bindingType": "versionTag", "versionTag": "v1"}


def call(target, binding=TOGETHER):
    return b.element("callActivity", "call", extensions=b.tag("zeebe:calledElement", processId=target, **binding))


def ask(binding):
    return b.user_task("ask", form={"formId": "form", **binding})


def parent(binding):
    called = b.tag("zeebe:calledDecision", decisionId="rule", resultVariable="result", **binding)
    decide = b.element("businessRuleTask", "decide", extensions=called)
    return b.process(b.start(), decide, ask(binding), call("child", binding))


def all_three(name, tag=""):
    return child(name, tag), rule(name, tag), form(name, tag)


def answer(scenario):
    (task,) = scenario.take(USER_TASK_TYPE)
    scenario.do(scenario.engine.complete_job, task.key)
    return json.loads(scenario.engine.state.resources.forms[json.loads(task.headers)[FORM_KEY_HEADER]].content)["name"]


def run(scenario, **options):
    """Return the names of the versions that an instance meets."""
    scenario.restore_from_snapshot()
    scenario.start(**options)
    return {answer(scenario), job := scenario.jobs()[0], scenario.complete(job)["result"]}


def test_a_process_keeps_the_versions_of_its_deployment_until_it_is_deployed_with_others():
    scenario = Scenario()
    deploy(scenario, parent(TOGETHER), *all_three("first"))
    deploy(scenario, *all_three("second"))
    assert (run(scenario), scenario.engine.state.format) == ({"first"}, 5)

    for _ in range(2):
        assert [it.version for it in deploy(scenario, parent(TOGETHER), *all_three("second"))] == [2] * 4
    assert (run(scenario), run(scenario, version=1)) == ({"second"}, {"first"})


def test_a_change_renews_all_that_is_bound_to_it_and_nothing_else():
    calls = {"top": call("middle"), "middle": call("child"), "any": call("=name"), "own": call("own")}
    models = [b.process(b.start(), it, process_id=name) for name, it in (calls | {"free": call("child", {})}).items()]
    scenario = Scenario()
    deploy(scenario, *models, child("first"))
    for _ in range(2):
        assert [it.version for it in deploy(scenario, *models, child("second"))] == [2, 2, 2, 1, 1, 2]
    deploy(scenario, child("third"))
    scenario.start({"name": "top"}, "any")
    assert scenario.jobs() == ["second"]


def test_a_tag_finds_the_newest_version_that_has_it():
    scenario = Scenario(parent(BY_TAG))
    deploy(scenario, *all_three("first", "v1"))
    second = deploy(scenario, *all_three("second", "v1"))
    deploy(scenario, *all_three("third", "v2"))
    assert run(scenario) == {"second"}

    for it in second:
        scenario.do(scenario.engine.delete_resource, it.key)
    assert run(scenario) == {"first"}


def test_a_missing_version_is_refused_or_raises_an_incident():
    scenario = Scenario(child("untagged"), b.process(b.start(), call("child", BY_TAG | {"versionTag": "=tag"})))
    with pytest.raises(CommandRejected, match="Deploy both together"):
        deploy(scenario, b.process(b.start(), call("child")))
    scenario.start({"tag": "v1"})
    assert scenario.problems() == ["No process with the id 'child' and the version tag 'v1' is deployed."]

    deploy(scenario, child("tagged", "v1"))
    scenario.resolve()
    assert scenario.jobs() == ["tagged"]


@pytest.mark.parametrize("binding", [TOGETHER, BY_TAG, {"bindingType": "versionTag"}])
def test_a_model_whose_form_is_not_found_works_as_in_earlier_releases_with_a_warning(binding):
    scenario = Scenario()
    deploy(scenario, form("latest"))
    (deployed,) = scenario.do(scenario.engine.deploy, name_files(b.process(b.start(), ask(binding))), 3)
    scenario.start()
    assert (answer(scenario), [it.element_id for it in deployed.warnings]) == ("latest", ["ask"])


def test_every_partition_knows_the_bound_versions():
    cluster = Partitions(partitions=2, spare=1)
    cluster.do(1, "deploy", name_files(b.process(b.start(), call("child")), child("first")))
    cluster.do(1, "deploy", name_files(child("second")))
    cluster.do(1, "add_partition")
    cluster.settle()
    for partition in cluster.ids:
        cluster.start(partition)
    assert len(cluster.jobs("first")) == 3
