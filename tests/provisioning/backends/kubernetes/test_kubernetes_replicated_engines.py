"""The life of a replicated cluster with real engines in pods, under the chart's network policies."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from provisioning.domain.spec import DesiredCluster, DesiredData
from provisioning.planner import StopEngine
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import TIMEOUT_SECONDS, await_observed, converge, with_retries
from tests.provisioning.backends.contract_harnesses import BROKEN, back_up, new_cluster, reconcile_fully, suspend
from tests.provisioning.backends.kubernetes_harness import (
    FIRST,
    NEXT,
    REPLICATED,
    KubernetesHarness,
    real_region,
    with_nodes,
)
from tests.provisioning.backends.kubernetes_load import RetryingClient, steady_load

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine, pytest.mark.timeout(1500)]

LOG_PORTS = {"4222", "6222"}
# Prints those of a host's ports that accept a connection.
PROBE = """
for port in "${@:2}"; do
  (timeout 2 bash -c "exec 3<>/dev/tcp/$1/$port" 2>/dev/null && echo "$port") &
done
wait
"""


@pytest.fixture
def harness(kubernetes: Kubernetes, tmp_path: Path) -> Iterator[KubernetesHarness]:
    with real_region(kubernetes, tmp_path) as region:
        yield KubernetesHarness(region, kubernetes)


@contextmanager
def client(harness: KubernetesHarness, desired: DesiredCluster) -> Iterator[RetryingClient]:
    token = harness.issuer.token(desired.audience, lifetime_seconds=3600)
    with RetryingClient(f"{desired.host_name}:443", harness.settings.ca_cert, token) as engine:
        assert isinstance(engine, RetryingClient)
        yield engine


def test_no_acknowledged_instance_is_lost_in_a_clusters_life(harness: KubernetesHarness) -> None:
    with new_cluster(harness, size=REPLICATED) as desired:
        namespace = harness.namespace(desired)
        reconcile_fully(harness, desired)
        assert_log_ports_are_private(harness, desired)

        with client(harness, desired) as engine:
            engine.deploy()
            with steady_load(engine) as load:
                load.await_progress()
                # The replacement has an empty volume, and copies the log from the others.
                namespace.kubectl("delete", "pvc/data-engine-0", "pod/engine-0")
                reconcile_fully(harness, desired)
                load.await_progress()

                before = set(harness.pod_uids(desired))
                desired = replace(desired, size=replace(REPLICATED, memory_mib=704))  # noqa: PLW2901
                stops = [
                    action.node_ids for action in harness.record_actions(desired) if isinstance(action, StopEngine)
                ]
                assert sorted(stops) == [(0,), (1,), (2,)]
                assert not before & set(harness.pod_uids(desired))
                load.await_progress()

                for nodes in (4, 3):
                    assert len(reconcile_fully(harness, with_nodes(desired, nodes)).nodes) == nodes
                    load.await_progress()
            assert eventually(lambda: load.acknowledged <= engine.find_instances())

            backup = back_up(harness, desired, 1)
            engine.create(-1)
            restored = reconcile_fully(harness, replace(desired, data=DesiredData(1, backup)))

        assert not restored.keeps_previous
        with client(harness, desired) as engine:
            assert eventually(lambda: load.acknowledged <= engine.find_instances())
            assert -1 not in engine.find_instances()
        volumes = {claim["spec"]["volumeName"] for claim in namespace.get("pvc")["items"]}

    def is_deleted() -> bool:
        return with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())

    assert len(volumes) == 3
    assert eventually(is_deleted, seconds=TIMEOUT_SECONDS)
    assert eventually(
        lambda: all(pv["spec"]["claimRef"]["namespace"] != namespace.name for pv in harness.cluster.get("pv")["items"])
    )


def assert_log_ports_are_private(harness: KubernetesHarness, desired: DesiredCluster) -> None:
    """A node reaches its peer's log ports and nothing else. The edge reaches only the client port."""
    namespace, edge = harness.namespace(desired), harness.cluster.inside("flowplane-edge")
    probe = (
        "bash",
        "-c",
        PROBE,
        "probe",
        namespace.get("pod/engine-1")["status"]["podIP"],
        *LOG_PORTS,
        "9600",
        "26500",
    )

    assert eventually(lambda: set(namespace.in_pod("engine-0", *probe).split()) == LOG_PORTS)
    assert eventually(lambda: edge.in_pod("deployment/edge", *probe).split() == ["26500"])


@pytest.mark.chaos
def test_a_cluster_goes_to_another_release_and_back_under_load(harness: KubernetesHarness) -> None:
    first = replace(FIRST, rolls_from=(NEXT.version, BROKEN.version))
    with new_cluster(harness, size=REPLICATED, release=first) as desired, client(harness, desired) as engine:
        reconcile_fully(harness, desired)
        engine.deploy()
        with steady_load(engine) as load:
            broken = replace(desired, release=replace(BROKEN, rolls_from=(FIRST.version,)))
            stuck = converge(harness.backend, broken, harness.next_token, lambda seen: "its image" in seen.waits_for)
            assert [node.release for node in stuck.nodes] == [FIRST.version, FIRST.version, BROKEN.version]
            load.await_progress()
            for release in (first, replace(NEXT, rolls_from=(FIRST.version,)), first):
                observed = reconcile_fully(harness, replace(desired, release=release))
                assert {node.release for node in observed.nodes} == {release.version}
                load.await_progress()
        assert eventually(lambda: load.acknowledged <= engine.find_instances())


@pytest.mark.chaos
def test_a_cluster_recovers_from_a_deleted_secret_and_from_deleted_volumes(harness: KubernetesHarness) -> None:
    with new_cluster(harness, size=REPLICATED) as desired:
        namespace = harness.namespace(desired)
        reconcile_fully(harness, desired)
        with client(harness, desired) as engine:
            engine.deploy()
            engine.create(1, 2, 3)

        namespace.kubectl("delete", "secret/cluster-secret")
        suspend(harness, desired)
        reconcile_fully(harness, desired)
        backup = back_up(harness, desired, 1)

        namespace.kubectl("delete", "pvc,pods", "--all")
        lost = await_observed(harness.backend, desired, lambda seen: sum(node.responds for node in seen.nodes) == 3)
        assert not lost.available
        reconcile_fully(harness, replace(desired, data=DesiredData(1, backup)))

        with client(harness, desired) as engine:
            assert eventually(lambda: engine.find_instances() == {1, 2, 3})
