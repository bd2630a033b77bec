"""Camunda 7's stock clients work unchanged, with TLS and HTTP Basic."""

import os
import shutil
import ssl
import subprocess
import sys
from pathlib import Path

import pytest
from tests.clients.issuer import CLIENT_ID, CLIENT_SECRET
from tests.node.camunda7.client import CATCH_ERROR, EACH_TYPE, RECEIVE, REVIEW, Api, external, model, new_name, typed
from tests.node.process import ROOT
from tests.npm_tools import BIN, provide_npm_packages
from tests.servers.maven import java, provide_program

from tests.waiting import wait_until

pytestmark = pytest.mark.servers

FILES = Path(__file__).parent / "camunda7_files"
SHA256 = "0e8d3897dc19941033cf4e3ffd926d842a9684db132d4e41d302198b41348f28"


@pytest.fixture(scope="module")
def environment(access, tmp_path_factory):
    packages = tmp_path_factory.mktemp("packages")
    lock = ROOT.parent / "requirements/camunda7-clients.txt"
    options = "--quiet", "--python", sys.executable, "--require-hashes", "--target", packages
    subprocess.run([BIN / "uv", "pip", "install", *options, "--requirement", lock], check=True)
    return {
        **os.environ,
        "PATH": f"{BIN}:{os.environ['PATH']}",
        "PYTHONPATH": str(packages),
        "REQUESTS_CA_BUNDLE": access["SSL_CERT_FILE"],
        "NODE_EXTRA_CA_CERTS": access["SSL_CERT_FILE"],
    }


@pytest.fixture
def api(access):
    port = access["ZEEBE_ADDRESS"].partition(":")[2]
    trust = ssl.create_default_context(cafile=access["SSL_CERT_FILE"])
    with Api(port, scheme="https", retries=True, verify=trust, auth=(CLIENT_ID, CLIENT_SECRET)) as api:
        yield api


def prepare_worker(client, folder, certificate):
    """Return the beginning of a worker's command."""
    if client == "java":
        program = provide_program("external-tasks", FILES / "java/pom.xml", SHA256, FILES / "java/Worker.java")
        store = folder / "trust.p12"
        options = "-noprompt", "-file", certificate, "-keystore", store, "-storepass", "public"
        subprocess.run(["keytool", "-importcert", *options], check=True)
        trust = f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=public"
        return [*java(program, 128), *trust, "Worker"]
    if client == "javascript":
        (folder / "node_modules").symlink_to(provide_npm_packages(FILES / "javascript"))
        return ["node", shutil.copy(FILES / "javascript/worker.mjs", folder)]
    return [sys.executable, FILES / "worker.py", client]


def work_off(api, environment, folder, client, topic, *, has_login=True):
    command = prepare_worker(client, folder, environment["REQUESTS_CA_BUNDLE"])
    if has_login:
        command += [api.url, CLIENT_ID, CLIENT_SECRET]
    else:
        command += [api.url.replace("://", f"://{CLIENT_ID}:{CLIENT_SECRET}@"), "", ""]

    def is_done():
        assert worker.poll() is None
        return not api.get("external-task", topicName=topic, withRetriesLeft=True)

    with subprocess.Popen([*command, topic], env=environment) as worker:
        try:
            wait_until(is_done)
        finally:
            worker.kill()


@pytest.mark.parametrize("client", ["javascript", "java"])
def test_a_worker_downloads_a_file_and_returns_one(api, environment, tmp_path, client):
    name = new_name()
    api.deploy(model(name, external(name), REVIEW))
    path = f"process-instance/{api.start(name, 'file')}/variables"
    for variable, content in (("scan", b"paid"), ("large", bytes(9_000_000))):
        form = {"files": {"data": ("a.txt", content)}, "data": {"valueType": "File"}}
        api.send("POST", f"{path}/{variable}/data", **form).raise_for_status()

    work_off(api, environment, tmp_path, client, name)

    assert api.send("GET", f"{path}/copy/data").content == b"paid"


@pytest.mark.parametrize("client", ["camunda", "operaton", "javascript", "java"])
def test_a_worker_completes_fails_throws_and_returns_each_type(api, environment, tmp_path, client):
    name = new_name()
    api.deploy(model(name, external(name), REVIEW, extra=CATCH_ERROR))
    completed = api.start(name, "complete", EACH_TYPE)
    failed = api.start(name, "fail")
    thrown = api.start(name, "throw")

    work_off(api, environment, tmp_path, client, name)

    variables = api.variables(completed)
    # The Java client adds the type of a list's items.
    details = variables["names2"]["valueInfo"]
    details["objectTypeName"] = details["objectTypeName"].removesuffix("<java.lang.String>")
    assert {key: variables[f"{key}2"] for key in EACH_TYPE} == EACH_TYPE
    assert [it["incidentMessage"] for it in api.get("incident", processInstanceId=failed)] == ["No stock"]
    assert [it["taskDefinitionKey"] for it in api.get("task", processInstanceId=thrown)] == ["repair"]
    assert api.variables(thrown) == {"why": typed("String", "late")}


@pytest.mark.parametrize("client", ["camunda", "javascript"])
def test_a_worker_without_a_login_has_its_credential_in_the_address(api, environment, tmp_path, client):
    name = new_name()
    api.deploy(model(name, external(name), REVIEW))
    instance = api.start(name, "complete", EACH_TYPE)

    work_off(api, environment, tmp_path, client, name, has_login=False)

    assert [it["taskDefinitionKey"] for it in api.get("task", processInstanceId=instance)] == ["review"]


def test_an_application_deploys_starts_correlates_claims_and_completes(api, environment, tmp_path):
    name = new_name()
    file = tmp_path / "order.bpmn"
    file.write_bytes(model(name, RECEIVE, external(name), REVIEW))

    command = [sys.executable, FILES / "application.py", api.url, CLIENT_ID, CLIENT_SECRET, name, file]
    subprocess.run(command, env=environment, check=True)

    states = {it["businessKey"]: it["state"] for it in api.get("history/process-instance", processDefinitionKey=name)}
    assert states == {"first": "COMPLETED", "second": "EXTERNALLY_TERMINATED"}
