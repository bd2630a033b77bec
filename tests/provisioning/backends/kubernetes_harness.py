"""A region on the Kubernetes testbed. Its pods are simulated, except in a `real_region`."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache
from itertools import count
from pathlib import Path
from uuid import uuid4

import yaml

from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.objects.names import FENCING_TOKEN, pod_of
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import read_workload
from provisioning.domain.cells import cell_of
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle, ObservedCluster
from provisioning.errors import Fenced
from provisioning.planner import Action, Wait, next_action
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.kubernetes import Kubernetes, Namespace
from tests.provisioning.backends.conftest import make_authority, served_store
from tests.provisioning.backends.contract import await_observed, converge, is_healthy, with_retries
from tests.provisioning.backends.tokens import Issuer
from tools.testbed.engine_image import REPOSITORY
from tools.testbed.simulated import SCHEDULING

CHECKOUT = Path(__file__).resolve().parents[3]
CHART = CHECKOUT / "charts" / "engine-cluster"
RBAC_FILE = CHECKOUT / "docs" / "region-rights.yaml"
ACCOUNT = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: flowplane-region, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: flowplane-region}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: flowplane-region}
subjects: [{kind: ServiceAccount, name: flowplane-region, namespace: kube-system}]
"""
EDGE = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "flowplane-edge"}}}]
SMALL = DesiredSize(nodes=1, partitions=1, replication_factor=1, memory_mib=640, heap_mib=160, disk_mib=256)
REPLICATED = replace(SMALL, nodes=3, partitions=3, replication_factor=3)
FIRST = DesiredRelease(CURRENT_RELEASE)
NEXT = DesiredRelease(LATER_RELEASE)
# This image does not exist and is never pulled: simulated nodes run nothing.
IMAGE = "registry.invalid/engine"


@dataclass
class KubernetesHarness:
    """A test region, with helpers to create and inspect clusters."""

    settings: KubernetesSettings
    cluster: Kubernetes
    issuer: Issuer = field(default_factory=Issuer)
    _tokens: Iterator[int] = field(default_factory=lambda: count(1))

    def __post_init__(self) -> None:
        self.backend = KubernetesBackend(self.settings)
        with_retries(self.backend.publish_keys, self.issuer.jwks())

    def another_backend(self) -> KubernetesBackend:
        """Return a fresh backend for the same region, like that of another process."""
        return KubernetesBackend(self.settings)

    def desired(self, **overrides: object) -> DesiredCluster:
        """Return the desired state of a new, unique cluster of the smallest size."""
        cluster_id = uuid4()
        desired = DesiredCluster(
            cluster_id=cluster_id,
            spec_generation=1,
            lifecycle=Lifecycle.RUNNING,
            release=FIRST,
            size=SMALL,
            audience=f"{cluster_id}/1",
            host_name=f"{cluster_id}.{self.cluster.domain}",
        )
        return replace(desired, **overrides)  # type: ignore[arg-type]

    def next_token(self) -> int:
        """Return a fencing token higher than all earlier ones."""
        return next(self._tokens)

    def start(self, desired: DesiredCluster) -> ObservedCluster:
        """Start a cluster and wait until it is healthy."""
        with_retries(self.backend.start, desired, desired.node_ids, fencing_token=self.next_token())
        self.await_serving(desired)
        return await_observed(self.backend, desired, is_healthy(desired))

    def await_serving(self, desired: DesiredCluster) -> None:
        """Wait until the engine serves, and record that in its pod template as the next reconciliation would."""
        await_observed(self.backend, desired, is_healthy(desired))
        workload = with_retries(read_workload, self.backend._api, desired.cluster_id)
        if workload.replicas and not workload.template.requires_data:
            annotations = self.cluster.get("namespace", self.namespace(desired).name)["metadata"]["annotations"]
            # The test's own reconciler may do this first.
            with suppress(Fenced):
                with_retries(self.another_backend().repair, desired, fencing_token=int(annotations[FENCING_TOKEN]))

    def record_actions(self, desired: DesiredCluster) -> list[Action]:
        """Reconcile until no action is left, and return the actions without waits and repetitions."""
        actions: list[Action] = []

        def record(observed: ObservedCluster) -> bool:
            action = next_action(desired, observed)
            if action is not None and not isinstance(action, Wait) and action not in actions[-1:]:
                actions.append(action)
            return action is None

        converge(self.backend, desired, self.next_token, record)
        return actions

    def namespace(self, desired: DesiredCluster) -> Namespace:
        """Return a kubectl wrapper for the cluster's namespace."""
        return self.cluster.inside(f"fp-{desired.cluster_id}")

    def data_folder(self, desired: DesiredCluster) -> Path:
        """Return the node's data directory on the testbed's disk."""
        volume = self.namespace(desired).get("pvc/data-engine-0")["spec"]["volumeName"]
        return Path(self.cluster.get("pv", volume)["spec"]["hostPath"]["path"]) / "data"

    def empty_disks(self, desired: DesiredCluster, *node_ids: int) -> None:
        """Delete the claims of stopped nodes. Their next pods get empty volumes."""
        pods = (pod_of(node_id, cell_of(desired.size, node_id)) for node_id in node_ids)
        self.namespace(desired).kubectl("delete", *(f"pvc/data-{pod}" for pod in pods))

    def delete_secret(self, desired: DesiredCluster) -> None:
        self.namespace(desired).kubectl("delete", "secret/cluster-secret")

    def pod_uids(self, desired: DesiredCluster) -> list[str]:
        """Return the engine pods' UIDs, so that recreated pods can be detected."""
        pods = self.namespace(desired).get("pod", "-l", "app.kubernetes.io/component=engine")["items"]
        return sorted(pod["metadata"]["uid"] for pod in pods)


def with_nodes(desired: DesiredCluster, nodes: int) -> DesiredCluster:
    return replace(desired, size=replace(desired.size, nodes=nodes))


def with_storage_class(cluster: Kubernetes, settings: KubernetesSettings, *, may_expand: bool) -> KubernetesSettings:
    """Return settings with a class whose volumes never grow. With `may_expand`, its claims accept larger requests."""
    name = "never-expanding" if may_expand else "fixed"
    changes = {"metadata": {"name": name}, "allowVolumeExpansion": may_expand}
    cluster.apply(json.dumps(cluster.get("storageclass/standard") | changes))
    return replace(settings, values={**settings.values, "storage": {"className": name}})


def limited_account(cluster: Kubernetes, folder: Path) -> Path:
    """Write a kubeconfig for an account with only the documented permissions."""
    token = _create_account(cluster, cluster.get("namespace/kube-system")["metadata"]["uid"])
    content = yaml.safe_load(cluster.kubeconfig.read_text())
    content["users"] = [{"name": user["name"], "user": {"token": token}} for user in content["users"]]
    path = folder / "limited.yaml"
    path.write_text(yaml.safe_dump(content))
    return path


@cache
def _create_account(cluster: Kubernetes, _uid: str) -> str:
    """Return the account's token. The UID tells apart control planes that had the same kubeconfig's path."""
    cluster.apply(f"{RBAC_FILE.read_text()}\n---{ACCOUNT}")
    return cluster.kubectl("-n", "kube-system", "create", "token", "flowplane-region", "--duration=24h").strip()


def make_settings(cluster: Kubernetes, folder: Path) -> KubernetesSettings:
    """Return region settings with simulated nodes, creating the certificate authority if needed."""
    if not (folder / "ca.pem").exists():
        make_authority(folder)
    helm = shutil.which("helm")
    assert helm is not None, "`make test-kubernetes` provides helm"
    return KubernetesSettings(
        region="kubernetes",
        kubeconfig=limited_account(cluster, folder),
        chart=CHART,
        ca_cert=folder / "ca.pem",
        ca_key=folder / "ca.key",
        helm=helm,
        image=IMAGE,
        values={"size": {"cpuMillis": 50}, "networkPolicy": {"clientsFrom": EDGE}, "scheduling": SCHEDULING},
    )


@contextmanager
def real_region(cluster: Kubernetes, folder: Path) -> Iterator[KubernetesSettings]:
    """Yield settings for real engines on the real node, with a backup store that their pods can reach."""
    simulated, address = make_settings(cluster, folder), node_address(cluster)
    with served_store(folder, address) as store:
        network = {"cidr": f"{address}/32", "port": int(store.endpoint.rpartition(":")[2])}
        real = {"scheduling": {}, "image": {"pullPolicy": "Never"}, "backupStore": {"network": network}}
        yield replace(simulated, image=REPOSITORY, values={**simulated.values, **real}, store=store)


def node_address(cluster: Kubernetes) -> str:
    """Return the address of the real node."""
    nodes = cluster.get("nodes", "-l", "type!=simulated")["items"]
    assert nodes, "`make test-kubernetes` provides a real node"
    return next(
        str(address["address"]) for address in nodes[0]["status"]["addresses"] if address["type"] == "InternalIP"
    )
