"""zbctl, the command line of the Go client, against a node as it is shipped."""

import json
import subprocess

import pytest
from tests.languages.bpmn.build import catch, end, message, process, service_task, start
from tests.npm_tools import provide_zbctl

pytestmark = pytest.mark.servers


@pytest.fixture
def zbctl(access, tmp_path):
    """Run the command and return its exit code and what it writes; answers in JSON are read."""

    def run(*arguments):
        # Tokens are remembered in the home folder.
        environment = {**access, "HOME": str(tmp_path)}
        command = [provide_zbctl(), *arguments]
        done = subprocess.run(
            command, check=False, env=environment, cwd=tmp_path, capture_output=True, text=True, timeout=60
        )
        return done.returncode, json.loads(done.stdout) if done.stdout.startswith("{") else done.stdout + done.stderr

    return run


def test_an_order_from_deployment_to_its_end(zbctl, tmp_path):
    model = process(
        start(), service_task("zbctl-pay"), catch("wait", message("zbctl-sent", "=order")), end(), process_id="zbctl"
    )
    (tmp_path / "order.bpmn").write_bytes(model)

    _, deployed = zbctl("deploy", "resource", "order.bpmn")
    assert deployed["deployments"][0]["process"]["bpmnProcessId"] == "zbctl"
    _, instance = zbctl("create", "instance", "zbctl", "--variables", '{"order": "7"}')
    _, activated = zbctl("activate", "jobs", "zbctl-pay", "--maxJobsToActivate", "1")
    (job,) = activated["jobs"]
    assert job["processInstanceKey"] == instance["processInstanceKey"]
    assert json.loads(job["variables"]) == {"order": "7"}
    assert zbctl("update", "timeout", job["key"], "--timeout", "600000")[0] == 0
    assert zbctl("complete", "job", job["key"], "--variables", '{"paid": true}')[0] == 0
    assert zbctl("publish", "message", "zbctl-sent", "--correlationKey", "7")[0] == 0

    code, text = zbctl("cancel", "instance", instance["processInstanceKey"])
    assert code != 0
    assert "it may have ended" in text


def test_the_status_shows_the_node(zbctl, access):
    code, text = zbctl("status")

    assert code == 0
    assert access["ZEEBE_ADDRESS"] in text
    assert "Partition 1 : Leader, Healthy" in text


def test_a_file_that_cannot_run_is_explained(zbctl, tmp_path):
    (tmp_path / "rates.dmn").write_text("<definitions/>")

    code, text = zbctl("deploy", "resource", "rates.dmn")

    assert code != 0
    assert "neither BPMN 2.0 nor DMN" in text
