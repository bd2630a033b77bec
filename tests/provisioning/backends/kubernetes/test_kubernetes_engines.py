"""Kubernetes-specific behaviour with real engines in pods, beyond the shared contract tests."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from provisioning.backends.engine.access import encode_revocations
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.kubernetes import reservation, sleep
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.left_revocations import REVOCATIONS
from provisioning.backends.kubernetes.objects.names import WAKE_AT, WAKE_RETRIED
from provisioning.domain.spec import DesiredCluster, DesiredData, Lifecycle
from provisioning.errors import NoCapacity, ReleaseUnavailable
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import await_observed, with_retries
from tests.provisioning.backends.contract_harnesses import BROKEN, back_up, client, new_cluster, reconcile_fully
from tests.provisioning.backends.kubernetes_harness import NEXT, KubernetesHarness, real_region
from tests.provisioning.backends.tokens import EngineClient

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def harness(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubernetesHarness]:
    with real_region(kubernetes, tmp_path_factory.mktemp("region")) as region:
        yield KubernetesHarness(region, kubernetes)


@pytest.fixture(scope="module")
def cluster(harness: KubernetesHarness) -> Iterator[DesiredCluster]:
    """A serving cluster with process instance 1 waiting."""
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        with client(harness, desired) as engine:
            engine.deploy()
            engine.create(1)
        yield desired


def test_a_missing_image_is_named(harness: KubernetesHarness) -> None:
    with new_cluster(harness, release=BROKEN) as desired:
        with_retries(harness.backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
        observed = await_observed(
            harness.backend, desired, lambda observed: "is waiting for its image" in observed.waits_for
        )

    assert f"{harness.settings.image}:{BROKEN.version}" in observed.waits_for
    assert not observed.available


def test_a_pod_starts_with_the_revocations_that_were_left_for_it(harness):
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        reconcile_fully(harness, replace(desired, lifecycle=Lifecycle.SUSPENDED))

        harness.backend.leave_revocations(desired.cluster_id, encode_revocations([("version-9", 1)]))

        reconcile_fully(harness, desired)
        observed = harness.backend.observe(desired)
        assert (observed.node(0).revoked_below_version, observed.drift) == (9, "")


@pytest.fixture(scope="module")
def pending(harness):
    """A cluster whose pod fits no machine."""
    with new_cluster(harness, size=replace(harness.desired().size, memory_mib=2**21)) as desired:
        with_retries(harness.backend.start, desired, desired.node_ids, fencing_token=harness.next_token())
        await_observed(harness.backend, desired, lambda observed: "no room" in observed.waits_for)
        yield desired


def test_a_pending_pod_gets_the_revocations_that_are_left_for_it(harness, pending):
    content = encode_revocations([("version-9", 1)])
    before = harness.pod_uids(pending)

    harness.backend.leave_revocations(pending.cluster_id, content)

    assert harness.namespace(pending).get("pod/engine-0")["metadata"]["annotations"][REVOCATIONS] == content
    assert harness.pod_uids(pending) == before


def test_an_overdue_wake_reports_that_no_room_is_left_for_it(harness, pending, monkeypatch):
    monkeypatch.setattr(sleep, "MAX_WAKE_SECONDS", -60)

    harness.namespace(pending).kubectl("annotate", "statefulset/engine", f"{WAKE_AT}=1")

    assert eventually(lambda: harness.backend.observe(pending).sleep.lacks_room)


def test_a_wake_that_a_quota_refuses_lacks_room_until_the_quota_is_gone(harness, pending):
    namespace = harness.namespace(pending)
    namespace.kubectl("annotate", "statefulset/engine", f"{WAKE_AT}=1")
    namespace.kubectl("scale", "statefulset/engine", "--replicas=0")
    namespace.kubectl("create", "quota", "platform", "--hard=pods=0")
    assert eventually(lambda: not namespace.get("pods")["items"] and namespace.get("quota/platform").get("status"))

    harness.backend.wake(pending, fencing_token=harness.next_token())

    assert eventually(lambda: harness.backend.observe(pending).sleep.lacks_room)
    harness.backend.wake(pending, fencing_token=harness.next_token())
    assert WAKE_RETRIED in namespace.get("statefulset/engine")["metadata"]["annotations"]
    namespace.kubectl("delete", "quota/platform")
    assert eventually(lambda: namespace.get("pods")["items"])


def test_a_restart_is_proved_possible_while_the_engine_serves(harness, monkeypatch):
    def reserve(desired):
        return harness.backend.reserve(desired, [0], fencing_token=harness.next_token())

    def placeholders():
        return harness.namespace(small).get("pod", "-l", "app.kubernetes.io/component=reservation")["items"]

    with new_cluster(harness) as small:
        reconcile_fully(harness, small)
        before = harness.pod_uids(small)
        assert not reserve(replace(small, requested_restarts=1))

        huge = replace(small, size=replace(small.size, memory_mib=2**21))
        assert eventually(lambda: "finds room" in reserve(huge) and len(placeholders()) == 2)
        with monkeypatch.context() as patch, pytest.raises(NoCapacity):  # noqa: PT012
            patch.setattr(reservation, "WAIT_SECONDS", -60)
            reserve(huge)
        monkeypatch.setattr(reservation, "PULL_SECONDS", 0)
        with pytest.raises(ReleaseUnavailable):
            eventually(lambda: not reserve(replace(small, release=BROKEN)))
        reconcile_fully(harness, small)
        assert eventually(lambda: not placeholders())

        assert eventually(lambda: not reserve(replace(small, release=NEXT)))
        larger = replace(small, size=replace(small.size, memory_mib=768))
        assert reserve(larger)
        assert eventually(lambda: not reserve(larger))
        assert harness.pod_uids(small) == before
        reconcile_fully(harness, larger)
        harness.backend.end_reservation(larger, fencing_token=harness.next_token())

        observed = harness.backend.observe(larger)
        assert (observed.available, observed.has_reservation, observed.drift, placeholders()) == (True, False, "", [])


def test_clients_can_connect_again_after_drift_is_repaired(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    def is_reached() -> bool:
        token = harness.issuer.token(cluster.audience)
        with EngineClient(f"{cluster.host_name}:443", harness.settings.ca_cert, token) as engine:
            return engine.probe(token, seconds=2) == "OK"

    before = harness.pod_uids(cluster)
    assert eventually(is_reached)
    harness.namespace(cluster).edit("service/gateway", lambda obj: obj["spec"]["selector"].update(matches="nothing"))
    assert eventually(lambda: not is_reached())
    checking = KubernetesBackend(replace(harness.settings, checks_edge=True))
    assert "accepts no connections" in checking.observe(cluster).client_failure

    repair(harness, cluster)

    assert eventually(is_reached)
    assert not checking.observe(cluster).client_failure
    assert harness.pod_uids(cluster) == before


@pytest.mark.parametrize(
    ("setting", "status"),
    [
        (f"DISK_RESERVE={2**40}", NodeStatus.DISK_LOW),
        pytest.param("MEMORY_LIMIT=10", NodeStatus.MEMORY_FULL, marks=pytest.mark.chaos),
    ],
)
def test_a_shortage_is_described_and_workers_still_reach_the_engine(
    harness: KubernetesHarness, cluster: DesiredCluster, setting: str, status: NodeStatus
) -> None:
    namespace = harness.namespace(cluster)
    namespace.kubectl("set", "env", "statefulset/engine", f"FLOWPLANE_ENGINE_{setting}")
    namespace.delete_pod("engine-0")
    observed = await_observed(harness.backend, cluster, lambda observed: observed.waits_for == status.message)
    repair(harness, cluster)

    assert not observed.available
    with client(harness, cluster) as engine:
        assert engine.list_waiting() == {1}


def test_deleted_claim_is_reported_and_a_backup_restores_the_data(harness: KubernetesHarness) -> None:
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        with client(harness, desired) as engine:
            engine.deploy()
            engine.create(1)
        backup = back_up(harness, desired, 1)

        harness.namespace(desired).kubectl("delete", "pvc/data-engine-0", "pod/engine-0")
        assert not await_observed(harness.backend, desired, lambda observed: bool(observed.damage)).available

        restored = replace(desired, data=DesiredData(1, backup))
        reconcile_fully(harness, restored)
        with client(harness, restored) as engine:
            assert engine.list_waiting() == {1}


def repair(harness: KubernetesHarness, cluster: DesiredCluster) -> None:
    await_observed(harness.backend, cluster, lambda observed: bool(observed.drift))
    with_retries(harness.backend.repair, cluster, fencing_token=harness.next_token())
