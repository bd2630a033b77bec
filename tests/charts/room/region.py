"""One test's pool of machines, with its sleepers and its new clusters."""

from __future__ import annotations

import json
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from itertools import count
from uuid import UUID, uuid4

from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.objects.names import COMPONENT, WAKE_AT, labels_of, namespace_of
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.objects.quantities import to_mib
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster, DesiredSize, Lifecycle
from provisioning.errors import NoCapacity
from tests.charts.room.cloud import DISKS, DRIVER, PREPARED, describe_disk
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.kubernetes_harness import FIRST, SMALL
from tools.testbed.simulated import ZONE_LABEL

NAMESPACE = "flowplane"
FAR_AWAY = str(2**32)
_TOKENS = count(1)


@dataclass
class Region:
    """`stateful_set` is what the engine's chart renders for a single node."""

    cluster: Kubernetes
    settings: KubernetesSettings
    stateful_set: dict
    pool: str = field(default_factory=lambda: uuid4().hex[:8])

    def create(self, kind: str, obj: dict, namespace: str = "") -> dict:
        return self.cluster.api.request("POST", self.cluster.api.find_resource(kind).path(namespace), obj)

    def patch(self, namespace: str, name: str, change: dict) -> None:
        path = self.cluster.api.path_of(namespace, name)
        self.cluster.api.request("PATCH", path, change, Content_Type="application/merge-patch+json")

    def delete(self, namespace: str, name: str) -> None:
        self.cluster.api.request("DELETE", self.cluster.api.path_of(namespace, name))

    def add_machine(self, zone: str, memory_mib: int, *, slots: int = 100, pool: str = "", taints=()) -> str:
        name = f"{self.pool}-{zone}-{uuid4().hex[:6]}"
        labels = {"pool": pool or self.pool, "kubernetes.io/hostname": name} | ({ZONE_LABEL: zone} if zone else {})
        room = {"cpu": "64", "memory": f"{memory_mib}Mi", "pods": "110"}
        driver = {"name": DRIVER, "nodeID": name, "allocatable": {"count": slots}}
        self.create("csinode", {"metadata": {"name": name}, "spec": {"drivers": [driver]}})
        status = {"allocatable": room, "capacity": room}
        self.create(
            "node", {"metadata": {"name": name, "labels": labels}, "spec": {"taints": taints}, "status": status}
        )
        wait_until(lambda: "not-ready" not in str(self.cluster.get(f"node/{name}")["spec"]))
        return name

    def add_sleepers(self, zone: str, number: int = 1, memory_mib: int = 640, storage_class: str = DISKS) -> list[str]:
        """Return their namespaces."""
        cluster_ids = [uuid4() for _ in range(number)]
        namespaces = [namespace_of(cluster_id) for cluster_id in cluster_ids]
        for namespace in namespaces:
            self._add_volume(namespace, zone, storage_class)
        for cluster_id, namespace in zip(cluster_ids, namespaces, strict=True):
            # A real sleeper has run before. Without a bound volume, it would get a placeholder in no zone at first.
            wait_until(partial(self._is_bound, namespace))
            self._add_stateful_set(cluster_id, memory_mib)
        return namespaces

    def _add_volume(self, namespace: str, zone: str, storage_class: str) -> None:
        self.create("namespace", {"metadata": {"name": namespace}})
        metadata = {"name": "data-engine-0", "namespace": namespace, "labels": {PREPARED: "true"}}
        binding = {"volumeName": namespace, "storageClassName": storage_class}
        claim = {"metadata": metadata, "spec": self.stateful_set["spec"]["volumeClaimTemplates"][0]["spec"] | binding}
        # The volume comes first, or its claim would wait for the controller's next round.
        disk = describe_disk(namespace, zone, claim, storage_class)
        disk["metadata"]["labels"] = {PREPARED: "true"}
        self.create("pv", disk)
        self.create("pvc", claim, namespace)

    def _is_bound(self, namespace: str) -> bool:
        return bool(self.cluster.inside(namespace).get("pvc/data-engine-0")["status"]["phase"] == "Bound")

    def _add_stateful_set(self, cluster_id: UUID, memory_mib: int) -> None:
        spec = deepcopy(self.stateful_set["spec"]) | {"replicas": 0}
        pod = spec["template"]["spec"]
        pod |= {"nodeSelector": {"pool": self.pool}, "serviceAccountName": "default"}
        pod["containers"][0]["resources"] = {"requests": {"memory": f"{memory_mib}Mi", "cpu": "200m"}}
        metadata = {"name": "engine", "labels": labels_of(cluster_id, "engine"), "annotations": {WAKE_AT: FAR_AWAY}}
        self.create("statefulset", {"metadata": metadata, "spec": spec}, namespace_of(cluster_id))

    def change_pod(self, sleeper: str, change: Callable[[dict], object]) -> None:
        """Change the pod that a wake will start."""
        self.cluster.inside(sleeper).edit("statefulset/engine", lambda it: change(it["spec"]["template"]["spec"]))

    def wake(self, sleeper: str) -> Pod:
        """Let a sleeper be due, and return its pod once the waker has started it."""
        self.patch(sleeper, "statefulset/engine", {"metadata": {"annotations": {WAKE_AT: "1"}}})
        wait_until(lambda: self.list_engines(sleeper))
        return self.list_engines(sleeper)[0]

    def wake_on(self, sleeper: str) -> str:
        """Wake a sleeper, and return the machine that it gets."""
        self.wake(sleeper)
        assert eventually(lambda: self.list_engines(sleeper)[0].machine, seconds=60), self.explain(sleeper)
        return self.list_engines(sleeper)[0].machine

    def explain(self, namespace: str) -> str:
        return self.list_engines(namespace)[0].explain_obstacle()

    def list_engines(self, namespace: str) -> list[Pod]:
        return [Pod(it) for it in self.cluster.inside(namespace).get("pods", "-l", f"{COMPONENT}=engine")["items"]]

    def list_placeholders(self) -> list[Pod]:
        return [Pod(it) for it in self.cluster.inside(NAMESPACE).get("pods")["items"]]

    def await_room(self, *expected: tuple[str, int]) -> None:
        """Wait until the placeholders are exactly these, as (machine, MiB). One that is refused has the machine ""."""

        def read() -> list[tuple[str, int]]:
            judged = [pod for pod in self.list_placeholders() if pod.machine or pod.is_unschedulable]
            requests = [pod.raw["spec"]["containers"][0]["resources"]["requests"] for pod in judged]
            return sorted((pod.machine, to_mib(it["memory"])) for pod, it in zip(judged, requests, strict=True))

        assert eventually(lambda: read() == sorted(expected), seconds=60), read()

    @cached_property
    def backend(self) -> KubernetesBackend:
        return self.backend_with({})

    def backend_with(self, values: dict) -> KubernetesBackend:
        scheduling = {"scheduling": {"nodeSelector": {"pool": self.pool}}}
        return KubernetesBackend(replace(self.settings, values={**self.settings.values, **scheduling, **values}))

    def desired(self, size: DesiredSize = SMALL) -> DesiredCluster:
        cluster_id = uuid4()
        return DesiredCluster(cluster_id, 1, Lifecycle.RUNNING, FIRST, size, "audience", f"{cluster_id}.room.test")

    def try_start(self, desired: DesiredCluster) -> NoCapacity | None:
        """Start a cluster as the reconciler does. Return the refusal, or None once all its pods have machines."""

        def start() -> NoCapacity | None:
            try:
                self.backend.start(desired, desired.node_ids, fencing_token=next_token())
            except NoCapacity as refusal:
                return refusal
            return None

        refusal = with_retries(start)
        if refusal is None:
            wait_until(lambda: len(self.list_machines(desired)) == desired.size.nodes)
        return refusal

    def list_machines(self, desired: DesiredCluster) -> list[str]:
        return sorted(pod.machine for pod in self.list_engines(namespace_of(desired.cluster_id)) if pod.machine)

    def fill(self) -> int:
        """Create new clusters for as long as they are admitted, and return their number."""
        return next(number for number in count() if self.try_start(self.desired()))

    def clear(self) -> None:
        """Delete the engines and the machines. Their namespaces stay, because deleting those is slow."""
        for found in self.cluster.api.request("GET", "/apis/apps/v1/statefulsets")["items"]:
            if found["metadata"]["namespace"] != NAMESPACE:
                self.delete(found["metadata"]["namespace"], f"statefulset/{found['metadata']['name']}")
        wait_until(lambda: not self.cluster.api.request("GET", "/api/v1/pods")["items"])
        self.cluster.api.request("DELETE", "/api/v1/nodes")

    def count_placeholder_disks(self) -> int:
        volumes = self.cluster.get("pv", "-l", f"!{PREPARED}")["items"]
        return sum(volume["spec"]["claimRef"]["namespace"] == NAMESPACE for volume in volumes)


def next_token() -> int:
    return next(_TOKENS)


def wait_until(condition: Callable[[], object]) -> None:
    assert eventually(lambda: bool(condition()))


def as_list(objects: list[dict]) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
