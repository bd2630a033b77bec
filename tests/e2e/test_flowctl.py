"""`flowctl`, its Python client and its MCP server, from a login to a deleted cluster, over TLS."""

import asyncio
import json
import os
import re
import shlex
import subprocess
import sys
import time

import pytest
from click.testing import CliRunner
from joserfc import jwt
from joserfc.jwk import ECKey

from embedded.http_client import wait_for
from embedded.processes import run
from embedded.setup import CHECKOUT
from flowplane_client.cli.main import main
from tests.e2e.camunda7_steps import report_with_flowctl
from tests.views import MODEL

pytestmark = [pytest.mark.product, pytest.mark.engine]

TOOL_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" targetNamespace="https://shop.example">
  <message id="asked" name="refund-asked"/>
  <process id="refund" isExecutable="true">
    <startEvent id="start">
      <extensionElements><zeebe:properties>
        <zeebe:property name="io.camunda.tool:name" value="refund_order"/>
        <zeebe:property name="io.camunda.tool:inputs" value="order: the number of the order."/>
      </zeebe:properties></extensionElements>
      <messageEventDefinition messageRef="asked"/>
    </startEvent>
  </process>
</definitions>"""


class Terminal:
    """Runs commands, and checks their exit codes. Without a `program`, they run in this process, which is cheaper."""

    def __init__(self, folder, program=None):
        self.env = {"FLOWPLANE_CONTEXTS_FILE": str(folder / "contexts.json")}
        self.is_installed, self.argv = bool(program), [str(program)]
        if not program:
            self.argv, self.env["PYTHONPATH"] = [sys.executable, "-m", "flowplane_client"], str(CHECKOUT / "client")

    def __call__(self, line, code=0, **variables):
        env = self.env | {f"FLOWPLANE_{name}": str(value) for name, value in variables.items()}
        if self.is_installed:
            argv = [*self.argv, *shlex.split(line)]
            result = subprocess.run(argv, env=env, input="", capture_output=True, text=True, check=False)
        else:
            result = CliRunner().invoke(main, line, env=env, catch_exceptions=False)
        print(f"$ flowctl {line}\n{result.stderr}{result.stdout}")
        assert (result.returncode if self.is_installed else result.exit_code) == code
        self.printed = result.stdout
        text = result.stderr if code else result.stdout
        return json.loads(text) if "--json" in line else text


@pytest.fixture(params=["source", pytest.param("wheel", marks=pytest.mark.chaos)])
def flowctl(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    if request.param == "source":
        return Terminal(tmp_path)
    uv = [sys.executable, "-m", "uv"]
    run([sys.executable, "-m", "hatchling", "build", "-d", tmp_path], purpose="Building", cwd=CHECKOUT / "client")
    run([*uv, "venv", "--python", sys.executable, "venv"], purpose="Creating the environment", cwd=tmp_path)
    install, (wheel,) = [*uv, "pip", "install", "--python", "venv/bin/python"], tmp_path.glob("*.whl")
    run([*install, wheel], purpose="Installing the client", cwd=tmp_path)
    terminal = Terminal(tmp_path, tmp_path / "venv/bin/flowctl")
    assert "extra `mcp`" in terminal("mcp", 2)
    run([*install, f"{wheel}[mcp]"], purpose="Installing its extra", cwd=tmp_path)
    return terminal


def test_from_a_login_to_a_deleted_cluster(stack, flowctl, tmp_path):
    customer = stack.customer()
    log_in(stack, customer, flowctl, tmp_path)
    create_cluster(flowctl, tmp_path)
    key = run_a_process(flowctl, tmp_path)
    report_with_flowctl(flowctl, "orders", tmp_path)
    asyncio.run(ask_as_an_assistant(flowctl, key))
    act_as_a_pipeline(stack, customer, flowctl, tmp_path)
    if flowctl.is_installed:
        use_backups(flowctl, tmp_path)

    assert "--yes" in flowctl("clusters delete orders", 2)
    assert "deletion scheduled" in flowctl("clusters delete orders --yes")
    assert "succeeded" in flowctl("clusters delete orders --yes --purge")
    assert flowctl("clusters get orders --json", 5)["code"] == "not_found"
    flowctl("logout")
    flowctl("whoami", 3)
    assert customer.api("GET", "/logins")["items"] == []


def log_in(stack, customer, flowctl, folder):
    assert "--ca-bundle" in flowctl(f"login {stack.api_url}", 2)
    argv = [*flowctl.argv, "login", f"{stack.api_url}/api/v1/", "--ca-bundle", stack.home.certificate]
    with subprocess.Popen(argv, env=flowctl.env, stderr=subprocess.PIPE, text=True) as login:
        try:
            code = re.search(r"user_code=(\S+)", login.stderr.readline())[1]
            assert customer.submit("/device", user_code=code)
            assert login.wait(120) == 0, login.stderr.read()
        finally:
            login.kill()
    (context,) = flowctl("contexts list --json")
    flowctl(f"contexts use {context['name']}")
    file = folder / "contexts.json"
    file.write_text(re.sub(r'("renew_at": )[\d.]+', r"\g<1>0", file.read_text()))
    commands = [subprocess.Popen([*flowctl.argv, "whoami"], env=flowctl.env) for _ in range(2)]
    assert [each.wait() for each in commands] == [0, 0]


def create_cluster(flowctl, folder):
    assert "Steps:" in flowctl("clusters create orders --dry-run")
    assert flowctl("clusters list --json") == []
    assert "small" in flowctl("clusters create orders --size huge", 2)
    operation = flowctl("clusters create orders --tag team=shop --tag old=1 --no-wait --json")
    assert "succeeded" in flowctl(f"wait {operation['id']}")
    flowctl("clusters change orders --tag cost=7 --remove-tag old --sleep")
    assert flowctl("clusters get orders --json")["sleeps_when_unused"]
    assert flowctl("clusters get orders --json")["tags"] == {"team": "shop", "cost": "7"}
    flowctl("clusters change orders --max-disk-gib 4 --max-size small-plus --yes")
    assert flowctl("clusters get orders --json").items() >= {("max_disk_gib", 4), ("max_size", "small-plus")}
    assert "succeeded" in flowctl("clusters expand-disk orders 2 --yes")
    assert operation["cluster_id"] in flowctl("clusters list --tag team=shop")
    assert "ZEEBE_ADDRESS" in flowctl("env orders --format docker")
    flowctl("env orders --new-credential worker --file cluster.env")
    (credential,) = flowctl("api list_cluster_credentials cluster_id=orders --all --json")
    assert "jobs:work" in credential["scopes"]
    assert credential["client_id"] in (folder / "cluster.env").read_text()
    assert "Total for" in flowctl("usage")


def run_a_process(flowctl, folder):
    (folder / "models").mkdir()
    (folder / "models/order.bpmn").write_text(MODEL.format(process_id="order", revision=1))
    (folder / "broken.bpmn").write_text("<definitions")
    assert "broken.bpmn" in flowctl("deploy orders models broken.bpmn", 2)
    assert flowctl("deploy orders models --json")[0]["is_new"]
    start = """start orders order --variables '{"order": "private-17"}' --request-id first"""
    key = flowctl(start).strip()
    assert flowctl(start).strip() == key
    cause_incident(flowctl, key)
    wait_for(lambda: "No stock" in flowctl("problems orders") or None, seconds=60, what="The problem")
    flowctl("retry orders --process '' --yes", 2)
    flowctl("retry orders", 2)
    problem = flowctl("problems orders --json")[0]["id"]
    assert flowctl(f"retry orders --problem {problem} --yes --json")["succeeded_count"] == 1
    assert flowctl("retry orders --json")["succeeded_count"] == 0
    flowctl("suspend orders --yes", 2)
    flowctl("move-timer orders late --by soon", 2)
    assert flowctl("retry-now orders --job-type none --json")["succeeded_count"] == 0
    flowctl("move-timer orders none --by -2h", 5)
    flowctl("suspend orders --instance 123 --yes", 5)
    key = flowctl("api list_instances cluster_id=orders state=active --json")["items"][0]["key"]
    for command in ("suspend", "resume"):
        assert flowctl(f"{command} orders --instance {key} --yes --json")["succeeded_count"] == 1
    return key


def cause_incident(flowctl, key):
    (job,) = wait_for(lambda: flowctl("api list_jobs cluster_id=orders --all --json") or None, seconds=60, what="A job")
    assert job["instance_key"] == key
    body = json.dumps({"message": "No stock", "retries": 0})
    flowctl(f"api fail_job cluster_id=orders wait_key={job['key']} --body '{body}' --yes")


async def ask_as_an_assistant(flowctl, key):
    from mcp import Client, StdioServerParameters  # noqa: PLC0415 - it would slow every collection of tests

    def serve(*options):
        command, *arguments = flowctl.argv
        return Client(StdioServerParameters(command=command, args=[*arguments, "mcp", *options], env=flowctl.env))

    async def ask(tool, is_error=False, **arguments):
        result = await session.call_tool(tool, arguments)
        assert result.is_error is is_error, result
        return result.content[0].text

    async def apply(tool, **arguments):
        change = json.loads(await ask(tool, cluster="orders", **arguments))
        del change["preview"]
        assert "dryrun" in await ask("apply_change", True, dryrun=True, **change)
        result = json.loads(await ask("apply_change", **change))
        await ask("apply_change", True, **change)
        return result

    async with serve() as session:
        assert all(tool.annotations.read_only_hint for tool in (await session.list_tools()).tools)
        assert "Unknown tool" in await ask("preview_start", True, cluster="orders", process_id="order")
        assert "orders" in await ask("list_clusters")
        await ask("get_usage")
        for tool in ("get_cluster", "list_processes", "list_problems", "search_instances", "list_backups"):
            await ask(tool, cluster="orders")
        assert "private-17" not in await ask("get_instance", cluster="orders", instance_key=key)
        assert "not_found" in await ask("get_cluster", True, cluster="other")

    cause_incident(flowctl, key)
    async with serve("--allow-changes", "--allow-variables") as session:
        assert "private-17" in await ask("get_instance", cluster="orders", instance_key=key)
        await ask("preview_retry", True, cluster="orders", max_instances=0)
        assert (await apply("preview_retry", max_instances=1, instance_keys=[key]))["succeeded_count"] == 1
        files = {"order.bpmn": MODEL.format(process_id="order", revision=2)}
        assert (await apply("preview_deployment", files=files))["items"][0]["version"] == 2
        assert "instance_key" in await apply("preview_start", process_id="order", variables={"order": 2})
        await apply("preview_deployment", files={"refund.bpmn": TOOL_MODEL})
        (tool,) = [it for it in (await session.list_tools()).tools if it.name == "refund_order"]
        assert "Inputs: order: the number of the order." in tool.description
        assert tool.input_schema["properties"]["cluster"]["enum"] == ["orders"]
        assert "No process on orders has this tool" in await ask("refund", True, cluster="orders")
        await ask("refund_order", cluster="orders", variables={"order": "only previewed"})
        (started,) = (await apply("refund_order", variables={"order": "A-17"}))["instance_keys"]
        found = json.loads(await ask("search_instances", cluster="orders", process_id="refund"))
        assert [it["key"] for it in found["items"]] == [started]
        assert "A-17" in await ask("get_instance", cluster="orders", instance_key=started)
        stale = json.loads(await ask("preview_cluster_change", cluster="orders", action="back_up"))
        await apply("preview_cluster_change", action="suspend")
        assert "stale" in await ask("apply_change", True, change_id=stale["change_id"], summary=stale["summary"])


def act_as_a_pipeline(stack, customer, flowctl, folder):
    created = customer.api("POST", "/api-credentials", {"name": "ci", "scopes": ["clusters:read"]})
    job = {"URL": stack.api_url, "CA_BUNDLE": stack.home.certificate, "CLIENT_ID": created["client_id"]}
    flowctl("clusters delete orders --yes", 4, CLIENT_SECRET=created["client_secret"], **job)
    flowctl("whoami", CLIENT_SECRET=created["client_secret"], **job | {"URL": stack.public_url})
    flowctl("clusters list", 3, CLIENT_SECRET="wrong", **job)

    key, issuer, now = ECKey.generate_key(auto_kid=True), "https://pods.example", int(time.time())
    rule = {"issuer": issuer, "claims": {"sub": "deployer"}, "jwks": {"keys": [key.as_dict(private=False)]}}
    customer.api("POST", f"/api-credentials/{created['id']}/trust-rules", rule)
    claims = {"iss": issuer, "aud": stack.api_url, "sub": "deployer", "iat": now, "exp": now + 600}
    (folder / "token").write_text(jwt.encode({"alg": "ES256", "kid": key.kid}, claims, key) + os.linesep)
    assert "orders" in flowctl("clusters get orders", IDENTITY_TOKEN_FILE="token", **job)


def use_backups(flowctl, folder):
    flowctl("clusters resume orders")
    flowctl("clusters resize orders small-plus --dry-run")
    example = re.search(r"```python\n(.*?)```", (CHECKOUT / "docs/run/cli.md").read_text(), re.DOTALL)[1]
    subprocess.run([folder / "venv/bin/python", "-c", example], env=flowctl.env, check=True)
    created = flowctl("backups create orders")
    newer, older, *_ = (each["id"] for each in flowctl("backups list orders --json"))
    assert newer in created
    assert older in flowctl("backups list")
    flowctl(f"backups test {newer}")
    for line in (f"backups restore orders {newer}", f"backups delete {older}", "clusters suspend orders"):
        flowctl(line, 2)
        flowctl(f"{line} --yes")
    flowctl("problems orders", 6)
    flowctl("clusters delete orders --yes")
    flowctl("clusters undo-deletion orders")
