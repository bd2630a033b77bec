"""One trial for all tests of this folder, on a Kubernetes that has no edge and no DNS zone for engines.

The files run in the order of their names.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.charts.trial import commands
from tests.charts.trial.installing import installed_trial, sign_up
from tests.charts.trial.terminal import CONSOLE, WAIT_SECONDS, Terminal, is_console_served, poll_slowly
from tests.e2e.stack import Customer
from tests.kubernetes import Kubernetes, Namespace, eventually
from tests.provisioning.backends.faults.control_plane import plane
from tools.testbed.bed import Bed
from tools.testbed.node import restart_kubelet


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
    with installed_trial(empty_kubernetes, helm, tmp_path_factory.mktemp("reader")) as shell:
        yield shell


@pytest.fixture(scope="package")
def reader(terminal: Terminal) -> Customer:
    return sign_up()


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
