"""One trial for all tests of this folder, on a Kubernetes that has no edge and no DNS zone for engines.

The files run in the order of their names. The testbed cannot pull images, so Helm also gets the names of its own.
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
from pathlib import Path

import pytest

from embedded.http_client import confirmation_path, wait_for
from embedded.setup import VENV
from tests.charts.trial import commands
from tests.charts.trial.terminal import CONSOLE, WAIT_SECONDS, Terminal, is_console_served, poll_slowly
from tests.e2e.stack import Customer
from tests.kubernetes import Kubernetes, Namespace, eventually
from tests.provisioning.backends.faults.control_plane import plane
from tools.testbed.bed import Bed
from tools.testbed.images import EDGE
from tools.testbed.node import restart_kubelet
from tools.testbed.product import FLOWPLANE, SERVERS, STORE

IMAGES = {
    "image": {"tag": FLOWPLANE.partition(":")[2]},
    "edge": {"image": EDGE},
    "trial": {"postgres": {"image": SERVERS}, "redis": {"image": SERVERS}, "store": {"image": STORE}},
}


def resolves(name: str) -> bool:
    with suppress(socket.gaierror):
        return bool(socket.gethostbyname(name))
    return False


@pytest.fixture(scope="package")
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


@pytest.fixture(scope="package")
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


@pytest.fixture(scope="package")
def reader(terminal: Terminal) -> Customer:
    """A person who has signed up, and found the confirmation link in the mailbox."""
    person = Customer(CONSOLE)
    assert person.submit("/accounts/signup/", email="ada@example.org", password1=secrets.token_urlsafe(16))
    assert "Open the demo mailbox" in person.page("/accounts/confirm-email/")
    link = wait_for(lambda: confirmation_path(person.page("/mailbox")), seconds=WAIT_SECONDS, what="The mail")
    assert person.submit(link)
    person.api("POST", "/organizations", {"name": "Ada's"})
    return person


@pytest.fixture(scope="package")
def cluster(reader: Customer) -> str:
    """The path of a cluster with three nodes."""
    created = reader.create_cluster(region="trial", plan_type="resilient")
    operation = reader.wait_for_operation(created["operation"], seconds=WAIT_SECONDS)
    assert operation["state"] == "succeeded", operation
    return f"/clusters/{created['cluster']['id']}"


@pytest.fixture(scope="package")
def operator(terminal: Terminal) -> Customer:
    password = secrets.token_hex(16)
    terminal.run(f"echo {password} | {commands.CREATE_OPERATOR} --password-stdin")
    person = Customer(CONSOLE)
    assert person.submit("/accounts/login/", login=commands.CREATE_OPERATOR.split()[-1], password=password)
    return person


@pytest.fixture(scope="package")
def flowplane(kubernetes: Kubernetes, terminal: Terminal) -> Namespace:
    return kubernetes.inside("flowplane")


@pytest.fixture(scope="package")
def engines(kubernetes: Kubernetes, cluster: str) -> Namespace:
    return kubernetes.inside(cluster.replace("/clusters/", "fp-"))


@pytest.fixture(scope="package")
def like_production(flowplane: Namespace, engines: Namespace, reader: Customer, cluster: str) -> Iterator[None]:
    """Mutable Secrets and the kubelet's default timing. This lasts, because its restart makes all pods unready."""
    # Unlike those of production, a trial's Secrets are immutable. The kubelet remembers that until its restart.
    for secret in flowplane.get("secrets", "-l", "app.kubernetes.io/name=flowplane")["items"]:
        metadata = {name: secret["metadata"][name] for name in ("name", "labels", "annotations")}
        mutable = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": secret["data"]}
        flowplane.kubectl("replace", "--force", "-f", "-", objects=json.dumps(mutable))
    bed = Bed(Path(os.environ["TESTBED_HOME"]))
    restart_kubelet(bed, plane(), has_default_timing=True)
    try:
        # The kubelet has probed all pods again by the time that it has replaced one.
        flowplane.delete_pod("trial-redis-0")
        flowplane.kubectl("rollout", "status", "statefulset/trial-redis", "--timeout=300s")
        for namespace in (flowplane, engines):
            running = "--field-selector=status.phase=Running"
            namespace.kubectl("wait", "pods", running, "--for=condition=Ready", "--timeout=300s")
        poll_slowly(is_console_served)
        reader.wait_for_phase(cluster.removeprefix("/clusters/"), "healthy")
        yield
    finally:
        restart_kubelet(bed, plane(), has_default_timing=False)
