"""Engine clusters installed directly with Helm on a real node."""

from __future__ import annotations

import json
import subprocess
import sys
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from django.conf import settings

from embedded.setup import CHECKOUT
from provisioning.backends.engine.tls import KeyPair, ensure_key_pair, load_authority
from tests.charts.cases import CHART, EDGE, Values, get_object, merged, render, run_helm
from tests.kubernetes import KubectlError, Kubernetes, Namespace, eventually
from tests.provisioning.backends.tokens import EngineClient, Issuer
from tools.testbed.engine_image import RELEASES, REPOSITORY

OLD, NEW = RELEASES
POD = "engine-0"


@dataclass(frozen=True)
class Installation:
    """A Helm release of the engine chart."""

    helm: str
    namespace: Namespace
    values: Values
    issuer: Issuer

    @property
    def token(self) -> str:
        return self.issuer.token(self.values["cluster"]["audience"])

    @property
    def address(self) -> str:
        """The client address, through the edge."""
        return f"{self.values['cluster']['hostName']}:443"

    def apply(self, chart: Path = CHART, **values: object) -> None:
        """Install or upgrade the release with these overrides. Raise if Helm fails."""
        flags = ("--kubeconfig", str(self.namespace.cluster.kubeconfig), "--namespace", self.namespace.name)
        all_values = merged(self.values, values)
        # Helm's own validation would triple its time, and the server validates the objects anyway.
        command = ("upgrade", "--install", "--disable-openapi-validation")
        result = run_helm(self.helm, *command, "engine", str(chart), *flags, values=all_values)
        if result.returncode != 0:
            raise KubectlError(result.stderr)

    def wait(self) -> None:
        """Wait until the rollout completes and the engine responds through the edge."""
        self.namespace.kubectl("rollout", "status", "statefulset/engine", "--timeout=240s")
        assert eventually(lambda: self.call_status(self.token) == "OK"), self.namespace.kubectl("logs", POD)

    def client(self) -> EngineClient:
        return EngineClient(self.address, settings.CA_CERT_FILE, self.token)

    def call_status(self, token: str | None) -> str:
        """Return the gRPC status of a call with this token."""
        with self.client() as client:
            return client.probe(token)

    def manage(self, path: str, *, post: bool = False) -> Any:
        """Call the management interface through the API server, as the chart's README does."""
        url = f"/api/v1/namespaces/{self.namespace.name}/pods/{POD}:9600/proxy{path}"
        verb = ("create", "-f", "/dev/null") if post else ("get",)
        return json.loads(self.namespace.cluster.kubectl(*verb, "--raw", url))

    def container_status(self) -> dict[str, Any]:
        return self.namespace.get(f"pod/{POD}")["status"].get("containerStatuses", [{}])[0]


@contextmanager
def prepare_installation(kubernetes: Kubernetes, helm: str, issuer: Issuer) -> Iterator[Installation]:
    """Create the chart's namespace and the values for one cluster, without installing anything."""
    cluster_id = str(uuid.uuid4())
    host, namespace = f"{cluster_id}.{kubernetes.domain}", kubernetes.inside(f"fp-{cluster_id}")
    pair = ensure_key_pair(KeyPair(b"", b""), load_authority(settings.CA_CERT_FILE, settings.CA_KEY_FILE), [host])
    values: Values = {
        "cluster": {"id": cluster_id, "hostName": host, "audience": f"{cluster_id}/1"},
        "release": {"version": OLD},
        "image": {"repository": REPOSITORY, "pullPolicy": "Never"},
        "size": {"cpuMillis": 50},
        "tls": {"certificate": pair.chain.decode(), "key": pair.key.decode()},
        "tokenKeys": {"jwks": json.dumps(issuer.jwks())},
        "networkPolicy": {"clientsFrom": EDGE},
    }
    objects = render(helm, values | {"namespace": {"create": True}}, namespace=namespace.name)
    kubernetes.api.request("POST", "/api/v1/namespaces", get_object(objects, "Namespace", namespace.name))
    try:
        yield Installation(helm, namespace, values, issuer)
    finally:
        kubernetes.api.request("DELETE", f"/api/v1/namespaces/{namespace.name}")


def fulfil_orders(variables: Mapping[str, str], ledger: Path) -> None:
    """Run the example, a stock client, with the variables of an env file."""
    result = subprocess.run(
        [sys.executable, "-m", "examples.order_fulfilment", "--folder", str(ledger), "run", "--count", "3"],
        cwd=CHECKOUT,
        # No Ingress terminates TLS in front of the token endpoint here.
        env={"PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", "OAUTHLIB_INSECURE_TRANSPORT": "1", **variables},
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert json.loads(result.stdout.splitlines()[-1])["event"] == "summary"
