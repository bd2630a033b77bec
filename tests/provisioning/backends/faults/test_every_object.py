"""Manual edits and deletions of managed objects are repaired, and third-party additions are kept.

test_kubernetes_objects.py edits each common kind. These tests cover every object of a cluster that has all kinds.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from provisioning.backends.kubernetes.objects.kinds import INGRESS, OWNED
from provisioning.domain.spec import DesiredCluster
from provisioning.planner import RepairDrift, next_action
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.contract import await_observed, with_retries
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.backends.kubernetes_harness import make_settings

pytestmark = [pytest.mark.kubernetes]
THIRD_PARTY_KEY = "other.example/note"
OWNERSHIP_LABELS = ("app.kubernetes.io/managed-by", "flowplane.dev/cluster")


@pytest.fixture(scope="module")
def direct_region(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> DirectRegion:
    """A region whose clusters have every kind of object that the testbed serves."""
    settings = make_settings(kubernetes, tmp_path_factory.mktemp("by-hand"))
    return DirectRegion(kubernetes, replace(settings, values={**settings.values, "edge": {"kind": "ingress"}}))


@pytest.fixture(scope="module")
def cluster(direct_region: DirectRegion) -> Iterator[DesiredCluster]:
    """A cluster behind an Ingress. Each test leaves it converged."""
    desired = direct_region.desired()
    direct_region.harness.start(desired)
    yield desired
    direct_region.remove(desired)


@pytest.fixture(autouse=True)
def steady(direct_region: DirectRegion, cluster: DesiredCluster) -> Iterator[None]:
    """Assert that the cluster is converged before and after each test, and still has the same pod."""
    direct_region.await_steady(cluster)
    before = direct_region.harness.pod_uids(cluster)
    yield
    direct_region.await_steady(cluster)
    assert direct_region.harness.pod_uids(cluster) == before


def repair(direct_region: DirectRegion, cluster: DesiredCluster) -> None:
    """Wait until drift is detected, then repair it. A fresh backend avoids the repair limit."""
    await_observed(
        direct_region.harness.backend, cluster, lambda observed: next_action(cluster, observed) == RepairDrift()
    )
    with_retries(direct_region.harness.another_backend().repair, cluster, fencing_token=direct_region.next_token())


def test_the_cluster_has_objects_of_every_kind(direct_region: DirectRegion, cluster: DesiredCluster) -> None:
    """This ensures that a kind added to the chart is also covered here."""
    kinds = {name.partition("/")[0] for name in direct_region.rendered(cluster)}

    assert kinds == {kind.name for kind in (*OWNED, INGRESS)}


def test_each_deleted_object_is_recreated(direct_region: DirectRegion, cluster: DesiredCluster) -> None:
    """No other object is recreated."""
    for name in direct_region.rendered(cluster):
        before = direct_region.uids(cluster)
        direct_region.namespace(cluster).kubectl("delete", name, "--cascade=orphan", "--wait=true")
        repair(direct_region, cluster)
        after = direct_region.uids(cluster)

        assert after.keys() == before.keys()
        assert {key for key, uid in after.items() if uid != before[key]} == {name}
        assert direct_region.harness.backend.observe(cluster).drift == ""


def test_removed_ownership_labels_are_restored(direct_region: DirectRegion, cluster: DesiredCluster) -> None:
    """An object without its labels is relabelled, not duplicated or deleted."""
    before = direct_region.uids(cluster)
    direct_region.namespace(cluster).kubectl(
        "label", *direct_region.rendered(cluster), *(f"{label}-" for label in OWNERSHIP_LABELS)
    )
    repair(direct_region, cluster)

    assert direct_region.uids(cluster) == before


@pytest.mark.chaos
def test_third_party_additions_are_not_drift_and_survive_a_repair(
    direct_region: DirectRegion, cluster: DesiredCluster
) -> None:
    namespace, names = direct_region.namespace(cluster), direct_region.rendered(cluster)
    namespace.kubectl("annotate", *names, f"{THIRD_PARTY_KEY}=kept")
    namespace.kubectl("label", *names, f"{THIRD_PARTY_KEY}=kept")
    for name in names:
        direct_region.patch(cluster, name, {"metadata": {"finalizers": ["other.example/x"]}})
    direct_region.patch(cluster, "configmap/token-keys", {"data": {"theirs": "kept"}})
    try:
        assert direct_region.harness.backend.observe(cluster).drift == ""
        namespace.edit("service/gateway", lambda obj: obj["spec"]["selector"].update(matches="nothing"))
        namespace.edit("networkpolicy/default-deny", lambda obj: obj["spec"].update(ingress=[{}]))
        repair(direct_region, cluster)
        found = namespace.get(*names)["items"]
        for obj in found:
            metadata = obj["metadata"]
            assert metadata["annotations"][THIRD_PARTY_KEY] == metadata["labels"][THIRD_PARTY_KEY] == "kept"
            assert "other.example/x" in metadata["finalizers"]
        assert namespace.get("configmap/token-keys")["data"]["theirs"] == "kept"
    finally:
        for name in names:
            direct_region.patch(cluster, name, {"metadata": {"finalizers": None}})


CONTAINER = ("spec", "template", "spec", "containers", 0)
# Each of these lists is one value: an extra port, variable or volume changes what the object does.
ADDITIONS: dict[str, tuple[str, tuple[str | int, ...], dict[str, Any]]] = {
    "a port": ("service/gateway", ("spec", "ports"), {"name": "theirs", "port": 4242}),
    "a variable": ("statefulset/engine", (*CONTAINER, "env"), {"name": "THEIRS", "value": "1"}),
    "a container": (
        "statefulset/engine",
        CONTAINER[:-1],
        {"name": "theirs", "image": "localhost/tools:testbed", "securityContext": {"runAsNonRoot": True}},
    ),
    "a rule": ("ingress/grpc", ("spec", "rules"), {"host": "theirs.example"}),
}


@pytest.mark.chaos
@pytest.mark.parametrize("addition", ADDITIONS)
def test_entries_added_to_a_managed_list_are_removed(
    direct_region: DirectRegion, cluster: DesiredCluster, addition: str
) -> None:
    """One repair must be enough, although server-side apply alone keeps other managers' entries."""
    name, path, added = ADDITIONS[addition]
    namespace = direct_region.namespace(cluster)
    before = namespace.get(name)
    namespace.edit(name, lambda obj: part_of(obj, path).append(added))
    repair(direct_region, cluster)
    after = namespace.get(name)

    assert part_of(after, path) == part_of(before, path)
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert direct_region.harness.backend.observe(cluster).drift == ""


def part_of(found: Any, path: tuple[str | int, ...]) -> Any:
    for step in path:
        found = found[step]
    return found


@pytest.mark.parametrize(
    ("name", "change"),
    [
        ("ingress/grpc", lambda obj: obj["spec"]["rules"][0].update(host="theirs.example")),
    ],
)
def test_edit_of_an_optional_kind_is_reverted(
    direct_region: DirectRegion, cluster: DesiredCluster, name: str, change: Callable[[Any], object]
) -> None:
    namespace = direct_region.namespace(cluster)
    before = namespace.get(name)
    namespace.edit(name, change)
    repair(direct_region, cluster)

    assert namespace.get(name)["spec"] == before["spec"]


@pytest.mark.parametrize(
    "labels",
    [
        {"pod-security.kubernetes.io/enforce": "privileged"},
        {"pod-security.kubernetes.io/enforce": None},
        {"pod-security.kubernetes.io/warn": None, "app.kubernetes.io/instance": "another"},
    ],
    ids=["opened", "without", "others"],
)
def test_changed_namespace_labels_are_restored(
    direct_region: DirectRegion, cluster: DesiredCluster, labels: dict[str, str | None]
) -> None:
    """These labels set the pod security level, so Flowplane manages them. Third-party labels are kept."""
    name = f"fp-{cluster.cluster_id}"
    before = direct_region.cluster.get("namespace", name)["metadata"]["labels"]
    change = {"metadata": {"labels": {**labels, THIRD_PARTY_KEY: "kept"}}}
    direct_region.cluster.kubectl("patch", "namespace", name, "--type=merge", "-p", json.dumps(change))
    repair(direct_region, cluster)

    assert direct_region.cluster.get("namespace", name)["metadata"]["labels"] == {**before, THIRD_PARTY_KEY: "kept"}
