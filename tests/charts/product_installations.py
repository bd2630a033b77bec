"""Flowplane installed with Helm on the real node, with the evaluation databases."""

from __future__ import annotations

import base64
import json
import secrets
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from django.conf import settings

from embedded.keyring import SECRETS
from tests.charts.cases import ARBITRARY_USER, Object, Values, merged, run_helm
from tests.charts.product_cases import CHART, TRIAL, host
from tests.kubernetes import Kubernetes, Namespace, eventually
from tools.testbed.bed import NODE_ADDRESS
from tools.testbed.plane import FIRST_PORT
from tools.testbed.product import FLOWPLANE, SERVERS

RELEASE = "trial"
METRICS_TOKEN = secrets.token_hex(16)
READY_SECONDS = 420
NODE = host(NODE_ADDRESS)
SMALL = {"replicas": 1, "memoryMiB": 320, "cpuMillis": 20}
IN_PODS = merged(
    TRIAL,
    {
        "image": {"repository": FLOWPLANE.partition(":")[0], "tag": FLOWPLANE.partition(":")[2], "pullPolicy": "Never"},
        # Both the test and the API server use the node's address.
        "networkPolicy": {"webFrom": NODE, "kubernetesApi": {"peers": NODE, "port": FIRST_PORT}},
        "global": {"imagePullSecrets": ["registry"]},
        "podSecurityContext": ARBITRARY_USER,
        "secrets": {"withMetricsToken": True},
        "database": {"secretKeys": {"owner": "uri", "app": "uri", "system": "uri"}},
        "web": SMALL,
        "worker": {**SMALL, "memoryMiB": 512},
        "clock": SMALL,
        "watch": {"memoryMiB": 320, "cpuMillis": 20},
        "migration": {"memoryMiB": 320, "cpuMillis": 20},
        "trial": {"postgres": {"image": SERVERS}, "redis": {"image": SERVERS}},
    },
)


def secret(name: str, **content: str) -> Object:
    data = {key.replace("_", "-"): base64.b64encode(value.encode()).decode() for key, value in content.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}


def _required_secrets() -> Iterator[Object]:
    """Yield the Secrets that README.md requires."""
    yield secret(
        "flowplane",
        secret_key=SECRETS["secret_key"](),
        master_keys=SECRETS["master_keys"](),
        credential_pepper=SECRETS["credential_pepper"](),
        metrics_token=METRICS_TOKEN,
        # A folder in the worker's pod, where the test reads sent mail.
        email_url="mailbox:///tmp/mail",
    )
    for role in ("owner", "app", "system"):
        password = secrets.token_hex(16)
        yield secret(
            f"flowplane-database-{role}", uri=f"postgresql://flowplane_{role}:{password}@trial-postgres:5432/flowplane"
        )
    yield secret("flowplane-broker", url=f"redis://:{secrets.token_hex(16)}@trial-redis:6379/0")
    yield secret("registry", **{".dockerconfigjson": "{}"}) | {"type": "kubernetes.io/dockerconfigjson"}
    files = {"tls.crt": settings.CA_CERT_FILE, "tls.key": settings.CA_KEY_FILE}
    yield secret("flowplane-authority", **{name: file.read_text() for name, file in files.items()})


@contextmanager
def install_product(
    kubernetes: Kubernetes, helm: str, name: str, values: Values, *extras: Object
) -> Iterator[Namespace]:
    """Install the chart in a new namespace with its Secrets and these extra objects, without waiting for its pods."""
    images = [image for node in kubernetes.get("nodes")["items"] for image in node["status"].get("images", ())]
    if not any(FLOWPLANE in image["names"] for image in images):
        pytest.fail(f"No node has the image {FLOWPLANE}: `python -m tools.testbed product` imports it.")
    namespace = kubernetes.inside(name)
    flags = ("--kubeconfig", str(kubernetes.kubeconfig), "--namespace", name)
    run_helm(helm, "uninstall", RELEASE, *flags)
    kubernetes.kubectl("delete", "namespace", name, "--ignore-not-found", "--timeout=240s")
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    kubernetes.apply(
        json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
    )
    try:
        for obj in (*_required_secrets(), *extras):
            namespace.kubectl("apply", "-f", "-", objects=json.dumps(obj))
        result = run_helm(helm, "install", RELEASE, str(CHART), *flags, values=values)
        assert result.returncode == 0, result.stderr
        yield namespace
    finally:
        run_helm(helm, "uninstall", RELEASE, *flags)
        kubernetes.kubectl("delete", "namespace", name, "--wait=false")


def wait_for_processes(namespace: Namespace, *names: str) -> None:
    """Wait until all pods of these Deployments are ready."""

    def is_ready(name: str) -> bool:
        deployment = namespace.get("deployment", name)
        return bool(deployment["status"].get("readyReplicas") == deployment["spec"]["replicas"])

    assert eventually(lambda: all(map(is_ready, names)), seconds=READY_SECONDS), namespace.kubectl("get", "pods")
