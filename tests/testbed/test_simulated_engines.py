"""A simulated pod responds like a healthy engine, and only on its pod address."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.engine.node import Node, NodeStatus
from tests.kubernetes import KubectlError, Kubernetes, Namespace, eventually
from tests.testbed import objects

pytestmark = [pytest.mark.kubernetes]
NAME = "simulated-engines"
PROXY = f"/api/v1/namespaces/{NAME}/pods/simulated:9600/proxy"


@dataclass(frozen=True)
class KubectlClient:
    """A `NodeClient` that reaches the simulated pod through the API server, as the backend does."""

    cluster: Kubernetes

    def request(self, method: str, path: str, *, timeouts: RequestTimeouts) -> NodeResponse | None:
        try:
            return NodeResponse(200, self.cluster.kubectl("get", "--raw", f"{PROXY}/{path}").encode())
        except KubectlError:
            return None


@pytest.fixture(scope="module")
def pod(kubernetes: Kubernetes) -> Iterator[Namespace]:
    kubernetes.kubectl("create", "namespace", NAME)
    namespace = kubernetes.inside(NAME)
    assert eventually(lambda: kubernetes.succeeds("-n", NAME, "get", "serviceaccount", "default"))
    namespace.kubectl("apply", "-f", "-", objects=objects.SIMULATED.replace("PLACE", NAME))
    namespace.kubectl("wait", "--for=condition=Ready", "pod/simulated", "--timeout=240s")
    yield namespace
    kubernetes.kubectl("delete", "namespace", NAME, "--wait=false")


def test_simulated_pod_reports_a_healthy_engine(pod: Namespace) -> None:
    report = Node(KubectlClient(pod.cluster)).report()
    assert (report.status, report.keeps_previous) == (NodeStatus.SERVING, False)


def test_unknown_paths_are_rejected(pod: Namespace) -> None:
    with pytest.raises(KubectlError, match="the server could not find"):
        pod.cluster.kubectl("get", "--raw", f"{PROXY}/backup")


def test_loopback_address_is_not_served(pod: Namespace) -> None:
    address = pod.get("pod/simulated")["status"]["podIP"]
    with urllib.request.urlopen(f"http://{address}:9600/readyz", timeout=5) as response:
        assert json.load(response) == {"ready": True}
    with pytest.raises((urllib.error.URLError, ConnectionError)):
        urllib.request.urlopen("http://127.0.0.1:9600/readyz", timeout=5)
