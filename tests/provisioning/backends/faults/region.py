"""Two routes to a test region: through the fault proxy for the code under test, and direct for setup and assertions."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.objects.kinds import DISRUPTION_BUDGET, INGRESS, OWNED
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster, ObservedCluster
from provisioning.planner import next_action
from tests.kubernetes import Kubernetes, Namespace
from tests.provisioning.backends.contract import await_observed, is_healthy, with_retries
from tests.provisioning.backends.faults.proxy import Proxy
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness

KINDS = ",".join((*(kind.plural for kind in (*OWNED, DISRUPTION_BUDGET, INGRESS)), "persistentvolumeclaims", "pods"))
# Kubernetes adds these to every namespace.
BUILT_IN_OBJECTS = ("ServiceAccount/default", "ConfigMap/kube-root-ca.crt")


@dataclass
class DirectRegion:
    """A region accessed without the proxy. Objects are named `Kind/name`, as in kubectl."""

    cluster: Kubernetes
    direct: KubernetesSettings

    def __post_init__(self) -> None:
        self.harness = KubernetesHarness(self.direct, self.cluster)

    def desired(self, **overrides: object) -> DesiredCluster:
        return self.harness.desired(**overrides)

    def next_token(self) -> int:
        return self.harness.next_token()

    def namespace(self, desired: DesiredCluster) -> Namespace:
        return self.cluster.inside(f"fp-{desired.cluster_id}")

    def healthy(self, **overrides: object) -> DesiredCluster:
        """Create a cluster and wait until it has converged."""
        desired = self.desired(**overrides)
        with_retries(self.harness.backend.start, desired, desired.node_ids, fencing_token=self.next_token())
        self.await_converged(desired)
        return desired

    def await_converged(self, desired: DesiredCluster) -> ObservedCluster:
        """Wait until the cluster is steady, and assert that exactly the desired objects exist."""
        observed = self.await_steady(desired)
        actual, expected = self.names(desired), self.desired_names(desired)
        assert actual == expected, f"extra: {actual - expected}; missing: {expected - actual}"
        return observed

    def await_steady(self, desired: DesiredCluster) -> ObservedCluster:
        """Wait until the cluster is healthy and the planner has no action left."""
        self.harness.await_serving(desired)
        return await_observed(
            self.harness.backend,
            desired,
            lambda observed: is_healthy(desired)(observed) and next_action(desired, observed) is None,
        )

    def rendered(self, desired: DesiredCluster) -> list[str]:
        """Return the names of the cluster's rendered objects, in apply order."""
        return [name_of(obj) for obj in Charts(self.direct).render_placeholders(RenderInput(desired))]

    def desired_names(self, desired: DesiredCluster) -> set[str]:
        """Return the names of all objects that a converged cluster has."""
        kinds = ("Pod/engine", "PersistentVolumeClaim/data-engine")
        return {*self.rendered(desired), *(f"{kind}-{node_id}" for kind in kinds for node_id in desired.node_ids)}

    def names(self, desired: DesiredCluster) -> set[str]:
        """Return the names of the objects that exist."""
        return set(self.uids(desired))

    def uids(self, desired: DesiredCluster) -> dict[str, str]:
        """Return each object's UID by name, so that recreated objects can be detected."""
        found = self.namespace(desired).get(KINDS)["items"]
        uids = {name_of(obj): str(obj["metadata"]["uid"]) for obj in found}
        return {name: uid for name, uid in uids.items() if name not in BUILT_IN_OBJECTS}

    def uid(self, desired: DesiredCluster) -> str:
        """Return the namespace's UID, or "" if it does not exist."""
        found = self.cluster.get("namespaces", "-l", f"flowplane.dev/cluster={desired.cluster_id}")["items"]
        assert len(found) <= 1
        return str(found[0]["metadata"]["uid"]) if found else ""

    def remove(self, desired: DesiredCluster) -> None:
        """Start deleting a cluster without waiting."""
        with_retries(self.harness.backend.delete, desired.cluster_id, fencing_token=self.next_token())

    def patch(self, desired: DesiredCluster, name: str, change: Any, *options: str) -> None:
        """Patch an object with kubectl."""
        self.namespace(desired).kubectl("patch", name, "--type=merge", "-p", json.dumps(change), *options)


@dataclass
class ProxiedRegion(DirectRegion):
    """A region that the code under test reaches through the fault proxy."""

    proxy: Proxy
    settings: KubernetesSettings

    def __post_init__(self) -> None:
        super().__post_init__()
        self.backend = KubernetesBackend(self.settings)

    def another_backend(self) -> KubernetesBackend:
        """Return a fresh backend behind the same proxy, like a second Flowplane process."""
        return KubernetesBackend(self.settings)


def name_of(obj: Any) -> str:
    return f"{obj['kind']}/{obj['metadata']['name']}"


def with_kubeconfig(settings: KubernetesSettings, kubeconfig: Path) -> KubernetesSettings:
    return replace(settings, kubeconfig=kubeconfig)
