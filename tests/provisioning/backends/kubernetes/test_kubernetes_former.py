"""A former engine on Kubernetes: untouched until its owner stops it, and its data kept until the owner deletes it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace

import pytest

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.objects.kinds import OWNED
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.former import FormerEngine
from provisioning.domain.spec import DesiredCluster, Endpoint
from provisioning.errors import Fenced
from tests.engine_releases import CURRENT_RELEASE
from tests.kubernetes import Kubernetes, Namespace, eventually
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.contract_harnesses import reconcile_fully
from tests.provisioning.backends.kubernetes_former import create_former_objects
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, node_address, real_region
from tests.provisioning.backends.tokens import EngineClient

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]
KINDS = ",".join(("pods", "pvc", "deployments", "jobs", "pdb", *(kind.plural for kind in OWNED)))


@pytest.fixture(scope="module")
def region(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubernetesSettings]:
    with real_region(kubernetes, tmp_path_factory.mktemp("region")) as settings:
        yield settings


def versions(namespace: Namespace, kinds: str = KINDS) -> dict[str, str]:
    """Return a value per object that changes with every write to it."""
    return {
        # Kubernetes keeps updating the status of these two kinds.
        f"{obj['kind']}/{obj['metadata']['name']}": json.dumps([obj["metadata"]["uid"], obj["spec"]])
        if obj["kind"] in {"ResourceQuota", "PodDisruptionBudget"}
        else obj["metadata"]["resourceVersion"]
        for obj in namespace.get(kinds, "-l", f"flowplane.dev/cluster={namespace.name.removeprefix('fp-')}")["items"]
    }


def read_claims(namespace: Namespace) -> dict[str, object]:
    """Return the claims without their status, which Kubernetes changes when their pods are deleted."""
    return {
        f"{obj['kind']}/{obj['metadata']['name']}": (obj["metadata"] | {"resourceVersion": ""}, obj["spec"])
        for obj in namespace.get("pvc")["items"]
    }


@pytest.mark.engine
@pytest.mark.parametrize(("nodes", "gateways", "edge"), [(1, 0, "none"), (3, 2, "nodePort")])
def test_a_cluster_moves_to_the_new_engine_only_at_its_owners_request(
    kubernetes: Kubernetes, region: KubernetesSettings, nodes: int, gateways: int, edge: str
) -> None:
    harness = KubernetesHarness(replace(region, values={**region.values, "edge": {"kind": edge}}), kubernetes)
    desired = harness.desired(manifest={"release": CURRENT_RELEASE})
    namespace, former, cluster_id = harness.namespace(desired), harness.backend.former, desired.cluster_id
    create_former_objects(
        namespace, desired, nodes=nodes, gateways=gateways, service_type="NodePort" if gateways else "ClusterIP"
    )
    try:
        port, claims = namespace.get("service/gateway")["spec"]["ports"][0].get("nodePort", 443), read_claims(namespace)
        check_untouched(harness, desired)
        locations = with_retries(former.observe, cluster_id).locations
        assert [location.split()[1] for location in locations] == [f"data-broker-{number}" for number in range(nodes)]

        assert eventually(lambda: with_retries(former.stop, cluster_id, fencing_token=harness.next_token()))
        assert namespace.get("pods")["items"] == []
        check_new_engine(harness, desired, port)
        rendered = {
            f"{obj['kind']}/{obj['metadata']['name']}"
            for obj in Charts(harness.settings).render_placeholders(RenderInput(desired))
        }
        assert set(versions(namespace)) == {*rendered, *claims, "Pod/engine-0", "PersistentVolumeClaim/data-engine-0"}

        pods = harness.pod_uids(desired)
        with_retries(harness.backend.repair, desired, fencing_token=harness.next_token())
        assert with_retries(former.stop, cluster_id, fencing_token=harness.next_token())
        with pytest.raises(Fenced):
            with_retries(former.delete_data, cluster_id, fencing_token=1)
        assert claims.items() <= read_claims(namespace).items()
        assert with_retries(former.observe, cluster_id) == FormerEngine(
            is_running=False, locations=locations, has_successor=True
        )

        assert eventually(lambda: with_retries(former.delete_data, cluster_id, fencing_token=harness.next_token()))
        reconcile_fully(harness, desired)
        assert with_retries(former.observe, cluster_id) == FormerEngine(has_successor=True)
        assert list(read_claims(namespace)) == ["PersistentVolumeClaim/data-engine-0"]
        assert namespace.get("quota/engine")["spec"]["hard"]["persistentvolumeclaims"] == "1"
        assert harness.pod_uids(desired) == pods
    finally:
        kubernetes.kubectl("delete", "namespace", namespace.name, "--wait=false")


def check_untouched(harness: KubernetesHarness, desired: DesiredCluster) -> None:
    """Assert that only the token keys change. Without new keys, the engine would reject clients after a rotation."""
    namespace, backend, token = harness.namespace(desired), harness.another_backend(), harness.next_token()
    before = versions(namespace, f"namespaces,{KINDS}")
    for call in (
        lambda: backend.observe(desired),
        lambda: backend.start(desired, desired.node_ids, fencing_token=token),
        lambda: backend.repair(desired, fencing_token=token),
        lambda: backend.stop(desired, desired.node_ids, fencing_token=token),
        lambda: backend.discard_previous(desired, fencing_token=token),
        lambda: backend.delete(desired.cluster_id, fencing_token=token),
    ):
        with pytest.raises(Permanent, match="It is left unchanged"):
            with_retries(call)
    with pytest.raises(Temporary, match="has to be stopped"):
        backend.former.delete_data(desired.cluster_id, fencing_token=token)
    with pytest.raises(Fenced):
        with_retries(backend.former.stop, desired.cluster_id, fencing_token=0)
    assert with_retries(backend.former.observe, desired.cluster_id).is_running
    assert desired.cluster_id in [found.cluster_id for found in with_retries(lambda: list(backend.inventory()))]
    with_retries(backend.publish_keys, harness.issuer.jwks())

    changed = {name for name, _ in before.items() ^ versions(namespace, f"namespaces,{KINDS}").items()}
    assert changed == {"ConfigMap/token-keys"}
    assert json.loads(namespace.get("configmap/token-keys")["data"]["certs"]) == harness.issuer.jwks()


def check_new_engine(harness: KubernetesHarness, desired: DesiredCluster, port: int) -> None:
    """Assert that the new engine serves on the former engine's port."""
    address = f"{desired.host_name}:{port}"
    assert reconcile_fully(harness, desired).endpoint == Endpoint(address, f"https://{address}")
    host = node_address(harness.cluster) if harness.settings.edge == "nodePort" else desired.host_name
    token = harness.issuer.token(desired.audience)
    with EngineClient(f"{host}:{port}", harness.settings.ca_cert, token, name=desired.host_name) as engine:
        engine.await_ready()
        engine.deploy()
        engine.create(1)
        assert engine.complete_waiting() == {1}


def test_a_stopped_former_cluster_is_deleted_like_any_other(kubernetes: Kubernetes, region: KubernetesSettings) -> None:
    harness = KubernetesHarness(region, kubernetes)
    desired, former = harness.desired(), harness.backend.former
    cluster_id = desired.cluster_id
    create_former_objects(harness.namespace(desired), desired, nodes=1, gateways=0, service_type="ClusterIP")
    # The engine counts as running until it is stopped, even while its evicted pod cannot be replaced.
    harness.namespace(desired).kubectl("delete", "serviceaccount/engine", "pod/broker-0")
    assert with_retries(former.observe, cluster_id).is_running

    assert eventually(lambda: with_retries(former.stop, cluster_id, fencing_token=harness.next_token()))
    assert any("data-broker-0" in resource for resource in with_retries(harness.backend.list_resources, cluster_id))
    assert eventually(lambda: with_retries(harness.backend.delete, cluster_id, fencing_token=harness.next_token()))

    assert with_retries(former.observe, cluster_id) == FormerEngine()
    assert with_retries(former.stop, cluster_id, fencing_token=harness.next_token())
    assert with_retries(former.delete_data, cluster_id, fencing_token=harness.next_token())


def test_refused_values_are_found_before_a_former_engine_is_stopped(
    kubernetes: Kubernetes, region: KubernetesSettings
) -> None:
    desired = KubernetesHarness(region, kubernetes).desired()
    KubernetesBackend(region).check_move(desired)
    with pytest.raises(Permanent, match="rejects this region's values"):
        KubernetesBackend(replace(region, values={**region.values, "replicas": 3})).check_move(desired)
