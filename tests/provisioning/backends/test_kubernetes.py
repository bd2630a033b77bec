"""The Kubernetes backend on a real API server with simulated pods: a cluster's life, and whose it is."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from common.errors import Permanent, Temporary
from provisioning.backends.base import Find
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.kinds import OWNED
from provisioning.errors import Fenced
from provisioning.executor import execute
from provisioning.planner import plan
from provisioning.spec import DesiredCluster, Gateway, Lifecycle, ReleaseState
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import PATIENCE_SECONDS, await_sight, is_well, persist
from tests.provisioning.backends.kubernetes_stage import IMAGE, KEYS, NEXT, KubernetesStage, make_settings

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


def test_a_cluster_that_was_never_started_does_not_exist(stage: KubernetesStage) -> None:
    desired = stage.desired()
    for _ in range(2):
        sight = persist(stage.backend.observe, desired)
        assert (sight.exists, sight.running, sight.endpoint) == (False, False, None)
        assert sight.release is ReleaseState.READY
        # To stop or remove what is not there is success.
        persist(stage.backend.stop, desired, desired.nodes, epoch=stage.next_epoch())
        assert persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())


def test_starting_what_runs_changes_nothing_and_an_older_turn_is_refused(
    stage: KubernetesStage, cluster: DesiredCluster
) -> None:
    first = stage.start(cluster)
    before = stage.pod_uids(cluster)
    old, new = stage.next_epoch(), stage.next_epoch()
    persist(stage.another_backend().start, cluster, cluster.nodes, epoch=new)
    for call in (
        lambda: persist(stage.another_backend().start, cluster, cluster.nodes, epoch=old),
        lambda: persist(stage.another_backend().stop, cluster, cluster.nodes, epoch=old),
        lambda: persist(stage.another_backend().delete, cluster.cluster_id, epoch=old),
    ):
        with pytest.raises(Fenced):
            call()

    again = await_sight(stage.backend, cluster, is_well(cluster))
    assert stage.pod_uids(cluster) == before
    assert (first.restarts, again.restarts, again.broker(0).digest) == (1, 1, cluster.digest)


def test_a_suspended_cluster_keeps_its_volume_and_its_address(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    later = replace(cluster, audience=f"{cluster.cluster_id}/2", release=NEXT)
    before = stage.start(cluster)
    claim = stage.place(cluster).get("pvc/data-broker-0")["metadata"]["uid"]
    suspended = replace(cluster, lifecycle=Lifecycle.SUSPENDED)
    persist(stage.backend.stop, suspended, cluster.nodes, epoch=stage.next_epoch())
    stopped = await_sight(stage.backend, suspended, lambda sight: not sight.running)
    after = stage.start(later)

    assert (stopped.exists, stopped.last_exit) == (True, "")
    assert stage.place(cluster).get("pvc/data-broker-0")["metadata"]["uid"] == claim
    assert before.endpoint is not None
    assert after.endpoint is not None
    assert after.endpoint.grpc == before.endpoint.grpc
    assert (after.broker(0).digest, after.broker(0).release) == (later.digest, NEXT.version)


def test_a_removal_leaves_nothing_and_is_told_before(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    assert persist(stage.backend.belongings, cluster.cluster_id) == ()
    stage.start(cluster)
    belongings = set(persist(stage.backend.belongings, cluster.cluster_id))
    persist(stage.backend.delete, cluster.cluster_id, epoch=stage.next_epoch())
    gone = await_sight(stage.backend, cluster, lambda sight: not sight.exists)

    assert {f"Namespace fp-{cluster.cluster_id}", "Pod broker-0", "StatefulSet broker"} <= belongings
    assert (gone.brokers, gone.endpoint) == ((), None)
    assert persist(stage.backend.belongings, cluster.cluster_id) == ()


def test_a_worker_that_overslept_a_deletion_cannot_bring_the_cluster_back(stage: KubernetesStage) -> None:
    desired = stage.desired()
    old, new = stage.next_epoch(), stage.next_epoch()
    persist(stage.backend.delete, desired.cluster_id, epoch=new)

    with pytest.raises(Fenced):
        persist(stage.another_backend().start, desired, desired.nodes, epoch=old)
    # What it had begun it has to take back itself: nobody looks after the cluster any more.
    await_sight(stage.backend, desired, lambda sight: not sight.exists)


def test_whatever_is_in_the_region_is_in_the_inventory(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    card = {"name": "orders", "organization": "acorn", "release": cluster.release.version}
    persist(stage.backend.start, replace(cluster, card=card), cluster.nodes, epoch=stage.next_epoch())
    running = find(stage, cluster)
    persist(stage.backend.delete, cluster.cluster_id, epoch=stage.next_epoch())
    await_sight(stage.backend, cluster, lambda sight: not sight.exists)

    assert running is not None
    assert {**card, "audience": cluster.audience, "spec_generation": 1} == running.card
    assert running.epoch > 0
    assert running.since is not None
    assert running.since.tzinfo is not None
    assert all(part.endswith(".") for part in running.parts)
    assert find(stage, cluster) is None


def find(stage: KubernetesStage, desired: DesiredCluster) -> Find | None:
    """What the region's inventory says of a cluster."""
    found = persist(lambda: list(stage.backend.inventory()))
    return next((one for one in found if one.cluster_id == desired.cluster_id), None)


def test_the_register_is_what_was_written_last(stage: KubernetesStage) -> None:
    for content in ({"written": 1}, {"written": 2, "clusters": ["a", "b"]}):
        persist(stage.backend.write_register, content)
        assert persist(stage.another_backend().read_register) == content


def test_a_broker_comes_back_with_nothing_of_ours_at_work(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    """Guarantee: the region itself makes its pod again, with all that it needs from its own namespace."""
    place = stage.place(cluster)
    stage.start(cluster)
    before, requests = stage.pod_uids(cluster), stage.backend.requests
    place.kubectl("delete", "pod/broker-0", "--wait=true")
    place.kubectl("wait", "--for=create", "pod/broker-0", "--timeout=120s")
    place.kubectl("wait", "--for=condition=Ready", "pod/broker-0", "--timeout=120s")

    assert stage.pod_uids(cluster) != before
    assert stage.backend.requests == requests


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


def contents(stage: KubernetesStage, desired: DesiredCluster) -> dict[str, Any]:
    """All that anybody has written into a cluster's namespace, and what it says of itself."""
    place = stage.place(desired)
    found = [*place.get(KINDS)["items"], place.cluster.get("namespace", place.name)]
    return {
        f"{one['kind']}/{one['metadata']['name']}": (
            one["metadata"].get("labels"), one["metadata"].get("annotations"), one.get("spec"), one.get("data"),
        )
        for one in found
    }  # fmt: skip


KINDS = ",".join(("pods", "persistentvolumeclaims", *(kind.plural for kind in OWNED)))
LEFT_ALONE = "which Flowplane does not manage: it is left as it is"


def test_an_engine_of_a_release_that_is_not_managed_is_left_as_it_is(stage: KubernetesStage) -> None:
    """Guarantee: what ran before Flowplane had an engine of its own runs on; nothing changes, removes or reports it."""
    desired = stage.desired()
    place = stage.place(desired)
    stage.start(desired)
    # As an earlier Flowplane has noted it.
    place.cluster.kubectl("annotate", "namespace", place.name, 'flowplane.dev/card={"release": "8.5.8"}', "--overwrite")
    try:
        before = contents(stage, desired)
        for call in (
            lambda: persist(stage.backend.observe, desired),
            lambda: persist(stage.backend.start, desired, desired.nodes, epoch=stage.next_epoch()),
            lambda: persist(stage.backend.start, desired, (), epoch=stage.next_epoch()),
            lambda: persist(stage.backend.stop, desired, desired.nodes, epoch=stage.next_epoch()),
            lambda: persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch()),
        ):
            with pytest.raises(Permanent, match=LEFT_ALONE):
                call()
        persist(stage.another_backend().publish_keys, {"keys": []})
        persist(stage.another_backend().publish_keys, KEYS)

        assert find(stage, desired) is None
        assert contents(stage, desired) == before
    finally:
        place.cluster.kubectl("delete", "namespace", place.name, "--wait=false")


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
    annotations = stage.place(cluster).get("statefulset/broker")["spec"]["template"]["metadata"]["annotations"]
    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())

    assert annotations["flowplane.dev/digest"] == replace(cluster, audience="newer").digest


# --- gateways of their own --------------------------------------------------------------------------------------------


def fulfil(stage: KubernetesStage, desired: DesiredCluster) -> None:
    """Do what the planner says until it says that nothing is left to do."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (action := plan(desired, persist(stage.backend.observe, desired))) is not None:
        assert time.monotonic() < deadline, action
        with suppress(Temporary):
            execute(action, stage.backend, desired, epoch=stage.next_epoch())
        time.sleep(0.2)


def gateways(stage: KubernetesStage, desired: DesiredCluster) -> set[str]:
    """What the gateways that are there, going ones included, were started with."""
    pods = stage.place(desired).get("pods", "-l", "app.kubernetes.io/component=gateway")["items"]
    return {one["metadata"]["annotations"]["flowplane.dev/digest"] for one in pods}


def test_a_revocation_is_over_when_no_gateway_from_before_is_left(stage: KubernetesStage) -> None:
    """Guarantee: not when the brokers have changed: a gateway takes what it was started with until its very end."""
    before = stage.desired(gateway=Gateway.STANDALONE)
    after = replace(before, audience=f"{before.cluster_id}/2")
    try:
        fulfil(stage, before)
        first = gateways(stage, before)
        fulfil(stage, after)
        second = gateways(stage, before)
        fulfil(stage, replace(after, lifecycle=Lifecycle.SUSPENDED))
        last = gateways(stage, before)
    finally:
        persist(stage.backend.delete, before.cluster_id, epoch=stage.next_epoch())

    assert (first, second, last) == ({before.digest}, {after.digest}, set())


# --- what is waited for -----------------------------------------------------------------------------------------------


def test_a_node_that_has_no_room_is_said(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    huge = replace(cluster, size=replace(cluster.size, memory_mib=900_000))
    persist(stage.backend.start, huge, huge.nodes, epoch=stage.next_epoch())
    sight = await_sight(stage.backend, huge, lambda sight: "finds no node with room for it" in sight.waits_for)

    assert sight.waits_for.endswith(".")
    assert not sight.available


@pytest.mark.chaos
def test_an_image_that_a_node_cannot_have_is_said(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    """On the real node, which looks for it: a simulated one runs whatever it is told to."""
    values = {**stage.settings.values, "scheduling": {}, "image": {"pullPolicy": "Never"}}
    backend = KubernetesBackend(replace(stage.settings, values=values))
    persist(backend.start, cluster, cluster.nodes, epoch=stage.next_epoch())
    sight = await_sight(backend, cluster, lambda sight: "waits for the engine's image" in sight.waits_for)

    assert f"{IMAGE}:{cluster.release.version}" in sight.waits_for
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
