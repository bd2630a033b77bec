"""A cluster's objects in its region: whatever somebody does to them is undone, and what others add stays theirs."""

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
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Compare a cluster that does not come up without waiting half a minute first, and repair any number of times."""
    monkeypatch.setattr("provisioning.backends.kubernetes.healing.MAX_HEALS", 1000)
    monkeypatch.setattr("provisioning.backends.kubernetes.observe.LATE_SECONDS", 0.0)
    monkeypatch.setattr("provisioning.backends.kubernetes.look.COMPARE_LATE_SECONDS", 0.0)


@pytest.fixture(scope="module")
def stage(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesStage:
    return KubernetesStage(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


@pytest.fixture(scope="module")
def cluster(stage: KubernetesStage) -> Iterator[DesiredCluster]:
    """A cluster that is well; each test leaves it so."""
    desired = stage.desired()
    stage.start(desired)
    yield desired
    persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())


def test_a_first_start_costs_about_one_request_for_each_object(stage: KubernetesStage) -> None:
    desired = stage.desired()
    backend = stage.another_backend()
    backend.observe(desired)
    began = time.monotonic()
    backend.start(desired, desired.nodes, epoch=stage.next_epoch())
    applied_seconds = time.monotonic() - began
    requests = backend.requests
    await_sight(stage.backend, desired, is_well(desired))
    ready_seconds = time.monotonic() - began
    wished = Charts(stage.settings).kinds(Wish(desired, 1))
    objects = len(wished) + 1

    def look() -> int:
        """The requests of a look that finds all well; one that misses an answer asks more."""
        before = backend.requests
        if not is_well(desired)(backend.observe(desired)):
            raise Temporary("not well")
        return backend.requests - before

    look_requests = persist(look)
    print(f"\n{requests} requests for {objects} objects in {applied_seconds:.2f} s; ready after {ready_seconds:.1f} s")
    print(f"a look at a steady cluster: {look_requests} requests")
    persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())

    assert requests / objects <= 1.5
    assert look_requests == LOOK_REQUESTS


def test_a_steady_cluster_stands_as_wished(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    sight = await_sight(stage.backend, cluster, lambda sight: plan(cluster, sight) is None)

    assert sight.entrance is None


@pytest.mark.parametrize("name", EDITS)
@pytest.mark.parametrize("deed", ["edited", pytest.param("deleted", marks=pytest.mark.chaos)])
def test_whatever_somebody_does_to_an_object_is_undone(
    stage: KubernetesStage, cluster: DesiredCluster, name: str, deed: str
) -> None:
    place = stage.place(cluster)
    before = place.get(name)
    uids = stage.pod_uids(cluster)
    if deed == "edited":
        place.edit(name, EDITS[name])
    elif name == "statefulset/engine":
        place.kubectl("delete", name, "--cascade=orphan", "--wait=true")
    else:
        place.kubectl("delete", name, "--wait=true")
    sight = await_sight(stage.backend, cluster, lambda sight: plan(cluster, sight) == StartEngine(()))

    assert sight.entrance is False
    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())
    await_sight(stage.backend, cluster, lambda sight: is_well(cluster)(sight) and plan(cluster, sight) is None)
    if name != "secret/engine-tls":
        assert place.get(name).get("spec") == before.get("spec") or deed == "deleted"
        assert place.get(name).get("data") == before.get("data")
    assert stage.pod_uids(cluster) == uids


def test_what_others_add_is_theirs_and_what_is_not_wished_goes(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    place = stage.place(cluster)
    place.kubectl("annotate", "service/gateway", "somebody.example/note=kept")
    assert persist(stage.backend.observe, cluster).entrance is None
    labels = ("app.kubernetes.io/managed-by=flowplane", f"flowplane.dev/cluster={cluster.cluster_id}")
    place.kubectl("create", "configmap", "left-over")
    place.kubectl("label", "configmap/left-over", *labels)
    place.kubectl("create", "configmap", "foreign")
    await_sight(stage.backend, cluster, lambda sight: sight.entrance is False)

    persist(stage.backend.start, cluster, (), epoch=stage.next_epoch())

    names = {one["metadata"]["name"] for one in place.get("configmap")["items"]}
    assert "left-over" not in names
    assert "foreign" in names
    assert "somebody.example/note" in place.get("service/gateway")["metadata"]["annotations"]
    assert persist(stage.backend.observe, cluster).entrance is None


def test_the_watch_tells_when_a_pod_or_an_object_changes(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    place = stage.place(cluster)
    labelled_at: list[float] = []

    def label() -> None:
        place.kubectl("label", "pod/engine-0", f"a.example/b=v{time.time():.0f}", "--overwrite")
        labelled_at.append(time.monotonic())

    with follow(stage.another_backend(), cluster.cluster_id, label) as changes:
        told_at = await_change(changes, cluster.cluster_id, lambda: bool(labelled_at))
    assert told_at - labelled_at[0] < NOTICE_SECONDS


def test_what_others_note_on_a_rule_stays_when_it_is_put_right(stage: KubernetesStage, cluster: DesiredCluster) -> None:
    place = stage.place(cluster)
    before = place.get("networkpolicy/default-deny")
    place.kubectl("annotate", "networkpolicy/default-deny", "somebody.example/note=kept")
    open_it = {"spec": {"podSelector": {"matchLabels": {"a": "b"}}}}
    place.kubectl("patch", "networkpolicy/default-deny", "--type=merge", "-p", json.dumps(open_it))

    persist(stage.another_backend().start, cluster, (), epoch=stage.next_epoch())

    after = place.get("networkpolicy/default-deny")
    assert after["spec"] == before["spec"]
    assert after["metadata"]["annotations"]["somebody.example/note"] == "kept"
    assert after["metadata"]["uid"] == before["metadata"]["uid"]


def test_what_the_regions_edge_needs_is_made_watched_and_pruned(stage: KubernetesStage) -> None:
    backend = behind(stage, "ingress")
    desired = without_room(stage)
    place = stage.place(desired)
    labels = {"app.kubernetes.io/managed-by": "flowplane", "flowplane.dev/cluster": str(desired.cluster_id)}
    persist(backend.start, desired, (), epoch=stage.next_epoch())
    try:
        made = place.get("ingress/grpc")
        left_over = {**made, "metadata": {"name": "left-over", "labels": labels}}
        changes = Watch(backend._api, (INGRESS,), lambda _: None).run()
        assert next(changes) == desired.cluster_id
        place.kubectl("create", "-f", "-", objects=json.dumps(left_over))
        assert next(changes) == desired.cluster_id
        changes.close()
        persist(backend.start, desired, (), epoch=stage.next_epoch())

        assert made["spec"]["rules"][0]["host"] == desired.host_name
        assert [one["metadata"]["name"] for one in place.get("ingress")["items"]] == ["grpc"]
        # Another edge is chosen for the region; what the former one needed must not lead clients here any more. It is
        # found by the loop, which lists no kind that nobody asks for.
        after = behind(stage, "none")
        await_sight(after, desired, lambda sight: plan(desired, sight) == StartEngine(()))
        persist(after.start, desired, (), epoch=stage.next_epoch())
        assert place.get("ingress")["items"] == []
    finally:
        persist(backend.delete, desired.cluster_id, epoch=stage.next_epoch())


def behind(stage: KubernetesStage, edge: str) -> KubernetesBackend:
    """The same region with another edge."""
    return KubernetesBackend(replace(stage.settings, values={**stage.settings.values, "edge": {"kind": edge}}))


def without_room(stage: KubernetesStage) -> DesiredCluster:
    """A cluster that no node has room for, so that nothing of it runs."""
    return stage.desired(size=replace(stage.desired().size, memory_mib=900_000))


def test_behind_ports_of_the_node_each_cluster_is_reached_under_its_own(stage: KubernetesStage) -> None:
    desired = stage.desired()
    backend = behind(stage, "nodePort")
    persist(backend.start, desired, desired.nodes, epoch=stage.next_epoch())
    try:
        sight = await_sight(backend, desired, is_well(desired))
        ports = stage.place(desired).get("service/gateway")["spec"]["ports"]
    finally:
        persist(backend.delete, desired.cluster_id, epoch=stage.next_epoch())

    assert sight.endpoint is not None
    host, _, port = sight.endpoint.grpc.partition(":")
    assert host == desired.host_name
    assert {int(port)} == {one["nodePort"] for one in ports if one["name"] == "grpc"}


def test_what_an_engine_that_does_not_come_up_lacks_is_made_again(stage: KubernetesStage) -> None:
    """What is missing may be what keeps it down; and without the policy anybody may call."""
    desired = without_room(stage)
    place = stage.place(desired)
    persist(stage.backend.start, desired, desired.nodes, epoch=stage.next_epoch())
    try:
        await_sight(stage.backend, desired, lambda sight: plan(desired, sight) == Wait(StepKind.AWAIT_HEALTHY))
        place.kubectl("delete", "networkpolicy/default-deny", "service/engines", "--wait=true")
        await_sight(stage.backend, desired, lambda sight: plan(desired, sight) == StartEngine(()))
        mender = stage.another_backend()
        persist(mender.start, desired, (), epoch=stage.next_epoch())
        # Its first look compares all: nothing differs for the sole reason that no pod is ready.
        assert persist(mender.observe, desired).entrance is None
        assert place.get("networkpolicy/default-deny")["spec"]["podSelector"] == {}
        assert place.get("service/engines")["spec"]["clusterIP"] == "None"
    finally:
        persist(stage.backend.delete, desired.cluster_id, epoch=stage.next_epoch())
