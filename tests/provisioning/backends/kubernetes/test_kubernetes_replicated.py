"""Clusters of several nodes on a real API server, with simulated pods."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from dataclasses import replace

import pytest

from common.errors import Permanent
from provisioning import executor, planner
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredData, DesiredRelease
from provisioning.planner import RepairDrift, RetireNodes, StartEngine, StopEngine
from tests.kubernetes import KubectlError, Kubernetes, eventually
from tests.provisioning.backends.contract import await_change, await_observed, follow, is_healthy, with_retries
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully, suspend
from tests.provisioning.backends.kubernetes_harness import REPLICATED, KubernetesHarness, make_settings, with_nodes

pytestmark = pytest.mark.kubernetes


@pytest.fixture(scope="module")
def harness(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesHarness:
    return KubernetesHarness(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


@pytest.fixture(scope="module")
def shared(harness: KubernetesHarness) -> Iterator[DesiredCluster]:
    with new_cluster(harness, size=REPLICATED) as desired:
        yield desired


@pytest.fixture
def cluster(harness: KubernetesHarness, shared: DesiredCluster) -> DesiredCluster:
    """A converged cluster of three nodes. Each test gets a new backend, because repairs are limited per process."""
    harness.backend = harness.another_backend()
    reconcile_fully(harness, shared)
    return shared


def secret_of(harness: KubernetesHarness, cluster: DesiredCluster) -> str:
    return base64.b64decode(harness.namespace(cluster).get("secret/cluster-secret")["data"]["secret"]).decode()


def claims_of(harness: KubernetesHarness, cluster: DesiredCluster) -> list[str]:
    return [claim["metadata"]["name"] for claim in harness.namespace(cluster).get("pvc")["items"]]


def test_what_the_engine_cannot_run_is_refused_before_anything_is_created(harness: KubernetesHarness) -> None:
    for desired, message in (
        (harness.desired(size=replace(REPLICATED, nodes=2)), "cannot exceed the number of nodes"),
        (harness.desired(size=REPLICATED, release=DesiredRelease("1.0.0")), "runs only one node"),
    ):
        with pytest.raises(Permanent, match=message):
            harness.backend.start(desired, desired.node_ids, fencing_token=harness.next_token())
        assert not with_retries(harness.backend.observe, desired).exists


def test_nodes_run_in_different_zones(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    machines = [pod["spec"]["nodeName"] for pod in harness.namespace(cluster).get("pods")["items"]]
    labels = [machine["metadata"]["labels"] for machine in harness.cluster.get("nodes", *machines)["items"]]

    assert len({found["topology.kubernetes.io/zone"] for found in labels}) == 3
    assert claims_of(harness, cluster) == ["data-engine-0", "data-engine-1", "data-engine-2"]


def test_observing_takes_as_many_requests_as_it_reports(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    def is_counted_correctly() -> bool:
        before = harness.backend.requests
        return with_retries(harness.backend.observe, cluster).observe_requests == harness.backend.requests - before

    assert eventually(is_counted_correctly)


def test_only_one_pod_can_be_evicted_at_a_time(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    namespace = harness.namespace(cluster)

    def evict(pod: str) -> bool:
        eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
        path = f"/api/v1/namespaces/{namespace.name}/pods/{pod}/eviction"
        return bool(harness.cluster.kubectl("create", "--raw", path, "-f", "-", objects=eviction))

    # Without room in the quota, the first pod stays away.
    namespace.kubectl("create", "quota", "full", "--hard=pods=0")
    try:
        assert eventually(lambda: "used" in namespace.get("quota/full")["status"])
        assert eventually(lambda: evict("engine-0"))
        with pytest.raises(KubectlError, match="disruption budget"):
            evict("engine-1")
    finally:
        namespace.kubectl("delete", "quota/full")


def test_a_smaller_size_replaces_one_pod_at_a_time(harness: KubernetesHarness) -> None:
    """The pods that still have more memory must not use up the quota of a replaced one."""
    with new_cluster(harness, size=replace(REPLICATED, memory_mib=2048, disk_mib=2048)) as large:
        reconcile_fully(harness, large)
        before, secret = harness.pod_uids(large), secret_of(harness, large)
        small = replace(large, size=REPLICATED)

        actions = harness.record_actions(small)

        assert sorted(action.node_ids for action in actions if isinstance(action, StopEngine)) == [(0,), (1,), (2,)]
        assert not set(before) & set(harness.pod_uids(small))
        assert secret_of(harness, small) == secret
        assert harness.namespace(small).get("quota/engine")["spec"]["hard"]["limits.memory"] == "1920Mi"
        # A new node's volume has the size that the cluster was created with.
        reconcile_fully(harness, with_nodes(small, 4))


def test_stop_replaces_only_the_named_pod(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    before, changed = set(harness.pod_uids(cluster)), replace(cluster, requested_restarts=1)

    with_retries(harness.backend.stop, changed, [1], fencing_token=harness.next_token())
    await_observed(harness.backend, changed, lambda observed: observed.node(1).digest == changed.digest)
    observed = await_observed(harness.backend, changed, is_healthy(changed))

    assert [node.digest for node in observed.nodes] == [cluster.digest, changed.digest, cluster.digest]
    assert len(before & set(harness.pod_uids(cluster))) == 2
    assert observed.drift == ""


def test_other_data_stops_even_unnamed_nodes(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    restored = replace(cluster, data=DesiredData(1, BackupRef(cluster.cluster_id, 1)))

    with_retries(harness.backend.stop, restored, [2], fencing_token=harness.next_token())

    spec = harness.namespace(cluster).get("statefulset/engine")["spec"]
    assert (spec["replicas"], spec["template"]["metadata"]["annotations"]["flowplane.dev/data-epoch"]) == (0, "0")
    await_observed(harness.backend, cluster, lambda observed: not observed.running)


def test_nodes_are_added_and_retired_without_restarting_the_others(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    before, claims, larger = harness.pod_uids(cluster), claims_of(harness, cluster), with_nodes(cluster, 5)

    with_retries(harness.backend.repair, larger, fencing_token=harness.next_token())
    with_retries(harness.backend.start, larger, [1], fencing_token=harness.next_token())
    assert harness.namespace(cluster).get("statefulset/engine")["spec"]["replicas"] == 3
    assert harness.record_actions(larger)[0] == StartEngine((3, 4))
    with_retries(harness.backend.repair, cluster, fencing_token=harness.next_token())
    assert harness.namespace(cluster).get("statefulset/engine")["spec"]["replicas"] == 5
    with_retries(harness.backend.retire, cluster, [2], fencing_token=harness.next_token())
    actions = harness.record_actions(cluster)

    assert actions[0] == RetireNodes((3, 4))
    assert RepairDrift() not in actions
    assert (harness.pod_uids(cluster), claims_of(harness, cluster)) == (before, claims)


@pytest.mark.chaos
def test_a_cluster_that_shrank_while_suspended_loses_only_the_surplus_volumes(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    claims, secret = claims_of(harness, cluster), secret_of(harness, cluster)
    reconcile_fully(harness, with_nodes(cluster, 4))

    assert [node.running for node in suspend(harness, cluster).nodes] == [False] * 4
    reconcile_fully(harness, cluster)

    assert (claims_of(harness, cluster), secret_of(harness, cluster)) == (claims, secret)


@pytest.mark.parametrize(
    "edit",
    [
        ("delete", "pdb/engine"),
        ("patch", "pdb/engine", "--type=merge", "-p", '{"spec": {"maxUnavailable": null, "minAvailable": 0}}'),
        ("scale", "statefulset/engine", "--replicas=7"),
        ("delete", "statefulset/engine", "--cascade=orphan"),
    ],
    ids=["budget deleted", "budget weakened", "scaled up", "pods orphaned"],
)
def test_drift_is_repaired_without_a_restart(
    harness: KubernetesHarness, cluster: DesiredCluster, edit: tuple[str, ...]
) -> None:
    before, namespace = harness.pod_uids(cluster), harness.namespace(cluster)
    namespace.kubectl(*edit)

    assert set(harness.record_actions(cluster)) == {RepairDrift()}
    assert harness.pod_uids(cluster) == before
    assert namespace.get("pdb/engine")["spec"]["maxUnavailable"] == 1
    assert namespace.get("statefulset/engine")["spec"]["replicas"] == 3


@pytest.mark.chaos
def test_the_watch_reports_any_pod_and_the_budget(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    namespace = harness.namespace(cluster)
    for name in ("pod/engine-2", "pdb/engine"):
        edits: list[str] = []

        def annotate(name: str = name, edits: list[str] = edits) -> None:
            edits.append(namespace.kubectl("annotate", name, "example.org/seen=yes"))

        with follow(harness.backend, cluster.cluster_id, annotate) as changes:
            await_change(changes, cluster.cluster_id, lambda edits=edits: bool(edits))  # type: ignore[misc]


def test_a_deleted_secret_is_only_replaced_once_no_node_uses_it(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    namespace, before, secret = harness.namespace(cluster), harness.pod_uids(cluster), secret_of(harness, cluster)
    with pytest.raises(KubectlError, match="immutable"):
        namespace.kubectl("patch", "secret/cluster-secret", "-p", '{"stringData": {"secret": "other"}}')
    namespace.kubectl("delete", "secret/cluster-secret", "networkpolicy/log")

    for desired in (cluster, replace(cluster, requested_restarts=1)):
        with pytest.raises(Permanent, match="Suspend the cluster and resume it"):
            reconcile_fully(harness, desired)
    assert harness.pod_uids(cluster) == before
    assert namespace.get("networkpolicy/log")
    suspend(harness, cluster)
    reconcile_fully(harness, cluster)

    assert len(secret_of(harness, cluster)) >= 32
    assert secret_of(harness, cluster) != secret
    assert secret_of(harness, cluster) not in json.dumps(namespace.get("statefulset,pods,configmaps,events"))


def test_each_node_of_a_rolling_resize_waits_for_its_placeholder(harness):
    waited = set()

    def advance():
        action, token = planner.next_action(larger, harness.backend.observe(larger)), harness.next_token()
        is_stop = isinstance(action, planner.StopEngine)
        if is_stop and harness.backend.reserve(larger, action.node_ids, fencing_token=token):
            waited.update(action.node_ids)
        elif action:
            executor.execute(action, harness.backend, larger, fencing_token=token)
        return action is None

    with new_cluster(harness, size=REPLICATED) as small:
        harness.start(small)
        larger = replace(small, size=replace(REPLICATED, memory_mib=768))

        assert eventually(lambda: with_retries(advance), seconds=300)
        assert waited == {0, 1, 2}
        assert len(harness.namespace(small).get("statefulset")["items"]) == 1
