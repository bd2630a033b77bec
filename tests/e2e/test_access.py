"""Access to a running engine with stock clients and env files, while keys and issuers change."""

import html
import json
import os
import re
import subprocess
from urllib.parse import unquote
from uuid import uuid4

import pytest
import requests

from embedded.http_client import wait_for
from embedded.processes import run
from embedded.setup import CHECKOUT, VENV
from engine.tests.npm_tools import provide_zbctl
from tenants.cluster_scopes import WORKER_SCOPES
from tests.e2e.credential_steps import ask_engine, await_events, check_open_calls_end
from tests.e2e.engine import REST_CLIENT, is_accepted, is_refused, wait_until_accepted

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def customer(stack):
    return stack.customer()


@pytest.fixture(scope="module")
def variables(stack, customer):
    created = customer.create_cluster()
    cluster_id = created["cluster"]["id"]
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    nodes = stack.engines(cluster_id)
    yield customer.create_credential(cluster_id)
    assert stack.engines(cluster_id) == nodes, "nothing here may restart an engine"
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))


@pytest.mark.servers
def test_zbctl_needs_only_the_env_file(variables, tmp_path):
    zbctl = provide_zbctl()

    def status(**overrides):
        # zbctl keeps its token in the home folder.
        environment = {**variables, "HOME": str(tmp_path / uuid4().hex), **overrides}
        return subprocess.run([zbctl, "status"], env=environment, capture_output=True, check=False)

    assert b"Partition 1 : Leader, Healthy" in status().stdout
    assert status(ZEEBE_TOKEN_AUDIENCE=str(uuid4())).returncode != 0


def run_script(script, folder, **variables):
    environment = {"PATH": f"{VENV}/bin:{os.defpath}", "HOME": folder, **variables}
    result = subprocess.run(
        ["sh", "-euc", script], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.mark.servers
def test_the_shell_file_needs_no_file_of_the_installation(stack, customer, variables, tmp_path):
    created = customer.api("POST", f"/clusters/{variables['CAMUNDA_CLUSTER_ID']}/credentials", {"name": "shell"})
    script, zbctl = created["env_files"]["shell"], provide_zbctl()
    assert str(stack.home.root) not in script
    assert "Leader, Healthy" in run_script(script + '"$ZBCTL" status', tmp_path, ZBCTL=zbctl)


@pytest.mark.parametrize("file_format", ["shell", pytest.param("dotenv", marks=pytest.mark.chaos)])
def test_the_python_sdk_runs_a_process_over_rest_with_only_the_env_file(customer, variables, tmp_path, file_format):
    path = f"/clusters/{variables['CAMUNDA_CLUSTER_ID']}"
    # Without an address, the SDK would call hosts of its own choice.
    assert customer.api("GET", path)["endpoint"]["rest"] == f"https://{variables['ZEEBE_ADDRESS']}"
    created = customer.api("POST", f"{path}/credentials", {"name": f"rest-{file_format}"})
    script = created["env_files"][file_format] + 'python -P "$PROGRAM" order'
    assert run_script(script, tmp_path, PROGRAM=REST_CLIENT) == "completed\n"


def test_a_password_works_without_flowplane_and_until_it_is_revoked(stack, customer, variables):
    path = f"/clusters/{variables['CAMUNDA_CLUSTER_ID']}/credentials"
    worker = customer.api("POST", path, {"name": "basic", "scopes": ["jobs:work"]})
    secret = worker["env"]["ZEEBE_CLIENT_SECRET"]

    def send(password, route="external-task/fetchAndLock"):
        return requests.post(
            f"https://{variables['ZEEBE_ADDRESS']}/engine-rest/{route}",
            json={"workerId": "basic", "maxTasks": 1, "topics": [{"topicName": "never", "lockDuration": 1000}]},
            auth=(worker["env"]["ZEEBE_CLIENT_ID"], password),
            verify=variables["REQUESTS_CA_BUNDLE"],
            timeout=60,
        ).status_code

    assert send("wrong") == 401
    assert send(secret) == 200
    assert send(secret, "deployment/create") == 403
    with stack.without("web"):
        assert send(secret) == 200
        assert send("unknown") == 503
    customer.api("PATCH", f"{path}/{worker['id']}", {"is_disabled": True})
    wait_for(lambda: send(secret) == 401 or None, seconds=120, what="The revocation")


def test_a_revocation_ends_a_workers_open_calls_and_no_others(stack, customer, variables):
    path, other = f"/clusters/{variables['CAMUNDA_CLUSTER_ID']}/credentials", stack.access_token(variables)
    worker = customer.api("POST", path, {"name": "worker", "scopes": WORKER_SCOPES})
    path, first = f"{path}/{worker['id']}", stack.access_token(worker["env"])
    assert ask_engine(variables, first, "POST", "view/v1/exports", {}).status_code == 403
    rotated = customer.api("POST", f"{path}/secrets", {})["env"]
    second, secret = stack.access_token(rotated), worker["secrets"][0]["id"]

    check_open_calls_end(variables, first, lambda: customer.request("DELETE", f"{path}/secrets/{secret}"))
    check_open_calls_end(variables, second, lambda: customer.api("PATCH", path, {"is_disabled": True}))
    customer.api("PATCH", path, {"is_disabled": False})
    assert is_refused(variables, second)
    check_open_calls_end(variables, stack.access_token(rotated), lambda: customer.request("DELETE", path))
    assert is_accepted(variables, other)


def test_settings_changed_at_the_engine_reach_the_audit_trail_after_an_outage(stack, customer, variables):
    path = f"/clusters/{variables['CAMUNDA_CLUSTER_ID']}"
    admin = customer.api("POST", f"{path}/credentials", {"name": "settings as code"})
    token, monitor = stack.access_token(admin["env"]), {"name": "canary", "event_types": ["*"]}
    wait_for(lambda: ask_engine(variables, token, "GET", "view/v1/monitors").ok or None, seconds=120, what="The view")
    with stack.without("worker", "clock"):
        created = ask_engine(variables, token, "POST", "view/v1/monitors", monitor).json()
        assert ask_engine(variables, token, "POST", "view/v1/monitors", monitor).status_code == 409
        assert ask_engine(variables, token, "PATCH", "view/v1/limits", {"chain_steps": 5_000_000}).ok
    assert (
        customer.api("GET", f"{path}/view/monitors/canary")["changed_by"] == created["changed_by"] == admin["client_id"]
    )

    events = await_events(customer, admin["name"], 2)
    assert [it["action"] for it in events] == ["cluster.limits_changed", "cluster.monitor_created"]
    assert "canary" not in str(events) + customer.page("/audit")


def test_the_api_examples_of_console_and_manual_run(customer, tmp_path):
    page = customer.press("/api-credentials", name="script", scopes="clusters:read")
    sample = html.unescape(re.search(r'id="api-sample"[^>]*>(.*?)</pre>', page, re.DOTALL)[1])
    assert json.loads(run_script(sample, tmp_path))["permissions"] == ["clusters:read"]

    (tmp_path / "credential.env").write_text(unquote(re.search(r'octet-stream,([^"]*)"', page)[1]))
    manual = re.search(r"```sh\n(.*?)```", (CHECKOUT / "docs/run/api.md").read_text(), re.DOTALL)[1]
    assert json.loads(run_script(manual, tmp_path, CURL_CA_BUNDLE="flowplane-ca-bundle.pem"))["items"] == []
    flowctl = "set -a; . ./credential.env; python -m flowplane_client api get_me"
    assert "clusters:read" in run_script(
        flowctl, tmp_path, FLOWPLANE_CA_BUNDLE="flowplane-ca-bundle.pem", PYTHONPATH=CHECKOUT / "client"
    )


def test_tokens_survive_key_rotation_unless_the_old_key_is_revoked(stack, variables):
    old = stack.access_token(variables)
    (keys,) = stack.home.region.glob("*/keys/**/certs")
    before = keys.read_bytes()

    stack.manage("system", "rotate_signing_key")
    wait_for(lambda: keys.read_bytes() != before or None, seconds=120, what="The new key")
    assert is_accepted(variables, old)

    stack.manage("system", "rotate_signing_key", "--withdraw")
    wait_until_accepted(variables, stack.access_token(variables))
    assert is_refused(variables, old)


def test_tokens_from_a_previous_api_url_are_accepted_while_it_is_listed(stack, variables):
    token = stack.access_token(variables)
    moved = stack.machine.environment("system") | {"FLOWPLANE_API_URL": "https://moved.localhost"}
    publish = [VENV / "bin/python", "manage.py", "bootstrap"]

    with stack.without("clock"):
        run(publish, purpose="Publishing the keys", cwd=CHECKOUT, env=moved)
        assert is_refused(variables, token)
        moved["FLOWPLANE_FORMER_API_URLS"] = stack.api_url
        run(publish, purpose="Publishing the keys", cwd=CHECKOUT, env=moved)
        assert is_accepted(variables, token)
