"""A cluster on Kubernetes gets replicas, partitions and larger volumes."""

from __future__ import annotations

from dataclasses import fields, replace
from pathlib import Path

import pytest

from common.errors import Temporary
from provisioning.backends.kubernetes import reservation
from provisioning.domain.catalogue import SIZES
from provisioning.domain.spec import DesiredCluster, DesiredSize
from provisioning.errors import NoCapacity, ResizeFailed
from provisioning.planner import StopEngine
from tests.kubernetes import Kubernetes, eventually
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully, suspend
from tests.provisioning.backends.kubernetes_harness import (
    REPLICATED,
    KubernetesHarness,
    make_settings,
    real_region,
    with_storage_class,
)
from tests.provisioning.backends.kubernetes_load import RetryingClient, steady_load

pytestmark = pytest.mark.kubernetes

LARGER = replace(REPLICATED, disk_mib=768)


def resized(desired: DesiredCluster, size: DesiredSize) -> DesiredCluster:
    return replace(desired, size=size, requires_data=True, message_partitions=int(size.partitions > 1))


def reserve(harness: KubernetesHarness, desired: DesiredCluster) -> None:
    assert eventually(
        lambda: not with_retries(harness.backend.reserve, desired, [0], fencing_token=harness.next_token())
    )


def list_volumes(harness: KubernetesHarness, desired: DesiredCluster) -> list[str]:
    return [it["spec"]["resources"]["requests"]["storage"] for it in harness.namespace(desired).get("pvc")["items"]]


def test_volumes_grow_with_the_cluster(kubernetes: Kubernetes, tmp_path: Path) -> None:
    harness = KubernetesHarness(make_settings(kubernetes, tmp_path), kubernetes)
    with new_cluster(harness) as single:
        reconcile_fully(harness, single)
        three = resized(single, LARGER)
        with pytest.raises(Temporary, match="beside others"):
            harness.backend.start(three, [1, 2], fencing_token=harness.next_token())
        reserve(harness, three)
        assert list_volumes(harness, three) == ["2Gi"]
        reconcile_fully(harness, three)
        assert list_volumes(harness, three) == ["2Gi"] * 3

        actions = harness.record_actions(resized(single, replace(LARGER, partitions=6, disk_mib=1280)))

        assert sorted(it.node_ids for it in actions if isinstance(it, StopEngine)) == [(0,), (1,), (2,)]
        assert list_volumes(harness, three) == ["3Gi"] * 3
        # Simulated pods go back at any time, as real ones do until they have all met.
        assert len(reconcile_fully(harness, single).nodes) == 1
        assert harness.namespace(single).get("resourcequota/engine")["spec"]["hard"]["requests.storage"] == "3Gi"


def test_a_growth_without_room_is_refused_before_anything_stops(
    kubernetes: Kubernetes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = with_storage_class(kubernetes, make_settings(kubernetes, tmp_path), may_expand=False)
    harness = KubernetesHarness(settings, kubernetes)
    with new_cluster(harness) as single:
        reconcile_fully(harness, single)
        three, pods, namespace = resized(single, LARGER), harness.pod_uids(single), harness.namespace(single)
        with pytest.raises(ResizeFailed, match="cannot expand the volumes to 2,048 MiB"):
            reserve(harness, three)
        harness.backend.end_reservation(single, fencing_token=harness.next_token())
        namespace.kubectl("create", "quota", "platform", "--hard=limits.memory=1500Mi")
        monkeypatch.setattr(reservation, "WAIT_SECONDS", 2)
        with pytest.raises(NoCapacity, match="added nodes"):
            eventually(lambda: not harness.backend.reserve(three, [0], fencing_token=harness.next_token()))
        assert harness.pod_uids(single) == pods

        suspend(harness, single)
        with pytest.raises(NoCapacity, match="added nodes"):
            eventually(lambda: not harness.backend.reserve(three, three.node_ids, fencing_token=harness.next_token()))
        with pytest.raises(ResizeFailed):
            with_retries(harness.backend.start, three, three.node_ids, fencing_token=harness.next_token())
        assert namespace.get("statefulset/engine")["spec"]["replicas"] == 0


@pytest.mark.chaos
@pytest.mark.engine
@pytest.mark.timeout(1500)
def test_waiting_instances_go_from_one_pod_to_six_partitions(kubernetes: Kubernetes, tmp_path: Path) -> None:
    sizes = {it.slug: DesiredSize(*(getattr(it, field.name) for field in fields(DesiredSize))) for it in SIZES}
    with real_region(kubernetes, tmp_path) as region:
        harness = KubernetesHarness(region, kubernetes)
        with new_cluster(harness, size=sizes["small"]) as single:
            endpoint = reconcile_fully(harness, single).endpoint
            token = harness.issuer.token(single.audience, lifetime_seconds=3600)
            with RetryingClient(f"{single.host_name}:443", region.ca_cert, token) as engine:
                assert isinstance(engine, RetryingClient)
                engine.deploy()
                with steady_load(engine) as load:
                    load.await_progress()
                    for size in (sizes["resilient"], sizes["resilient-6"]):
                        reserve(harness, resized(single, size))
                        observed = reconcile_fully(harness, resized(single, size))
                        assert (observed.endpoint, observed.open_partitions) == (endpoint, size.partitions)
                        load.await_progress()
                assert eventually(lambda: load.acknowledged <= engine.find_instances())
            assert list_volumes(harness, single) == ["41472Mi"] * 3
