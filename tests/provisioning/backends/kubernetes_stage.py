"""A region on the Kubernetes that was made for tests. Its pods are simulated, except in a `real_region`."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path
from uuid import uuid4

import yaml

from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.holdings import read_holdings
from provisioning.backends.kubernetes.names import EPOCH
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.errors import Fenced
from provisioning.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle, ObservedCluster
from testbed.engine_image import REPOSITORY
from testbed.simulated import SCHEDULING
from tests.kubernetes import Kubernetes, Namespace
from tests.provisioning.backends.conftest import make_authority, served_store
from tests.provisioning.backends.contract import await_sight, is_well, persist
from tests.provisioning.backends.tokens import Issuer

CHECKOUT = Path(__file__).resolve().parents[3]
CHART = CHECKOUT / "charts" / "engine-cluster"
RIGHTS = CHECKOUT / "docs" / "region-rights.yaml"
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
SMALL = DesiredSize(brokers=1, partitions=1, replication_factor=1, memory_mib=640, heap_mib=160, disk_mib=256)
FIRST = DesiredRelease("1.0.0")
NEXT = DesiredRelease("1.0.1")
# No registry has it, and none is asked: nothing runs on a simulated node.
IMAGE = "registry.invalid/engine"


@dataclass
class KubernetesStage:
    """A region, and clusters to wish there."""

    settings: KubernetesSettings
    cluster: Kubernetes
    issuer: Issuer = field(default_factory=Issuer)
    _epochs: Iterator[int] = field(default_factory=lambda: count(1))

    def __post_init__(self) -> None:
        self.backend = KubernetesBackend(self.settings)
        persist(self.backend.publish_keys, self.issuer.jwks())

    def another_backend(self) -> KubernetesBackend:
        """A second backend of the same region, as another process has it."""
        return KubernetesBackend(self.settings)

    def desired(self, **overrides: object) -> DesiredCluster:
        """A new cluster of the smallest size, which no other test uses."""
        cluster_id = uuid4()
        wish = DesiredCluster(
            cluster_id=cluster_id,
            spec_generation=1,
            lifecycle=Lifecycle.RUNNING,
            release=FIRST,
            size=SMALL,
            audience=f"{cluster_id}/1",
            host_name=f"{cluster_id}.{self.cluster.domain}",
        )
        return replace(wish, **overrides)  # type: ignore[arg-type]

    def next_epoch(self) -> int:
        """A fencing number above all before."""
        return next(self._epochs)

    def start(self, desired: DesiredCluster) -> ObservedCluster:
        """Start a cluster and wait until all of it is well."""
        persist(self.backend.start, desired, desired.nodes, epoch=self.next_epoch())
        self.await_serving(desired)
        return await_sight(self.backend, desired, is_well(desired))

    def await_serving(self, desired: DesiredCluster) -> None:
        """Wait until the engine serves, and note that in its pod template as the next reconciliation would."""
        await_sight(self.backend, desired, is_well(desired))
        held = persist(read_holdings, self.backend._api, desired.cluster_id)
        if held.replicas and not held.template.requires_data:
            notes = self.cluster.get("namespace", self.place(desired).name)["metadata"]["annotations"]
            # A reconciler of the test's own may get there first.
            with suppress(Fenced):
                persist(self.another_backend().start, desired, (), epoch=int(notes[EPOCH]))

    def place(self, desired: DesiredCluster) -> Namespace:
        """A cluster's namespace, as kubectl sees it."""
        return self.cluster.inside(f"fp-{desired.cluster_id}")

    def data_folder(self, desired: DesiredCluster) -> Path:
        """The node's data on the testbed's own disk."""
        volume = self.place(desired).get("pvc/data-engine-0")["spec"]["volumeName"]
        return Path(self.cluster.get("pv", volume)["spec"]["hostPath"]["path"]) / "data"

    def pod_uids(self, desired: DesiredCluster) -> list[str]:
        """Which engine pods there are: one that was made again is another one."""
        pods = self.place(desired).get("pod", "-l", "app.kubernetes.io/component=engine")["items"]
        return sorted(one["metadata"]["uid"] for one in pods)


def limited_account(cluster: Kubernetes, folder: Path) -> Path:
    """Write how the region is reached by an account with the rights of the guide, and no others."""
    cluster.apply(RIGHTS.read_text())
    cluster.apply(ACCOUNT)
    token = cluster.kubectl("-n", "kube-system", "create", "token", "flowplane-region", "--duration=24h").strip()
    content = yaml.safe_load(cluster.kubeconfig.read_text())
    content["users"] = [{"name": one["name"], "user": {"token": token}} for one in content["users"]]
    path = folder / "limited.yaml"
    path.write_text(yaml.safe_dump(content))
    return path


def make_settings(cluster: Kubernetes, folder: Path) -> KubernetesSettings:
    """How a test reaches the region, with engines on simulated nodes; the authority is made where it is missing."""
    if not (folder / "ca.pem").exists():
        make_authority(folder)
    helm = shutil.which("helm")
    assert helm is not None, "`make test-kubernetes` brings helm"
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
    """The same region with real engines on the real node, and a store that their pods reach."""
    simulated, address = make_settings(cluster, folder), node_address(cluster)
    with served_store(folder, address) as store:
        network = {"cidr": f"{address}/32", "port": int(store.endpoint.rpartition(":")[2])}
        real = {"scheduling": {}, "image": {"pullPolicy": "Never"}, "backupStore": {"network": network}}
        yield replace(simulated, image=REPOSITORY, values={**simulated.values, **real}, store=store)


def node_address(cluster: Kubernetes) -> str:
    """Return the address of the real node."""
    nodes = cluster.get("nodes", "-l", "type!=simulated")["items"]
    assert nodes, "`make test-kubernetes` brings a real node"
    return next(str(one["address"]) for one in nodes[0]["status"]["addresses"] if one["type"] == "InternalIP")
