"""Bindings to a version's number: incidents, formats, previews and bundles.

`tests/node/camunda7/test_same_bindings.py` compares their rules with Camunda 7.
"""

import pytest
from flowplane_engine.core.commands.deployment_records import DeploymentDetails
from flowplane_engine.core.imports.models import SourceDeployment, SourceFile
from flowplane_engine.core.records.changes import Author
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.state.formats import LATEST_FORMAT
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.previews.bundles import collect_bundle
from flowplane_engine.previews.preview import Previewer
from tests.core.camunda7.build import Camunda7, external, line, model, node
from tests.core.imports.sources import Import


def child(number):
    return line(external(f"of-{number}"), process_id="child")


def caller(number):
    binding = {"c_calledElementBinding": "version", "c_calledElementVersion": number}
    return line(node("callActivity", "it", calledElement="child", **binding))


def with_form(kind, number):
    return node(kind, "it", c_formRef="check", c_formRefBinding="version", c_formRefVersion=number)


def read(files):
    previewer = Previewer(files, DialectChoice.CAMUNDA7)
    previewer.read(())
    return previewer


def test_a_missing_version_is_an_incident_until_it_is_deployed():
    scenario = Camunda7(caller("2"), child(1))
    scenario.start()
    assert [it.message for it in scenario.incidents()] == ["No process with the id 'child' is deployed in version 2."]
    scenario.deploy(child(2))
    scenario.deploy(child(3))
    scenario.restore_from_snapshot()

    scenario.resolve()

    assert scenario.jobs() == ["of-2"]


def test_a_long_is_a_number_too():
    scenario = Camunda7(caller("${wanted - 1}"), child(1))
    scenario.deploy(child(2))

    scenario.start({"wanted": 2})

    assert scenario.jobs() == ["of-1"]


def test_a_task_whose_form_has_no_number_gets_an_incident():
    scenario = Camunda7(line(with_form("userTask", "${wanted}")))

    scenario.start({"wanted": "two"})

    assert [it.message for it in scenario.incidents()] == ["'${wanted}' gave 'two', not the number of a version"]


@pytest.mark.parametrize("file", [caller("1"), line(with_form("userTask", "1"))], ids=["call", "form"])
def test_it_needs_the_release_that_reads_it(file):
    scenario = Camunda7(child(1))
    with pytest.raises(CommandRejected, match=r"Bindings to a version's number need release 1\.9\.0"):
        scenario.do(scenario.engine.deploy, [("a.bpmn", file)], max_format=6, choice=DialectChoice.CAMUNDA7)

    scenario.deploy(file)

    assert scenario.engine.state.format == 7


@pytest.mark.parametrize(
    ("file", "text"),
    [
        (line(with_form("userTask", "2")), "has no version 2, so no form is shown"),
        (line(with_form("userTask", "1")), "Without one, a cluster counts from 1"),
        (model(with_form("startEvent", "1")), "Without one, a cluster counts from 1"),
        (model(with_form("startEvent", "${wanted}")), "a start has no variables yet"),
    ],
    ids=["missing", "task", "start", "computed start"],
)
def test_a_deployment_warns_of_a_form(file, text):
    scenario = Camunda7(child(1))
    scenario.do(scenario.engine.deploy, [("a.form", b'{"id": "check"}')])

    (deployed,) = scenario.deploy(file)

    assert [it.element_id for it in deployed.warnings if text in it.message] == ["it"]


@pytest.mark.parametrize(
    ("number", "beside", "is_missing"),
    [("1", 2, False), ("2", 2, False), ("2", 1, True), ("3", 2, True), ("${wanted}", 2, False)],
)
def test_a_preview_counts_the_version_that_its_deployment_adds(number, beside, is_missing):
    previewer = read({"a.bpmn": caller(number), "b.bpmn": child(beside)})

    previewer.plan(Camunda7(child(1)).engine, LATEST_FORMAT)

    found = [it["message"] for it in previewer.result["files"][0]["warnings"] if it["code"] == "MISSING_MODEL"]
    assert found == [f"The process 'child' of 'it' has no version {number}."] * is_missing


@pytest.mark.parametrize(
    ("number", "needs"), [("1", []), ("2", ["process:child"]), ("7", ["numbered:7:process:child"]), ("${wanted}", [])]
)
def test_another_file_of_a_report_can_only_supply_the_next_version(number, needs):
    previewer = read({"a.bpmn": caller(number)})

    previewer.check_separately(Camunda7(child(1)).engine)

    assert [it["name"] for it in previewer.result["files"][0]["links"]["needs"]] == needs


def test_a_bundle_leaves_the_version_out():
    state = Camunda7(caller("1"), child(1)).engine.state

    files, (omission,) = collect_bundle(state, state.latest["process"].key)

    assert [it["id"] for it in files.values()] == ["process"]
    assert "each cluster counts its own versions" in omission


def test_an_import_counts_an_unchanged_form_as_camunda_7_does():
    scenario = Import(model(with_form("startEvent", "3")))

    for number, title in enumerate("aab"):
        file = SourceFile("a.form", f'{{"id": "check", "title": "{title}"}}'.encode())
        deployment = SourceDeployment(str(number), DeploymentDetails(tenant_id="shop"), [file])
        scenario.do(scenario.engine.imports.models.import_deployment, "import", deployment, Author("ada"))

    assert [it.version for it in scenario.engine.state.resources.forms.values()] == [1, 2, 3]
