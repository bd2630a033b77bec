"""A cluster's objects in a region: manual changes are reverted, and third-party additions are kept."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from dataclasses import replace

import pytest

from common.errors import Temporary
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.charts import Charts, Wish
from provisioning.backends.kubernetes.kinds import INGRESS
from provisioning.backends.kubernetes.observe import LOOK_REQUESTS
from provisioning.backends.kubernetes.watch import Watch
from provisioning.planner import StartEngine, Wait, plan
from provisioning.spec import DesiredCluster
from provisioning.states import StepKind
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.contract import await_change, await_sight, follow, is_well, persist
from tests.provisioning.backends.kubernetes_edits import EDITS
from tests.provisioning.backends.kubernetes_stage import KubernetesStage, make_settings

pytestmark = [pytest.mark.kubernetes]
NOTICE_SECONDS = 20.0


@pytest.fixture(autouse=True)
def eager_repairs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Check unready clusters for drift without the 30 s delay, and lift the repair limit."""
    monkeypatch.setattr("provisioning.backends.kubernetes.healing.MAX_HEALS", 1000)
    monkeypatch.setattr("provisioning.backends.kubernetes.observe.LATE_SECONDS", 0.0)
    monkeypatch.setattr("provisioning.backends.kubernetes.look.COMPARE_LATE_SECONDS", 0.0)


@pytest.fixture(scope="module")
def stage(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesStage:
    return KubernetesStage(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


@pytest.fixture(scope="module")
def cluster(stage: KubernetesStage) -> Iterator[DesiredCluster]:
    """A healthy cluster. Each test leaves it healthy."""
    desired = stage.desired()
    stage.start(desired)
    yield desired
    persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())


def test_a_first_start_costs_about_one_request_for_each_object(stage: KubernetesStage) -> None:
    desired = stage.desired()
    backend = stage.another_backend()
    backend.observe(desired)
    started_at = time.monotonic()
    backend.start(desired, desired.nodes, epoch=stage.next_epoch())
    applied_seconds = time.monotonic() - started_at
    requests = backend.requests
    await_sight(stage.backend, desired, is_well(desired))
    ready_seconds = time.monotonic() - started_at
    rendered = Charts(stage.settings).kinds(Wish(desired, 1))
    objects = len(rendered) + 1

    def count_requests() -> int:
        """Count the requests of a healthy observation. One that misses a response sends more."""
        before = backend.requests
        if not is_well(desired)(backend.observe(desired)):
            raise Temporary("not healthy")
        return backend.requests - before

    observe_requests = persist(count_requests)
    print(f"\n{requests} requests for {objects} objects in {applied_seconds:.2f} s; ready after {ready_seconds:.1f} s")
    print(f"observing a steady cluster: {observe_requests} requests")
    persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())

    assert requests / objects <= 1.5
    assert observe_requests == LOOK_REQUESTS


def test_steady_cluster_has_no_drift(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    observed = await_sight(stage.backend, cluster, lambda observed: plan(cluster, observed) is None)

    assert observed.entrance is None


@pytest.mark.parametrize("name", EDITS)
@pytest.mark.parametrize("change", ["edited", pytest.param("deleted", marks=pytest.mark.chaos)])
def test_manual_change_to_an_object_is_reverted(
    stage: KubernetesStage, cluster: DesiredCluster, name: str, change: str
) -> None:
    namespace = stage.place(cluster)
    before = namespace.get(name)
    uids = stage.pod_uids(cluster)
    if change == "edited":
        namespace.edit(name, EDITS[name])
    elif name == "statefulset/engine":
        namespace.kubectl("delete", name, "--cascade=orphan", "--wait=true")
    else:
        namespace.kubectl("delete", name, "--wait=true")
    observed = await_sight(stage.backend, cluster, lambda observed: plan(cluster, observed) == StartEngine(()))

    assert observed.entrance is False
    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())
    await_sight(stage.backend, cluster, lambda observed: is_well(cluster)(observed) and plan(cluster, observed) is None)
    if name != "secret/engine-tls":
        assert namespace.get(name).get("spec") == before.get("spec") or change == "deleted"
        assert namespace.get(name).get("data") == before.get("data")
    assert stage.pod_uids(cluster) == uids


def test_third_party_additions_are_kept_and_extra_managed_objects_are_pruned(
    stage: KubernetesStage, cluster: DesiredCluster
) -> None:
    namespace = stage.place(cluster)
    namespace.kubectl("annotate", "service/gateway", "somebody.example/note=kept")
    assert persist(stage.backend.observe, cluster).entrance is None
    labels = ("app.kubernetes.io/managed-by=flowplane", f"flowplane.dev/cluster={cluster.cluster_id}")
    namespace.kubectl("create", "configmap", "left-over")
    namespace.kubectl("label", "configmap/left-over", *labels)
    namespace.kubectl("create", "configmap", "foreign")
    await_sight(stage.backend, cluster, lambda observed: observed.entrance is False)

    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())

    names = {obj["metadata"]["name"] for obj in namespace.get("configmap")["items"]}
    assert "left-over" not in names
    assert "foreign" in names
    assert "somebody.example/note" in namespace.get("service/gateway")["metadata"]["annotations"]
    assert persist(stage.backend.observe, cluster).entrance is None


def test_watch_reports_a_pod_change(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    namespace = stage.place(cluster)
    labelled_at: list[float] = []

    def label() -> None:
        namespace.kubectl("label", "pod/engine-0", f"a.example/b=v{time.time():.0f}", "--overwrite")
        labelled_at.append(time.monotonic())

    with follow(stage.another_backend(), cluster.cluster_id, label) as changes:
        reported_at = await_change(changes, cluster.cluster_id, lambda: bool(labelled_at))
    assert reported_at - labelled_at[0] < NOTICE_SECONDS


def test_policy_repair_keeps_third_party_annotations(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    namespace = stage.place(cluster)
    before = namespace.get("networkpolicy/default-deny")
    namespace.kubectl("annotate", "networkpolicy/default-deny", "somebody.example/note=kept")
    patch = {"spec": {"podSelector": {"matchLabels": {"a": "b"}}}}
    namespace.kubectl("patch", "networkpolicy/default-deny", "--type=merge", "-p", json.dumps(patch))

    persist(stage.another_backend().start, cluster, (), epoch=stage.next_epoch())

    after = namespace.get("networkpolicy/default-deny")
    assert after["spec"] == before["spec"]
    assert after["metadata"]["annotations"]["somebody.example/note"] == "kept"
    assert after["metadata"]["uid"] == before["metadata"]["uid"]


def test_edge_objects_are_created_watched_and_pruned(stage: KubernetesStage) -> None:
    backend = with_edge(stage, "ingress")
    desired = unschedulable_cluster(stage)
    namespace = stage.place(desired)
    labels = {"app.kubernetes.io/managed-by": "flowplane", "flowplane.dev/cluster": str(desired.cluster_id)}
    persist(backend.start, desired, (), epoch=stage.next_epoch())
    try:
        ingress = namespace.get("ingress/grpc")
        left_over = {**ingress, "metadata": {"name": "left-over", "labels": labels}}
        changes = Watch(backend._api, (INGRESS,), lambda _: None).run()
        assert next(changes) == desired.cluster_id
        namespace.kubectl("create", "-f", "-", objects=json.dumps(left_over))
        assert next(changes) == desired.cluster_id
        changes.close()
        persist(backend.start, desired, (), epoch=stage.next_epoch())

        assert ingress["spec"]["rules"][0]["host"] == desired.host_name
        assert [obj["metadata"]["name"] for obj in namespace.get("ingress")["items"]] == ["grpc"]
        # After the region's edge changes, the previous edge's objects must stop routing clients here. The reconciler
        # has to detect this although it does not list disabled kinds.
        after = with_edge(stage, "none")
        await_sight(after, desired, lambda observed: plan(desired, observed) == StartEngine(()))
        persist(after.start, desired, (), epoch=stage.next_epoch())
        assert namespace.get("ingress")["items"] == []
    finally:
        persist(backend.delete, desired.cluster_id, epoch=stage.next_epoch())


def with_edge(stage: KubernetesStage, edge: str) -> KubernetesBackend:
    """Return a backend for the same region with another edge."""
    return KubernetesBackend(replace(stage.settings, values={**stage.settings.values, "edge": {"kind": edge}}))


def unschedulable_cluster(stage: KubernetesStage) -> DesiredCluster:
    """Return a cluster that is too large for any node, so its pod never runs."""
    return stage.desired(size=replace(stage.desired().size, memory_mib=900_000))


def test_node_port_edge_gives_each_cluster_its_own_port(stage: KubernetesStage) -> None:
    desired = stage.desired()
    backend = with_edge(stage, "nodePort")
    persist(backend.start, desired, desired.nodes, epoch=stage.next_epoch())
    try:
        observed = await_sight(backend, desired, is_well(desired))
        ports = stage.place(desired).get("service/gateway")["spec"]["ports"]
    finally:
        persist(backend.delete, desired.cluster_id, epoch=stage.next_epoch())

    assert observed.endpoint is not None
    host, _, port = observed.endpoint.grpc.partition(":")
    assert host == desired.host_name
    assert {int(port)} == {entry["nodePort"] for entry in ports if entry["name"] == "grpc"}


def test_missing_objects_of_an_unready_engine_are_recreated(stage: KubernetesStage) -> None:
    """A missing object may be why the engine is down, and without the policy its network is open."""
    desired = unschedulable_cluster(stage)
    namespace = stage.place(desired)
    persist(stage.backend.start, desired, desired.nodes, epoch=stage.next_epoch())
    try:
        await_sight(stage.backend, desired, lambda observed: plan(desired, observed) == Wait(StepKind.AWAIT_HEALTHY))
        namespace.kubectl("delete", "networkpolicy/default-deny", "service/engines", "--wait=true")
        await_sight(stage.backend, desired, lambda observed: plan(desired, observed) == StartEngine(()))
        backend = stage.another_backend()
        persist(backend.start, desired, (), epoch=stage.next_epoch())
        # The first observation compares all objects. An unready pod alone must not count as drift.
        assert persist(backend.observe, desired).entrance is None
        assert namespace.get("networkpolicy/default-deny")["spec"]["podSelector"] == {}
        assert namespace.get("service/engines")["spec"]["clusterIP"] == "None"
    finally:
        persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())
