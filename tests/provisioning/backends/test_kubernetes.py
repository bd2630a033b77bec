"""The Kubernetes backend on a real API server with simulated pods: cluster lifecycle and ownership."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.errors import Fenced
from provisioning.spec import DesiredCluster
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import PATIENCE_SECONDS, await_sight, persist
from tests.provisioning.backends.kubernetes_stage import KubernetesStage, make_settings

pytestmark = [pytest.mark.kubernetes]


@pytest.fixture(scope="module")
def stage(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesStage:
    return KubernetesStage(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


@pytest.fixture
def cluster(stage: KubernetesStage) -> Iterator[DesiredCluster]:
    """A cluster for this test only, deleted afterwards."""
    desired = stage.desired()
    yield desired
    persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())


# --- Lifecycle --------------------------------------------------------------------------------------------------------


def test_resources_are_listed_before_a_deletion_and_gone_after_it(
    stage: KubernetesStage, cluster: DesiredCluster
) -> None:
    assert persist(stage.backend.belongings, cluster.cluster_id) == ()
    stage.start(cluster)
    resources = set(persist(stage.backend.belongings, cluster.cluster_id))
    persist(stage.backend.delete, cluster.cluster_id, epoch=stage.next_epoch())
    gone = await_sight(stage.backend, cluster, lambda observed: not observed.exists)

    assert {f"Namespace fp-{cluster.cluster_id}", "Pod engine-0", "StatefulSet engine"} <= resources
    assert (gone.brokers, gone.endpoint) == ((), None)
    assert persist(stage.backend.belongings, cluster.cluster_id) == ()


def test_deleted_pod_is_replaced_without_flowplane(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    """Kubernetes recreates the pod from the objects in its namespace alone."""
    namespace = stage.place(cluster)
    stage.start(cluster)
    before, requests = stage.pod_uids(cluster), stage.backend.requests
    namespace.kubectl("delete", "pod/engine-0", "--wait=true")
    namespace.kubectl("wait", "--for=create", "pod/engine-0", "--timeout=120s")
    namespace.kubectl("wait", "--for=condition=Ready", "pod/engine-0", "--timeout=120s")

    assert stage.pod_uids(cluster) != before
    assert stage.backend.requests == requests


def test_pod_without_a_stateful_set_is_stopped(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    stage.start(cluster)
    stage.place(cluster).kubectl("delete", "statefulset/engine", "--cascade=orphan")
    persist(stage.backend.stop, cluster, cluster.nodes, epoch=stage.next_epoch())

    assert await_sight(stage.backend, cluster, lambda observed: not observed.running).brokers


# --- Ownership and fencing --------------------------------------------------------------------------------------------


def test_foreign_namespace_is_neither_used_nor_deleted(stage: KubernetesStage) -> None:
    desired = stage.desired()
    name = f"fp-{desired.cluster_id}"
    stage.cluster.kubectl("create", "namespace", name)
    try:
        for call in (
            lambda: stage.backend.observe(desired),
            lambda: stage.backend.start(desired, desired.nodes, epoch=stage.next_epoch()),
            lambda: stage.backend.stop(desired, desired.nodes, epoch=stage.next_epoch()),
            lambda: stage.backend.delete(desired.cluster_id, epoch=stage.next_epoch()),
        ):
            with pytest.raises(Permanent, match="not labelled as this cluster's"):
                call()
        left = stage.cluster.get("namespace", name)
        assert "deletionTimestamp" not in left["metadata"]
        assert stage.cluster.inside(name).get("statefulset")["items"] == []
    finally:
        stage.cluster.kubectl("delete", "namespace", name, "--wait=false")


def test_older_reconciliation_is_fenced_between_two_requests(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    """A newer reconciliation acts after the older one has checked the fence and read the StatefulSet."""
    stage.start(cluster)
    old, new = stage.next_epoch(), stage.next_epoch()
    slow_backend = KubernetesBackend(stage.settings)
    apply_all = slow_backend._apply_all

    def apply_late(*args: Any, **options: Any) -> Any:
        persist(stage.backend.start, replace(cluster, audience="newer"), cluster.nodes, epoch=new)
        return apply_all(*args, **options)

    slow_backend._apply_all = apply_late  # type: ignore[method-assign]
    with pytest.raises((Temporary, Fenced)):
        slow_backend.start(replace(cluster, audience="older"), cluster.nodes, epoch=old)
    annotations = stage.place(cluster).get("statefulset/engine")["spec"]["template"]["metadata"]["annotations"]
    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())

    assert annotations["flowplane.dev/digest"] == replace(cluster, audience="newer").digest


# --- Wait reasons -----------------------------------------------------------------------------------------------------


def test_unschedulable_pod_is_reported(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    huge = replace(cluster, size=replace(cluster.size, memory_mib=900_000))
    persist(stage.backend.start, huge, huge.nodes, epoch=stage.next_epoch())
    observed = await_sight(stage.backend, huge, lambda observed: "cannot be scheduled" in observed.waits_for)

    assert observed.waits_for.endswith(".")
    assert not observed.available


def test_blocked_namespace_deletion_reports_the_cause(stage: KubernetesStage) -> None:
    desired = stage.desired()
    persist(stage.backend.start, replace(desired), (), epoch=stage.next_epoch())
    namespace = stage.place(desired)
    namespace.kubectl("create", "configmap", "stuck")
    namespace.kubectl(
        "patch", "configmap/stuck", "--type=merge", "-p", '{"metadata":{"finalizers":["somebody.example/x"]}}'
    )
    try:
        assert not persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())
        observed = await_sight(stage.backend, desired, lambda observed: "somebody.example/x" in observed.waits_for)
    finally:
        namespace.kubectl("patch", "configmap/stuck", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')

    assert "cannot be deleted yet" in observed.waits_for
    assert eventually(
        lambda: persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch()), seconds=PATIENCE_SECONDS
    )
