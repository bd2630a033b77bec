"""A cluster's objects in a region: manual changes are reverted, and third-party additions are kept."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from dataclasses import replace

import pytest

from common.errors import Temporary
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.client.watch import KubernetesWatch
from provisioning.backends.kubernetes.objects.kinds import INGRESS
from provisioning.backends.kubernetes.observation import OBSERVE_REQUESTS
from provisioning.backends.kubernetes.observer import UNRECORDED_DATA_DRIFT
from provisioning.domain.enums import StepKind
from provisioning.domain.spec import DesiredCluster
from provisioning.planner import RepairDrift, Wait, next_action
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.contract import await_change, await_observed, follow, is_healthy, with_retries
from tests.provisioning.backends.kubernetes_edits import EDITS
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, make_settings

pytestmark = [pytest.mark.kubernetes]
NOTICE_SECONDS = 20.0


@pytest.fixture(autouse=True)
def eager_repairs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Check unready clusters for drift without the 30 s delay, and lift the repair limit."""
    monkeypatch.setattr("provisioning.backends.kubernetes.repair_limit.MAX_REPAIRS", 1000)
    monkeypatch.setattr("provisioning.backends.kubernetes.observation.LATE_SECONDS", 0.0)
    monkeypatch.setattr("provisioning.backends.kubernetes.observer.COMPARE_LATE_SECONDS", 0.0)


@pytest.fixture(scope="module")
def harness(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesHarness:
    return KubernetesHarness(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


@pytest.fixture(scope="module")
def cluster(harness: KubernetesHarness) -> Iterator[DesiredCluster]:
    """A healthy cluster. Each test leaves it healthy."""
    desired = harness.desired()
    harness.start(desired)
    yield desired
    with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())


def test_a_first_start_costs_about_one_request_for_each_object(harness: KubernetesHarness) -> None:
    desired = harness.desired()
    backend = harness.another_backend()
    backend.observe(desired)
    started_at = time.monotonic()
    backend.start(desired, desired.node_ids, fencing_token=harness.next_token())
    applied_seconds = time.monotonic() - started_at
    requests = backend.requests
    await_observed(harness.backend, desired, is_healthy(desired))
    ready_seconds = time.monotonic() - started_at
    rendered = Charts(harness.settings).render_placeholders(RenderInput(desired, 1))
    objects = len(rendered) + 1

    def count_requests() -> int:
        """Count the requests of a healthy observation. One that misses a response sends more."""
        before = backend.requests
        if not is_healthy(desired)(backend.observe(desired)):
            raise Temporary("not healthy")
        return backend.requests - before

    observe_requests = with_retries(count_requests)
    print(f"\n{requests} requests for {objects} objects in {applied_seconds:.2f} s; ready after {ready_seconds:.1f} s")
    print(f"observing a steady cluster: {observe_requests} requests")
    with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())

    assert requests / objects <= 1.5
    assert observe_requests == OBSERVE_REQUESTS


def test_the_first_successful_start_is_recorded_by_one_repair(harness: KubernetesHarness) -> None:
    desired = harness.desired()
    with_retries(harness.backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
    try:
        before = await_observed(harness.backend, desired, is_healthy(desired))
        with_retries(harness.backend.repair, desired, fencing_token=harness.next_token())
        after = await_observed(harness.backend, desired, is_healthy(desired))
    finally:
        with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())

    assert (before.drift, after.drift, after.restarts) == (UNRECORDED_DATA_DRIFT, "", 1)


def test_a_repair_does_not_restart_an_engine_whose_pod_outlasts_its_stop(harness: KubernetesHarness) -> None:
    desired = harness.desired()
    namespace = harness.namespace(desired)
    with_retries(harness.backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
    await_observed(harness.backend, desired, is_healthy(desired))
    finalizers = ("patch", "pod/engine-0", "--type=merge", "--patch")
    namespace.kubectl(*finalizers, json.dumps({"metadata": {"finalizers": ["other.example/keep"]}}))
    try:
        with_retries(harness.backend.stop, desired, desired.node_ids, fencing_token=harness.next_token())
        with_retries(harness.backend.repair, desired, fencing_token=harness.next_token())
        assert namespace.get("statefulset/engine")["spec"]["replicas"] == 0
    finally:
        namespace.kubectl(*finalizers, json.dumps({"metadata": {"finalizers": None}}))
        with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())


def test_steady_cluster_has_no_drift(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    observed = await_observed(harness.backend, cluster, lambda observed: next_action(cluster, observed) is None)

    assert observed.drift == ""


@pytest.mark.parametrize("name", EDITS)
@pytest.mark.parametrize("change", ["edited", pytest.param("deleted", marks=pytest.mark.chaos)])
def test_manual_change_to_an_object_is_reverted(
    harness: KubernetesHarness, cluster: DesiredCluster, name: str, change: str
) -> None:
    namespace = harness.namespace(cluster)
    before = namespace.get(name)
    uids = harness.pod_uids(cluster)
    if change == "edited":
        namespace.edit(name, EDITS[name])
    elif name == "statefulset/engine":
        namespace.kubectl("delete", name, "--cascade=orphan", "--wait=true")
    else:
        namespace.kubectl("delete", name, "--wait=true")
    observed = await_observed(
        harness.backend, cluster, lambda observed: next_action(cluster, observed) == RepairDrift()
    )

    assert observed.drift
    with_retries(harness.backend.repair, cluster, fencing_token=harness.next_token())
    await_observed(
        harness.backend,
        cluster,
        lambda observed: is_healthy(cluster)(observed) and next_action(cluster, observed) is None,
    )
    if name != "secret/engine-tls":
        assert namespace.get(name).get("spec") == before.get("spec") or change == "deleted"
        assert namespace.get(name).get("data") == before.get("data")
    assert harness.pod_uids(cluster) == uids


def test_third_party_additions_are_kept_and_extra_managed_objects_are_pruned(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    namespace = harness.namespace(cluster)
    namespace.kubectl("annotate", "service/gateway", "other.example/note=kept")
    assert with_retries(harness.backend.observe, cluster).drift == ""
    labels = ("app.kubernetes.io/managed-by=flowplane", f"flowplane.dev/cluster={cluster.cluster_id}")
    namespace.kubectl("create", "configmap", "left-over")
    namespace.kubectl("label", "configmap/left-over", *labels)
    namespace.kubectl("create", "configmap", "foreign")
    await_observed(harness.backend, cluster, lambda observed: bool(observed.drift))

    with_retries(harness.backend.repair, cluster, fencing_token=harness.next_token())

    names = {obj["metadata"]["name"] for obj in namespace.get("configmap")["items"]}
    assert "left-over" not in names
    assert "foreign" in names
    assert "other.example/note" in namespace.get("service/gateway")["metadata"]["annotations"]
    assert with_retries(harness.backend.observe, cluster).drift == ""


def test_watch_reports_a_pod_change(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    namespace = harness.namespace(cluster)
    labelled_at: list[float] = []

    def label() -> None:
        namespace.kubectl("label", "pod/engine-0", f"a.example/b=v{time.time():.0f}", "--overwrite")
        labelled_at.append(time.monotonic())

    with follow(harness.another_backend(), cluster.cluster_id, label) as changes:
        reported_at = await_change(changes, cluster.cluster_id, lambda: bool(labelled_at))
    assert reported_at - labelled_at[0] < NOTICE_SECONDS


def test_policy_repair_keeps_third_party_annotations(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    namespace = harness.namespace(cluster)
    before = namespace.get("networkpolicy/default-deny")
    namespace.kubectl("annotate", "networkpolicy/default-deny", "other.example/note=kept")
    patch = {"spec": {"podSelector": {"matchLabels": {"a": "b"}}}}
    namespace.kubectl("patch", "networkpolicy/default-deny", "--type=merge", "-p", json.dumps(patch))

    with_retries(harness.another_backend().repair, cluster, fencing_token=harness.next_token())

    after = namespace.get("networkpolicy/default-deny")
    assert after["spec"] == before["spec"]
    assert after["metadata"]["annotations"]["other.example/note"] == "kept"
    assert after["metadata"]["uid"] == before["metadata"]["uid"]


def test_edge_objects_are_created_watched_and_pruned(harness: KubernetesHarness) -> None:
    backend = with_edge(harness, "ingress")
    desired = unschedulable_cluster(harness)
    namespace = harness.namespace(desired)
    labels = {"app.kubernetes.io/managed-by": "flowplane", "flowplane.dev/cluster": str(desired.cluster_id)}
    with_retries(backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
    try:
        ingress = namespace.get("ingress/grpc")
        left_over = {**ingress, "metadata": {"name": "left-over", "labels": labels}}
        changes = KubernetesWatch(backend._api, (INGRESS,), lambda _: None).run()
        assert next(changes) == desired.cluster_id
        namespace.kubectl("create", "-f", "-", objects=json.dumps(left_over))
        assert next(changes) == desired.cluster_id
        changes.close()
        with_retries(backend.repair, desired, fencing_token=harness.next_token())

        assert ingress["spec"]["rules"][0]["host"] == desired.host_name
        assert [obj["metadata"]["name"] for obj in namespace.get("ingress")["items"]] == ["grpc"]
        # After the region's edge changes, the previous edge's objects must stop routing clients here. The reconciler
        # has to detect this although it does not list disabled kinds.
        after = with_edge(harness, "none")
        await_observed(after, desired, lambda observed: next_action(desired, observed) == RepairDrift())
        with_retries(after.repair, desired, fencing_token=harness.next_token())
        assert namespace.get("ingress")["items"] == []
    finally:
        with_retries(backend.delete, desired.cluster_id, fencing_token=harness.next_token())


def with_edge(harness: KubernetesHarness, edge: str) -> KubernetesBackend:
    """Return a backend for the same region with another edge."""
    return KubernetesBackend(replace(harness.settings, values={**harness.settings.values, "edge": {"kind": edge}}))


def unschedulable_cluster(harness: KubernetesHarness) -> DesiredCluster:
    """Return a cluster that is too large for any node, so its pod never runs."""
    return harness.desired(size=replace(harness.desired().size, memory_mib=900_000))


def test_node_port_edge_gives_each_cluster_its_own_port(harness: KubernetesHarness) -> None:
    desired = harness.desired()
    backend = with_edge(harness, "nodePort")
    with_retries(backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
    try:
        observed = await_observed(backend, desired, is_healthy(desired))
        ports = harness.namespace(desired).get("service/gateway")["spec"]["ports"]
    finally:
        with_retries(backend.delete, desired.cluster_id, fencing_token=harness.next_token())

    assert observed.endpoint is not None
    host, _, port = observed.endpoint.grpc.partition(":")
    assert host == desired.host_name
    assert {int(port)} == {entry["nodePort"] for entry in ports if entry["name"] == "grpc"}


def test_missing_objects_of_an_unready_engine_are_recreated(harness: KubernetesHarness) -> None:
    """A missing object may be why the engine is down, and without the policy its network is open."""
    desired = unschedulable_cluster(harness)
    namespace = harness.namespace(desired)
    with_retries(harness.backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
    try:
        await_observed(
            harness.backend, desired, lambda observed: next_action(desired, observed) == Wait(StepKind.AWAIT_HEALTHY)
        )
        namespace.kubectl("delete", "networkpolicy/default-deny", "service/engines", "--wait=true")
        await_observed(harness.backend, desired, lambda observed: next_action(desired, observed) == RepairDrift())
        backend = harness.another_backend()
        with_retries(backend.repair, desired, fencing_token=harness.next_token())
        # The first observation compares all objects. An unready pod alone must not count as drift.
        assert with_retries(backend.observe, desired).drift == ""
        assert namespace.get("networkpolicy/default-deny")["spec"]["podSelector"] == {}
        assert namespace.get("service/engines")["spec"]["clusterIP"] == "None"
    finally:
        with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())
