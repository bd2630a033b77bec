"""A real API server accepts every object of the engine chart and stores each field unchanged."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from embedded.home import locate
from provisioning.backends.kubernetes.drift import diff_object, key_of
from provisioning.backends.kubernetes.kinds import POLICY_KINDS
from testbed.definitions import provide
from tests.charts import product_cases
from tests.charts.cases import ALL, NAMESPACE, Object, render
from tests.charts.test_customizing import PRODUCT
from tests.kubernetes import KubectlError, Kubernetes, eventually

pytestmark = pytest.mark.kubernetes

# For each case with a custom resource: its kind, and the place for a value that its CRD rejects.
CUSTOM_RESOURCES = {
    "edge-tls-route": ("TLSRoute", "rules", "backendRefs"),
    "observed": ("ServiceMonitor", "endpoints", "intervall"),
}


@pytest.fixture(scope="module")
def definitions(kubernetes: Kubernetes) -> Iterator[None]:
    """Install any missing third-party CRDs, and delete those afterwards."""
    installed = []
    for file in sorted(provide(locate().cache).iterdir()):
        name = yaml.safe_load(file.read_text())["metadata"]["name"]
        if not kubernetes.succeeds("get", "customresourcedefinition", name):
            kubernetes.kubectl("create", "-f", str(file))
            installed.append(name)
        # The API server takes a moment to serve a new kind.
        assert eventually(lambda name=name: kubernetes.succeeds("get", name, "-A"))  # type: ignore[misc]
    yield
    for name in installed:
        kubernetes.kubectl("delete", "customresourcedefinition", name)


@pytest.fixture(scope="module")
def namespace(kubernetes: Kubernetes) -> Iterator[str]:
    """A restricted namespace, as the chart expects. Nothing runs in it."""
    labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "audit", "warn")}
    kubernetes.apply(
        json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": labels}})
    )
    yield NAMESPACE
    kubernetes.kubectl("delete", "namespace", NAMESPACE, "--wait=false")


def differences(applied: Any, stored: Any, path: str = "") -> Iterator[str]:
    """Yield the applied fields that are missing or changed. Fields that the server added are ignored."""
    if isinstance(applied, dict) and isinstance(stored, dict):
        for name, value in applied.items():
            yield from differences(value, stored.get(name), f"{path}.{name}")
    elif isinstance(applied, list) and isinstance(stored, list) and len(applied) == len(stored):
        for index, (value, other) in enumerate(zip(applied, stored, strict=True)):
            yield from differences(value, other, f"{path}[{index}]")
    elif applied != stored:
        yield f"{path}: {applied!r} is stored as {stored!r}"


def assert_stored_unchanged(cluster: Kubernetes, objects: list[Object], manager: str) -> None:
    """Assert that a server-side dry run preserves every field and adds nothing to policy objects."""
    options = ("--server-side", f"--field-manager={manager}", "--dry-run=server", "--force-conflicts", "-o", "json")
    output = cluster.kubectl("apply", *options, "-f", "-", objects=yaml.safe_dump_all(objects))
    stored = {(obj["kind"], obj["metadata"]["name"]): obj for obj in json.loads(output)["items"]}
    changes = {
        f"{applied['kind']}/{applied['metadata']['name']}": list(
            differences(applied, stored[applied["kind"], applied["metadata"]["name"]])
        )
        for applied in objects
    }
    assert not {name: lines for name, lines in changes.items() if lines}
    assert {diff_object(policy, stored[key_of(policy)]) for policy in objects if policy["kind"] in POLICY_KINDS} <= {""}


@pytest.mark.usefixtures("definitions", "namespace")
@pytest.mark.parametrize("name", ALL)
def test_server_stores_objects_unchanged(kubernetes: Kubernetes, helm: str, name: str) -> None:
    assert_stored_unchanged(kubernetes, render(helm, ALL[name]), "flowplane")


@pytest.mark.usefixtures("definitions", "namespace")
@pytest.mark.parametrize("name", CUSTOM_RESOURCES)
def test_server_validates_custom_resources(kubernetes: Kubernetes, helm: str, name: str) -> None:
    """The server rejects fields that violate the CRD, so the test above really validates these kinds."""
    kind, part, field = CUSTOM_RESOURCES[name]
    obj = next(obj for obj in render(helm, ALL[name]) if obj["kind"] == kind)
    obj["spec"][part][0][field] = "nonsense"
    with pytest.raises(KubectlError, match=rf"spec\.{part}\[0\]\.{field}"):
        assert_stored_unchanged(kubernetes, [obj], "flowplane")


@pytest.mark.usefixtures("definitions")
def test_server_stores_the_customized_flowplane_chart_unchanged(kubernetes: Kubernetes, helm: str) -> None:
    objects = render(helm, PRODUCT, chart=product_cases.CHART, namespace="default")
    assert {"HTTPRoute", "ServiceMonitor", "PrometheusRule"} <= {obj["kind"] for obj in objects}
    assert_stored_unchanged(kubernetes, objects, "helm")
