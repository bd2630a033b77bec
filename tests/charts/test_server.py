"""A real API server accepts every object of the engine chart and stores each field unchanged."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
import yaml

from embedded.home import locate
from tests.charts import product_cases
from tests.charts.cases import ALL, NAMESPACE, render, render_case
from tests.charts.customized import PRODUCT
from tests.charts.dry_run import assert_stored_unchanged
from tests.charts.platforms.rendering import PLATFORMS, render_engine, render_flowplane
from tests.kubernetes import KubectlError, Kubernetes, eventually
from tools.testbed.definitions import provide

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
        name = yaml.load(file.read_text(), Loader=yaml.CSafeLoader)["metadata"]["name"]
        if not kubernetes.succeeds("get", "customresourcedefinition", name):
            kubernetes.kubectl("create", "--validate=false", "-f", str(file))
            installed.append(name)
        # The API server takes a moment to serve a new kind.
        assert eventually(lambda name=name: kubernetes.succeeds("get", name, "-A"))  # type: ignore[misc]
    yield
    if installed:
        kubernetes.kubectl("delete", "customresourcedefinition", *installed)


@pytest.fixture(scope="module")
def namespace(kubernetes: Kubernetes) -> Iterator[str]:
    """A restricted namespace, as the chart expects. Nothing runs in it."""
    labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "audit", "warn")}
    kubernetes.apply(
        json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": labels}})
    )
    yield NAMESPACE
    kubernetes.kubectl("delete", "namespace", NAMESPACE, "--wait=false")


@pytest.mark.usefixtures("definitions", "namespace")
@pytest.mark.parametrize("name", ALL)
def test_server_stores_objects_unchanged(kubernetes: Kubernetes, helm: str, name: str) -> None:
    assert_stored_unchanged(kubernetes, render_case(helm, name), "flowplane")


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


@pytest.mark.usefixtures("definitions", "namespace")
@pytest.mark.parametrize("platform", PLATFORMS)
def test_server_stores_the_objects_of_each_platform_unchanged(kubernetes: Kubernetes, helm: str, platform: str) -> None:
    # Only GKE has the definition of this kind.
    objects = [obj for obj in render_flowplane(helm, platform) if obj["kind"] != "HealthCheckPolicy"]
    assert_stored_unchanged(kubernetes, objects, "helm")
    assert_stored_unchanged(kubernetes, render_engine(helm, platform), "flowplane")
