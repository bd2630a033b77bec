"""The trial's page, with its commands as written, on a Kubernetes that has no edge and no DNS zone for engines.

The tests follow the page in order. The testbed cannot pull images, so Helm also gets the names of the testbed's own.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote

import pytest
import requests

from embedded.http_client import confirmation_path, wait_for
from embedded.setup import CHECKOUT, VENV
from tests.charts.trial import commands
from tests.e2e.stack import Customer
from tests.kubernetes import Kubernetes, eventually
from tools.testbed.images import EDGE
from tools.testbed.product import FLOWPLANE, SERVERS, STORE

# Requires the Flowplane image, which `make test-kubernetes-long` or `python -m tools.testbed product` builds.
pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

CONSOLE = re.findall(r"Open <(.+)> and sign up", commands.PAGE)[0]
IMAGES = {
    "image": {"tag": FLOWPLANE.partition(":")[2]},
    "edge": {"image": EDGE},
    "trial": {"postgres": {"image": SERVERS}, "redis": {"image": SERVERS}, "store": {"image": STORE}},
}
WAIT_SECONDS = 600
REGION_PAGES = "/operator/provisioning/region/trial"


@dataclass(frozen=True)
class Terminal:
    """The reader's shell. `downloads` is the folder with the files from the console."""

    variables: dict[str, str]
    downloads: Path

    def attempt(self, script: str, folder: Path = CHECKOUT) -> subprocess.CompletedProcess[str]:
        argv = ["sh", "-ec", script]
        return subprocess.run(argv, cwd=folder, env=self.variables, capture_output=True, text=True, check=False)

    def run(self, script: str, folder: Path = CHECKOUT) -> None:
        """Run commands that must succeed, and print what their comments say."""
        result = self.attempt(script, folder)
        assert result.returncode == 0, result.stdout + result.stderr
        if expected := re.findall(r"^# (.+)", script, re.MULTILINE):
            assert result.stdout.splitlines() == expected


def resolves(name: str) -> bool:
    with suppress(socket.gaierror):
        return bool(socket.gethostbyname(name))
    return False


@pytest.fixture(scope="module")
def empty_kubernetes(kubernetes: Kubernetes) -> Iterator[Kubernetes]:
    """The testbed without its edge, its zones for engines and for `.localhost`, and what earlier tests have left."""
    system = kubernetes.inside("kube-system")

    def configure(corefile: str, *, has_edge: bool) -> None:
        kubernetes.kubectl("-n", "flowplane-edge", "scale", "deployment/edge", f"--replicas={int(has_edge)}")
        system.kubectl("patch", "configmap/coredns", "--patch", json.dumps({"data": {"Corefile": corefile}}))
        system.kubectl("rollout", "restart", "deployment/coredns")
        system.kubectl("rollout", "status", "deployment/coredns", "--timeout=300s")
        kubernetes.kubectl("-n", "flowplane-edge", "rollout", "status", "deployment/edge", "--timeout=300s")
        assert eventually(lambda: resolves(f"any.{kubernetes.domain}") == has_edge)

    kubernetes.kubectl("delete", "namespace", "-l", "app.kubernetes.io/managed-by=flowplane", "--timeout=500s")
    original = system.get("configmap/coredns")["data"]["Corefile"]
    zones = rf"(?ms)^({re.escape(kubernetes.domain)}|localhost):53 .*?^}}\n"
    try:
        configure(re.sub(zones, "", original), has_edge=False)
        yield kubernetes
    finally:
        configure(original, has_edge=True)


@pytest.fixture(scope="module")
def terminal(empty_kubernetes: Kubernetes, helm: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Terminal]:
    """A terminal after the three commands."""
    home = tmp_path_factory.mktemp("reader")
    (home / "images.json").write_text(json.dumps(IMAGES))
    with_images = f'[ "$1" = uninstall ] || set -- "$@" -f {home}/images.json\nexec {helm} "$@"'
    commands.write_programs(home, commands.IMAGE_TOOLS | {"helm": with_images})
    path = f"{home}:{VENV}/bin:{os.environ['PATH']}"
    shell = Terminal({"PATH": path, "HOME": str(home), "KUBECONFIG": str(empty_kubernetes.kubeconfig)}, home)
    try:
        shell.run(commands.LOAD)
        shell.run(commands.INSTALL)
        with subprocess.Popen(["sh", "-c", commands.FORWARD], env=shell.variables, process_group=0) as forward:
            try:
                assert eventually(is_console_served)
                yield shell
            finally:
                os.killpg(forward.pid, signal.SIGKILL)
    finally:
        shell.attempt(commands.REMOVE)


def is_console_served() -> bool:
    with suppress(requests.ConnectionError):
        return requests.get(f"{CONSOLE}/healthz", timeout=60).ok
    return False


@pytest.fixture(scope="module")
def reader(terminal: Terminal) -> Customer:
    """A person who has signed up, and found the confirmation link in the mailbox."""
    person = Customer(CONSOLE)
    assert person.submit("/accounts/signup/", email="ada@example.org", password1=secrets.token_urlsafe(16))
    assert "Open the demo mailbox" in person.page("/accounts/confirm-email/")
    link = wait_for(lambda: confirmation_path(person.page("/mailbox")), seconds=WAIT_SECONDS, what="The mail")
    assert person.submit(link)
    person.api("POST", "/organizations", {"name": "Ada's"})
    return person


@pytest.fixture(scope="module")
def cluster(reader: Customer) -> str:
    """The path of a cluster with three nodes."""
    created = reader.create_cluster(region="trial", plan_type="resilient")
    operation = reader.wait_for_operation(created["operation"], seconds=WAIT_SECONDS)
    assert operation["state"] == "succeeded", operation
    return f"/clusters/{created['cluster']['id']}"


def test_the_cluster_has_three_nodes(kubernetes: Kubernetes, cluster: str) -> None:
    namespace = kubernetes.inside(cluster.replace("/clusters/", "fp-"))
    assert eventually(lambda: namespace.get("statefulset/engine")["status"].get("readyReplicas") == 3)


def test_the_console_runs_the_sample(reader: Customer, cluster: str) -> None:
    assert eventually(lambda: reader.request("GET", f"{cluster}/view/sample").ok, seconds=WAIT_SECONDS)
    assert "The sample shop is running" in reader.press(f"{cluster}/view/sample")
    assert eventually(lambda: "A-1007" in reader.page(f"{cluster}/view/instances"))


def test_a_stock_worker_connects_through_the_port_forward(terminal: Terminal, reader: Customer, cluster: str) -> None:
    page = reader.press(f"{cluster}/connect")
    files = dict(re.findall(r'download="([^"]*)" href="data:application/octet-stream,([^"]*)"', page))
    for name in ("cluster.env", "greet.bpmn", "greet.py"):
        (terminal.downloads / name).write_text(unquote(files[name]))
    greet(terminal)


def greet(terminal: Terminal) -> None:
    terminal.run(commands.GREET, terminal.downloads)
    assert eventually(is_console_served)


def test_an_engine_checks_a_password_at_the_token_endpoint(terminal: Terminal) -> None:
    request = 'curl -sS -o /dev/null -w "%{http_code}\\n" "https://$ZEEBE_ADDRESS/engine-rest/version" --user'
    terminal.run(f'. ./cluster.env; {request} "$ZEEBE_CLIENT_ID:$ZEEBE_CLIENT_SECRET"\n# 200', terminal.downloads)


def test_a_backup_completes(reader: Customer, cluster: str) -> None:
    assert "Back up now" in reader.page(f"{cluster}/backups")
    operation = reader.wait_for_operation(reader.api("POST", f"{cluster}/backups"), seconds=WAIT_SECONDS)
    assert operation["state"] == "succeeded", operation
    assert "completed" in {backup["state"] for backup in reader.api("GET", f"{cluster}/backups")["items"]}


def test_the_region_passes_its_check(terminal: Terminal, cluster: str) -> None:
    terminal.run(commands.CHECK)


@pytest.fixture(scope="module")
def operator(terminal: Terminal) -> Customer:
    password = secrets.token_hex(16)
    terminal.run(f"echo {password} | {commands.CREATE_OPERATOR} --password-stdin")
    person = Customer(CONSOLE)
    assert person.submit("/accounts/login/", login=commands.CREATE_OPERATOR.split()[-1], password=password)
    return person


@pytest.fixture
def retaining_by_default(kubernetes: Kubernetes) -> Iterator[None]:
    """Of several default StorageClasses, Kubernetes uses the newest."""
    metadata = {"name": "retaining-default", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    standard = kubernetes.get("storageclass/standard")
    kubernetes.apply(json.dumps({**standard, "metadata": metadata, "reclaimPolicy": "Retain"}))
    yield
    kubernetes.kubectl("delete", "storageclass/retaining-default")


@pytest.mark.usefixtures("retaining_by_default")
@pytest.mark.parametrize("trigger", ["button", "command"])
def test_the_self_test_fits_into_the_clocks_pod_and_leaves_nothing(
    kubernetes: Kubernetes, terminal: Terminal, operator: Customer, trigger: str
) -> None:
    def list_objects() -> set[str]:
        return set(kubernetes.kubectl("get", "namespaces,persistentvolumes", "-o", "name").split())

    def read_results() -> dict[str, str]:
        row = r'<td class="nowrap">(.+)</td>\s*<td><span class="state[^>]*>(.+)</span>'
        return dict(re.findall(row, operator.page(f"{REGION_PAGES}/change/").partition('id="self-test"')[2]))

    before = list_objects()
    if trigger == "button":
        assert "Test region" in operator.page(f"{REGION_PAGES}/change/")
        assert operator.submit(f"{REGION_PAGES}/actions/self-test/", reason="A new region", _confirmed="yes")
    else:
        terminal.run(commands.SELF_TEST)
    assert eventually(lambda: "Cleanup" in read_results(), seconds=2 * WAIT_SECONDS), read_results()
    others = {check: outcome for check, outcome in read_results().items() if outcome != "Passed"}
    assert others == dict.fromkeys(("Scoped key", "Address", "Certificate"), "Warning")
    assert list_objects() <= before | {"namespace/flowplane-system"}
    (clock,) = kubernetes.inside("flowplane").get("pods", "-l", "app.kubernetes.io/component=clock")["items"]
    assert {status["restartCount"] for status in clock["status"]["containerStatuses"]} == {0}


def test_an_upgrade_keeps_secrets_sessions_and_credentials(
    kubernetes: Kubernetes, terminal: Terminal, reader: Customer
) -> None:
    def read_secrets() -> list[dict[str, str]]:
        found = kubernetes.inside("flowplane").get("secrets", "-l", "app.kubernetes.io/name=flowplane")
        return [secret["data"] for secret in found["items"]]

    before = read_secrets()
    assert before
    terminal.run(commands.UPGRADE)
    assert read_secrets() == before
    assert eventually(is_console_served)
    assert reader.is_signed_in
    greet(terminal)


def test_a_lost_key_is_not_replaced(kubernetes: Kubernetes, terminal: Terminal) -> None:
    kubernetes.inside("flowplane").kubectl("delete", "secret", "flowplane")
    assert "The Secret flowplane is missing" in terminal.attempt(commands.UPGRADE).stderr


def test_the_removal_leaves_nothing(kubernetes: Kubernetes, terminal: Terminal, cluster: str) -> None:
    terminal.run(commands.REMOVE)
    left = {namespace["metadata"]["name"] for namespace in kubernetes.get("namespaces")["items"]}
    assert not left & {"flowplane", "flowplane-system", cluster.replace("/clusters/", "fp-")}
    assert not kubernetes.get("clusterroles", "-l", "app.kubernetes.io/instance=flowplane")["items"]
