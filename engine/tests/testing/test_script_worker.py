"""The example worker runs the JavaScript tasks of Camunda 7 models."""

import os
import shutil
import subprocess
from xml.sax.saxutils import escape

import pytest
from tests.node.camunda7.client import AS_JSON, CATCH_ERROR, EACH_TYPE, REVIEW, Api, model, new_name, step, typed
from tests.node.process import ROOT
from tests.npm_tools import BIN, provide_npm_packages

from tests.waiting import wait_until

pytestmark = pytest.mark.servers

EXAMPLE = ROOT.parent / "examples/script_worker"
GIVEN = EACH_TYPE | {"huge": typed("Long", 2**53 + 1), "never": typed("Date", None)}


@pytest.fixture(scope="module")
def api(flowplane_url, tmp_path_factory):
    folder = tmp_path_factory.mktemp("worker")
    shutil.copytree(EXAMPLE, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
    (folder / "node_modules").symlink_to(provide_npm_packages(EXAMPLE))
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "ZEEBE_REST_ADDRESS": flowplane_url}
    with (
        Api(flowplane_url.rpartition(":")[2], retries=True) as api,
        subprocess.Popen(["node", "worker.mjs"], cwd=folder, env=environment) as worker,
    ):
        yield api
        worker.kill()


def run(api, script):
    """Return the next user task or the incident's message, and the variables that have changed."""
    name = new_name()
    settings = 'scriptFormat="JavaScript" camunda:resultVariable="result"'
    task = step("scriptTask", "work", settings, f"<script>{escape(script)}</script>")
    api.deploy(model(name, task, REVIEW, extra=CATCH_ERROR))
    instance = api.start(name, "A-1", GIVEN)
    wait_until(lambda: not api.get("external-task", processInstanceId=instance, withRetriesLeft=True))
    tasks = [it["taskDefinitionKey"] for it in api.get("task", processInstanceId=instance)]
    (outcome,) = tasks + [it["incidentMessage"] for it in api.get("incident", processInstanceId=instance)]
    return outcome, {name: it for name, it in api.variables(instance).items() if it != GIVEN.get(name)}


def test_a_script_reads_and_writes_typed_variables(api):
    script = """
        var usual = execution.getVariable("usual") * 2;
        const small = 1;
        execution.setVariable("large", large + usual + small);
        execution.setVariable("real", real + 1);
        execution.setVariable("later", new Date(day.getTime() + 1000));
        execution.setVariable("list", [never, execution.getVariable("missing")]);
        names.push("c");
        tree.prop("b", tree.prop("a").elements()[1].numberValue());
        execution.getProcessBusinessKey() + S('{"x": "!"}').prop("x").stringValue();
    """
    expected = {
        "large": typed("Long", 16),
        "real": typed("Double", 6.0),
        "later": typed("Date", "2027-01-31T10:00:01.250+0000"),
        "list": typed("Object", "[null,null]", objectTypeName="java.util.ArrayList", **AS_JSON),
        "names": EACH_TYPE["names"] | {"value": '["a","b","c"]'},
        "tree": typed("Json", '{"a":[1,2],"b":2}'),
        "result": typed("String", "A-1!"),
    }
    assert run(api, script) == ("review", expected)


def test_a_script_throws_a_bpmn_error(api):
    script = 'execution.setVariable("why", "late"); throw new org.camunda.bpm.engine.delegate.BpmnError("NO")'
    assert run(api, script) == ("repair", {"why": typed("String", "late")})


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("while (true) {}", "timed out"),
        ('Java.type("java.util.UUID")', "Java is not defined"),
        ("execution.tenantId", "no execution.tenantId"),
        ('String(execution.getVariable("huge"))', "not exact"),
        ("String(huge)", "not exact"),
        ("0 / 0", "NaN"),
        ("new Set([1])", "cannot hold"),
        (r'execution.setVariable("a\0", 1)', "U+0000"),
    ],
)
def test_a_script_that_fails_gets_an_incident_and_sets_nothing(api, script, message):
    outcome, changed = run(api, f'execution.setVariable("early", 1); {script}')
    assert message in outcome
    assert changed == {}
