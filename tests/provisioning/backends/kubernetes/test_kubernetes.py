"""The Kubernetes backend on a real API server with simulated pods: cluster lifecycle and ownership."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.domain.spec import DesiredCluster
from provisioning.errors import Fenced
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import TIMEOUT_SECONDS, await_observed, with_retries
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, make_settings

pytestmark = [pytest.mark.kubernetes]


@pytest.fixture(scope="module")
def harness(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesHarness:
    return KubernetesHarness(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


@pytest.fixture
def cluster(harness: KubernetesHarness) -> Iterator[DesiredCluster]:
    """A cluster for this test only, deleted afterwards."""
    desired = harness.desired()
    yield desired
    with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())


# --- Lifecycle --------------------------------------------------------------------------------------------------------


@pytest.mark.chaos
def test_resources_are_listed_before_a_deletion_and_gone_after_it(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    assert with_retries(harness.backend.list_resources, cluster.cluster_id) == ()
    harness.start(cluster)
    resources = set(with_retries(harness.backend.list_resources, cluster.cluster_id))
    with_retries(harness.backend.delete, cluster.cluster_id, fencing_token=harness.next_token())
    gone = await_observed(harness.backend, cluster, lambda observed: not observed.exists)

    assert {f"Namespace fp-{cluster.cluster_id}", "Pod engine-0", "StatefulSet engine"} <= resources
    assert (gone.nodes, gone.endpoint) == ((), None)
    assert with_retries(harness.backend.list_resources, cluster.cluster_id) == ()


@pytest.mark.chaos
def test_deleted_pod_is_replaced_without_flowplane(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    """Kubernetes recreates the pod from the objects in its namespace alone."""
    namespace = harness.namespace(cluster)
    harness.start(cluster)
    before, requests = harness.pod_uids(cluster), harness.backend.requests
    namespace.delete_pod("engine-0")
    namespace.kubectl("wait", "--for=create", "pod/engine-0", "--timeout=120s")
    namespace.kubectl("wait", "--for=condition=Ready", "pod/engine-0", "--timeout=120s")

    assert harness.pod_uids(cluster) != before
    assert harness.backend.requests == requests


def test_pod_without_a_stateful_set_is_stopped(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    harness.start(cluster)
    harness.namespace(cluster).kubectl("delete", "statefulset/engine", "--cascade=orphan")
    with_retries(harness.backend.stop, cluster, cluster.node_ids, fencing_token=harness.next_token())

    assert await_observed(harness.backend, cluster, lambda observed: not observed.running).nodes


# --- Ownership and fencing --------------------------------------------------------------------------------------------


def test_foreign_namespace_is_neither_used_nor_deleted(harness: KubernetesHarness) -> None:
    desired = harness.desired()
    name = f"fp-{desired.cluster_id}"
    harness.cluster.kubectl("create", "namespace", name)
    try:
        for call in (
            lambda: harness.backend.observe(desired),
            lambda: harness.backend.start(desired, desired.node_ids, fencing_token=harness.next_token()),
            lambda: harness.backend.stop(desired, desired.node_ids, fencing_token=harness.next_token()),
            lambda: harness.backend.delete(desired.cluster_id, fencing_token=harness.next_token()),
        ):
            with pytest.raises(Permanent, match="not labelled as this cluster's"):
                call()
        left = harness.cluster.get("namespace", name)
        assert "deletionTimestamp" not in left["metadata"]
        assert harness.cluster.inside(name).get("statefulset")["items"] == []
    finally:
        harness.cluster.kubectl("delete", "namespace", name, "--wait=false")


def test_older_reconciliation_is_fenced_between_two_requests(
    harness: KubernetesHarness, cluster: DesiredCluster
) -> None:
    """A newer reconciliation acts after the older one has checked the fence and read the StatefulSet."""
    harness.start(cluster)
    old, new = harness.next_token(), harness.next_token()
    slow_backend = KubernetesBackend(harness.settings)
    apply_all = slow_backend._writer.apply_all

    def apply_late(*args: Any, **options: Any) -> Any:
        with_retries(harness.backend.start, replace(cluster, requested_restarts=2), cluster.node_ids, fencing_token=new)
        return apply_all(*args, **options)

    slow_backend._writer.apply_all = apply_late  # type: ignore[method-assign]
    with pytest.raises((Temporary, Fenced)):
        slow_backend.start(replace(cluster, requested_restarts=1), cluster.node_ids, fencing_token=old)
    annotations = harness.namespace(cluster).get("statefulset/engine")["spec"]["template"]["metadata"]["annotations"]
    with_retries(harness.backend.repair, cluster, fencing_token=harness.next_token())

    assert annotations["flowplane.dev/digest"] == replace(cluster, requested_restarts=2).digest


# --- Wait reasons -----------------------------------------------------------------------------------------------------


def test_unschedulable_pod_is_reported(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    huge = replace(cluster, size=replace(cluster.size, memory_mib=900_000))
    with_retries(harness.backend.start, huge, huge.node_ids, fencing_token=harness.next_token())
    observed = await_observed(harness.backend, huge, lambda observed: "cannot be scheduled" in observed.waits_for)

    assert observed.waits_for.endswith(".»")
    assert not observed.available


@pytest.mark.chaos
def test_blocked_namespace_deletion_reports_the_cause(harness: KubernetesHarness) -> None:
    desired = harness.desired()
    with_retries(harness.backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
    namespace = harness.namespace(desired)
    namespace.kubectl("create", "configmap", "stuck")
    namespace.kubectl(
        "patch", "configmap/stuck", "--type=merge", "-p", '{"metadata":{"finalizers":["other.example/x"]}}'
    )
    try:
        assert not with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())
        observed = await_observed(harness.backend, desired, lambda observed: "other.example/x" in observed.waits_for)
    finally:
        namespace.kubectl("patch", "configmap/stuck", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')

    assert "cannot be deleted yet" in observed.waits_for
    assert eventually(
        lambda: with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token()),
        seconds=TIMEOUT_SECONDS,
    )
