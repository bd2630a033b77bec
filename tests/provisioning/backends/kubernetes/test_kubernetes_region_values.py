"""A region's values take effect in each cluster's namespace, and invalid values are reported by name."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from dataclasses import replace
from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command

from common.errors import Permanent
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.objects.names import SYSTEM
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster, DesiredRelease
from provisioning.models import Region
from tests.charts.cases import ARBITRARY_USER, ROUTE, merged
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.contract_harnesses import back_up, client, new_cluster, reconcile_fully
from tests.provisioning.backends.kubernetes_harness import SMALL, KubernetesHarness, real_region

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine, pytest.mark.timeout(600)]

PULL = "kubernetes.io/dockerconfigjson"
ENFORCE = "pod-security.kubernetes.io/enforce"
VALUES = {
    "image": {"pullSecrets": ["registry", "reflected"]},
    "podSecurityContext": ARBITRARY_USER,
    "resources": {"limits": {"cpu": 1.5}},
    "commonLabels": {"cost-centre": "42"},
    "namespace": {"labels": {"istio-injection": "disabled", ENFORCE: "baseline"}, "annotations": {"owner": "us"}},
    "caBundle": {"existingSecret": "authority"},
    "backupStore": {"existingSecret": "store", "secretKeys": {"accessKey": "ID", "secretKey": "KEY"}},
    "extraEnvFrom": [{"configMapRef": {"name": "shared"}}],
    # The API server normalizes these four values when it stores them.
    "extraEnv": [{"name": "NO_PROXY", "value": ""}],
    "extraVolumes": [{"name": "scratch", "emptyDir": {"sizeLimit": "1024Mi"}}],
    "extraVolumeMounts": [{"name": "scratch", "mountPath": "/scratch", "readOnly": False}],
    "networkPolicy": {"extraEgress": [{"to": [{"podSelector": {"matchLabels": {}}}], "ports": [{"port": 3128}]}]},
}
COUNT_TRUSTED_CAS = "import ssl; print(ssl.create_default_context().cert_store_stats()['x509_ca'])"


def put(cluster: Kubernetes, kind: str, name: str, namespace: str = SYSTEM, **content: object) -> None:
    obj = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **content}
    cluster.kubectl("replace", "--force", "-f", "-", objects=json.dumps(obj))


def with_values(region: KubernetesSettings, values: dict[str, Any]) -> KubernetesSettings:
    return replace(region, values=merged(region.values, values))


@pytest.fixture(scope="module")
def harness(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubernetesHarness]:
    with real_region(kubernetes, tmp_path_factory.mktemp("region")) as region:
        configured = KubernetesHarness(with_values(region, VALUES), kubernetes)
        assert region.store is not None
        put(kubernetes, "Secret", "registry", type=PULL, stringData={".dockerconfigjson": "{}"})
        put(kubernetes, "Secret", "authority", stringData={"ca.crt": region.ca_cert.read_text(), "ca.key": "private"})
        put(kubernetes, "Secret", "store", stringData={"ID": region.store.access_key, "KEY": region.store.secret_key})
        put(kubernetes, "ConfigMap", "shared", data={"SITE": "north", "OLD": "1"})
        yield configured


@pytest.fixture(scope="module")
def cluster(harness: KubernetesHarness) -> Iterator[DesiredCluster]:
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        yield desired


def test_engine_runs_as_any_user_with_copies_of_referenced_objects(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    namespace = harness.namespace(cluster)
    with client(harness, cluster) as engine:
        engine.deploy()
        engine.create(1)
    back_up(harness, cluster, 1)

    output = namespace.in_pod("engine-0", "sh", "-c", f'id -u; echo $SITE; python3 -c "{COUNT_TRUSTED_CAS}"')
    assert output.split() == [str(ARBITRARY_USER["runAsUser"]), "north", "1"]
    assert namespace.get("secret/registry")["type"] == PULL
    assert namespace.get("secret/authority")["data"].keys() == {"ca.crt"}


def test_the_namespace_gets_and_keeps_the_regions_metadata(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    namespace = f"namespace/{harness.namespace(cluster).name}"
    for verb, removal in (("label", "istio-injection-"), ("annotate", "owner-")):
        harness.cluster.kubectl(verb, namespace, removal)
        reconcile_fully(harness, cluster)
        metadata = harness.cluster.get(namespace)["metadata"]
        labels = metadata["labels"]
        assert (labels["istio-injection"], labels["cost-centre"], labels[ENFORCE]) == ("disabled", "42", "restricted")
        assert metadata["annotations"]["owner"] == "us"


def test_copies_follow_their_originals_and_leave_others_alone(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    namespace, before = harness.namespace(cluster), harness.pod_uids(cluster)
    put(harness.cluster, "ConfigMap", "shared", data={"SITE": "north"})
    reconcile_fully(harness, cluster)
    assert namespace.get("configmap/shared")["data"] == {"SITE": "north"}

    put(harness.cluster, "Secret", "registry", type="kubernetes.io/dockercfg", stringData={".dockercfg": "{}"})
    put(harness.cluster, "Secret", "reflected", namespace.name, stringData={"from": "another tool"})
    put(harness.cluster, "Secret", "reflected", stringData={"from": "us"})
    harness.cluster.inside(SYSTEM).kubectl("delete", "configmap/shared")
    reconcile_fully(harness, cluster)

    assert namespace.get("secret/registry")["data"].keys() == {".dockercfg"}
    assert base64.b64decode(namespace.get("secret/reflected")["data"]["from"]) == b"another tool"
    assert namespace.get("configmap/shared")["data"] == {"SITE": "north"}
    assert harness.pod_uids(cluster) == before


def test_configuration_check_returns_warnings(harness: KubernetesHarness) -> None:
    values = {"image": {"pullSecrets": ["absent"]}, "caBundle": {"key": "typo"}, "edge": {"kind": "ingress"}}
    output = " ".join(with_retries(KubernetesBackend(with_values(harness.settings, values)).check_configuration))
    assert "the Secret absent. Create it in the namespace flowplane-system" in output
    assert "read typo from the Secret authority" in output
    assert "ingress-nginx, which is retired" in output


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"storge": {"className": "fast"}}, "storge"),
        ({"image": "engine"}, "image"),
        ({"size": {"memoryMiB": 1}}, "memoryMiB"),
        ({"namespace": {"create": True}}, "namespace.create: Flowplane sets this"),
    ],
)
def test_the_command_names_a_wrong_value(
    harness: KubernetesHarness, monkeypatch: pytest.MonkeyPatch, values: dict[str, Any], message: str
) -> None:
    Region.objects.create(slug="north", name="North", backend="kubernetes", domain="north.example")
    backend, output = KubernetesBackend(with_values(harness.settings, values)), StringIO()
    monkeypatch.setattr("provisioning.executor.backend_of", lambda *_: backend)
    with pytest.raises(CommandError, match="1 of 1 regions"):
        call_command("check_regions", "north", stdout=output, stderr=output)
    assert output.getvalue().startswith("north: The chart rejects this region's values.")
    assert message in output.getvalue()


def test_chart_error_names_the_source_of_the_value(harness: KubernetesHarness) -> None:
    with pytest.raises(Permanent, match="the memory of this cluster's size"):
        harness.backend.check_move(harness.desired(size=replace(SMALL, memory_mib=100)))
    with pytest.raises(Permanent, match="this cluster's release"):
        harness.backend.check_move(harness.desired(release=DesiredRelease("latest")))
    with pytest.raises(Permanent, match="Correct FLOWPLANE_ENGINE_IMAGE"):
        KubernetesBackend(replace(harness.settings, image="Not an image")).check_move(harness.desired())


def test_a_version_of_tls_route_that_is_not_served_is_named(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    edge = {"kind": "tlsRoute", "tlsRoute": {**ROUTE, "apiVersion": "gateway.networking.k8s.io/v9"}}
    # The documented permissions do not cover routes.
    region = replace(with_values(harness.settings, {"edge": edge}), kubeconfig=harness.cluster.kubeconfig)
    backend = KubernetesBackend(region)
    with pytest.raises(Permanent, match=r"set edge\.tlsRoute\.apiVersion"):
        with_retries(backend.check_configuration)
    with pytest.raises(Permanent, match=r"set edge\.tlsRoute\.apiVersion"):
        with_retries(backend.repair, cluster, fencing_token=harness.next_token())
