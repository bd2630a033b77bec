"""The Kubernetes backend on a real API server with simulated pods: a cluster's life, and whose it is."""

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
    """A cluster of this test's own, removed afterwards."""
    desired = stage.desired()
    yield desired
    persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())


# --- a cluster's life -------------------------------------------------------------------------------------------------


def test_a_removal_leaves_nothing_and_is_told_before(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    assert persist(stage.backend.belongings, cluster.cluster_id) == ()
    stage.start(cluster)
    belongings = set(persist(stage.backend.belongings, cluster.cluster_id))
    persist(stage.backend.delete, cluster.cluster_id, epoch=stage.next_epoch())
    gone = await_sight(stage.backend, cluster, lambda sight: not sight.exists)

    assert {f"Namespace fp-{cluster.cluster_id}", "Pod engine-0", "StatefulSet engine"} <= belongings
    assert (gone.brokers, gone.endpoint) == ((), None)
    assert persist(stage.backend.belongings, cluster.cluster_id) == ()


def test_an_engine_comes_back_with_nothing_of_ours_at_work(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    """Guarantee: the region itself makes its pod again, with all that it needs from its own namespace."""
    place = stage.place(cluster)
    stage.start(cluster)
    before, requests = stage.pod_uids(cluster), stage.backend.requests
    place.kubectl("delete", "pod/engine-0", "--wait=true")
    place.kubectl("wait", "--for=create", "pod/engine-0", "--timeout=120s")
    place.kubectl("wait", "--for=condition=Ready", "pod/engine-0", "--timeout=120s")

    assert stage.pod_uids(cluster) != before
    assert stage.backend.requests == requests


def test_a_pod_that_has_lost_its_stateful_set_is_stopped_too(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    stage.start(cluster)
    stage.place(cluster).kubectl("delete", "statefulset/engine", "--cascade=orphan")
    persist(stage.backend.stop, cluster, cluster.nodes, epoch=stage.next_epoch())

    assert await_sight(stage.backend, cluster, lambda sight: not sight.running).brokers


# --- whose it is ------------------------------------------------------------------------------------------------------


def test_a_foreign_namespace_is_neither_used_nor_removed(stage: KubernetesStage) -> None:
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
            with pytest.raises(Permanent, match="not this cluster's"):
                call()
        left = stage.cluster.get("namespace", name)
        assert "deletionTimestamp" not in left["metadata"]
        assert stage.cluster.inside(name).get("statefulset")["items"] == []
    finally:
        stage.cluster.kubectl("delete", "namespace", name, "--wait=false")


def test_whoever_overslept_comes_too_late_even_between_two_requests(
    stage: KubernetesStage, cluster: DesiredCluster
) -> None:
    """The older turn has looked at the fence and read the StatefulSet; a newer one acts; then the older goes on."""
    stage.start(cluster)
    old, new = stage.next_epoch(), stage.next_epoch()
    sleeper = KubernetesBackend(stage.settings)
    lay_down = sleeper._lay_down

    def overslept(*args: Any, **options: Any) -> Any:
        persist(stage.backend.start, replace(cluster, audience="newer"), cluster.nodes, epoch=new)
        return lay_down(*args, **options)

    sleeper._lay_down = overslept  # type: ignore[method-assign]
    with pytest.raises((Temporary, Fenced)):
        sleeper.start(replace(cluster, audience="older"), cluster.nodes, epoch=old)
    annotations = stage.place(cluster).get("statefulset/engine")["spec"]["template"]["metadata"]["annotations"]
    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())

    assert annotations["flowplane.dev/digest"] == replace(cluster, audience="newer").digest


# --- what is waited for -----------------------------------------------------------------------------------------------


def test_a_node_that_has_no_room_is_said(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    huge = replace(cluster, size=replace(cluster.size, memory_mib=900_000))
    persist(stage.backend.start, huge, huge.nodes, epoch=stage.next_epoch())
    sight = await_sight(stage.backend, huge, lambda sight: "finds no node with room for it" in sight.waits_for)

    assert sight.waits_for.endswith(".")
    assert not sight.available


def test_a_namespace_that_does_not_go_says_why(stage: KubernetesStage) -> None:
    desired = stage.desired()
    persist(stage.backend.start, replace(desired), (), epoch=stage.next_epoch())
    place = stage.place(desired)
    place.kubectl("create", "configmap", "stuck")
    place.kubectl(
        "patch", "configmap/stuck", "--type=merge", "-p", '{"metadata":{"finalizers":["somebody.example/x"]}}'
    )
    try:
        assert not persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())
        sight = await_sight(stage.backend, desired, lambda sight: "somebody.example/x" in sight.waits_for)
    finally:
        place.kubectl("patch", "configmap/stuck", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')

    assert "cannot be removed yet" in sight.waits_for
    assert eventually(
        lambda: persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch()), seconds=PATIENCE_SECONDS
    )
