"""Lost, slow, failed and stale responses never duplicate a cluster or delete an object that is still needed."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import pytest
import urllib3

from common.errors import Temporary
from provisioning.backends.kubernetes.client import api as api_module
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.domain.spec import DesiredCluster
from provisioning.errors import RegionUnreachable
from provisioning.planner import next_action
from tests.kubernetes import eventually
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.faults.proxy import (
    ProxiedRequest,
    ProxiedResponse,
    delay,
    drop_response,
    hang,
    record,
    refuse,
    replay,
)
from tests.provisioning.backends.faults.region import ProxiedRegion

pytestmark = [pytest.mark.kubernetes]


def start(region: ProxiedRegion, desired: DesiredCluster, *, max_attempts: int = 60) -> int:
    """Start a cluster, retrying temporary errors like the reconciler. Return the number of retries."""
    for attempt in range(max_attempts):
        try:
            region.backend.start(desired, desired.node_ids, fencing_token=region.next_token())
        except Temporary:
            # A fresh backend has no pending pause and no open circuit breaker.
            region.backend = region.another_backend()
        else:
            return attempt
    raise AssertionError("the cluster could not be started")


def writes(request: ProxiedRequest) -> bool:
    return request.is_write


# --- Lost responses ---------------------------------------------------------------------------------------------------


@pytest.mark.chaos
def test_lost_responses_create_no_duplicates(region: ProxiedRegion) -> None:
    """Each write of a first start succeeds but loses its response once, starting with the namespace."""
    desired = region.desired()
    seen: set[str] = set()

    def is_new(request: ProxiedRequest) -> bool:
        key = f"{request.method} {request.path}"
        is_first = request.is_write and key not in seen
        seen.add(key)
        return is_first

    with region.proxy.inject(drop_response, is_new) as fault:
        start(region, desired)
    region.await_converged(desired)

    assert len(fault.hits) >= len(region.desired_names(desired)) - 2
    region.remove(desired)


@pytest.mark.chaos
def test_start_recovers_after_the_retry_also_loses_its_response(region: ProxiedRegion) -> None:
    """The first reconciliation fails, and the next one reuses the namespace."""
    desired = region.desired()
    with region.proxy.inject(drop_response, writes, times=2), pytest.raises(RegionUnreachable):
        region.backend.start(desired, desired.node_ids, fencing_token=region.next_token())
    first = region.uid(desired)
    start(region, desired)
    region.await_converged(desired)

    assert region.uid(desired) == first
    region.remove(desired)


@pytest.mark.chaos
def test_delete_with_a_lost_response_affects_only_its_cluster(region: ProxiedRegion) -> None:
    desired, other = region.healthy(), region.healthy()
    before = region.uids(other)
    with region.proxy.inject(drop_response, lambda request: request.method == "DELETE", times=1) as lost:
        # The retry hits a newer version because the namespace is already terminating. The next read sees that.
        with_retries(region.backend.delete, desired.cluster_id, fencing_token=region.next_token())

    assert len(lost.hits) == 1
    assert region.harness.backend.observe(desired).waits_for or not region.harness.backend.observe(desired).exists
    assert region.uids(other) == before
    region.await_converged(other)
    region.remove(other)


# --- Slow and failed responses ----------------------------------------------------------------------------------------


@pytest.mark.chaos
def test_slow_server_is_not_an_outage(region: ProxiedRegion, healthy: DesiredCluster) -> None:
    """A delay of 2 s per response does not open the circuit breaker or change the observed state."""
    before = region.harness.backend.observe(healthy)
    with region.proxy.inject(delay(2.0), times=3) as fault:
        observed = region.backend.observe(healthy)

    assert len(fault.hits) == 3
    assert next_action(healthy, observed) is None
    assert (observed.available, observed.nodes) == (before.available, before.nodes)


@pytest.mark.chaos
@pytest.mark.parametrize(
    ("status", "reason", "headers"),
    [(429, "TooManyRequests", {"Retry_After": "9"}), (500, "InternalError", {}), (503, "ServiceUnavailable", {})],
    ids=["429", "500", "503"],
)
def test_server_error_during_a_start_is_temporary(
    region: ProxiedRegion, status: int, reason: str, headers: dict[str, str]
) -> None:
    """The error is never mistaken for cluster state, and a requested pause is respected."""
    desired, other_backend = region.desired(), region.another_backend()
    applied: list[ProxiedRequest] = []

    def is_fifth_write(request: ProxiedRequest) -> bool:
        if request.is_write:
            applied.append(request)
        return request.is_write and len(applied) == 5

    with region.proxy.inject(refuse(status, reason, **headers), is_fifth_write) as fault:
        with pytest.raises(Temporary) as refused:
            region.backend.start(desired, desired.node_ids, fencing_token=region.next_token())
        if headers:
            sent = len(region.proxy.requests)
            with pytest.raises(Temporary, match="to slow down"):
                region.backend.observe(desired)
            assert len(region.proxy.requests) == sent
            assert refused.value.retry_after_seconds == 9
        assert len(fault.hits) == 1
        other_backend.start(desired, desired.node_ids, fencing_token=region.next_token())
    region.await_converged(desired)
    region.remove(desired)


@pytest.mark.chaos
def test_conflict_is_retried_with_a_fresh_read(region: ProxiedRegion, healthy: DesiredCluster) -> None:
    before = region.uids(healthy)
    for plural in ("namespaces", "statefulsets"):
        with region.proxy.inject(refuse(409, "Conflict"), patches(plural), times=2) as fault:
            region.backend.start(healthy, healthy.node_ids, fencing_token=region.next_token())
        assert len(fault.hits) == 2
    region.await_converged(healthy)

    assert region.uids(healthy) == before


def patches(plural: str) -> Callable[[ProxiedRequest], bool]:
    return lambda request: request.method == "PATCH" and request.path.split("?")[0].split("/")[-2] == plural


@pytest.mark.chaos
def test_hanging_server_opens_only_its_own_circuit_breaker(
    region: ProxiedRegion, healthy: DesiredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Requests stop after three timeouts. The cluster is never reported absent, and other clients still work."""
    monkeypatch.setattr(api_module, "TIMEOUT", urllib3.Timeout(connect=2.0, read=0.5))
    with region.proxy.inject(hang) as fault:
        for _ in range(5):
            with pytest.raises(RegionUnreachable):
                region.backend.observe(healthy)
        assert len(fault.hits) == 3
        assert next_action(healthy, region.harness.backend.observe(healthy)) is None
    region.await_converged(healthy)


# --- Stale responses --------------------------------------------------------------------------------------------------


@pytest.mark.chaos
def test_stale_list_does_not_delete_a_recreated_object(region: ProxiedRegion) -> None:
    """A delete request includes the UID, so a newer object with the same name survives."""
    desired, responses = region.healthy(), dict[str, ProxiedResponse]()
    with region.proxy.inject(record(responses), lambda request: not request.is_write):
        region.backend.observe(desired)
        namespace_uid = region.uid(desired)
    namespace = region.namespace(desired)
    before = region.uids(desired)
    # Delete a Service manually. The repair recreates it with a new UID.
    namespace.kubectl("delete", "service/gateway")
    region.another_backend().repair(desired, fencing_token=region.next_token())
    after = region.uids(desired)
    assert after["Service/gateway"] != before["Service/gateway"]
    left_over = {"metadata": {"labels": namespace.get("configmap/token-keys")["metadata"]["labels"]}}
    namespace.kubectl("create", "configmap", "left-over")
    region.patch(desired, "configmap/left-over", left_over)
    listed = f"/api/v1/namespaces/{namespace.name}/configmaps"
    with region.proxy.inject(
        record(responses), lambda request: request.method == "GET" and request.path.startswith(listed)
    ):
        region.another_backend().repair(desired, fencing_token=region.next_token())
    namespace.kubectl("create", "configmap", "left-over")
    region.patch(desired, "configmap/left-over", left_over)
    new_uid = namespace.get("configmap/left-over")["metadata"]["uid"]
    lists = {
        path: response
        for path, response in responses.items()
        if path.startswith(listed) and "left-over" in str(response.body)
    }
    assert lists

    with region.proxy.inject(replay(lists)) as fault:
        region.another_backend().repair(desired, fencing_token=region.next_token())

    assert any(request.path in lists for request in fault.hits)
    assert namespace.get("configmap/left-over")["metadata"]["uid"] == new_uid
    region.another_backend().repair(desired, fencing_token=region.next_token())
    region.await_converged(desired)
    assert region.uid(desired) == namespace_uid
    region.remove(desired)


def test_stale_read_does_not_recreate_or_stop_a_running_cluster(region: ProxiedRegion) -> None:
    """Simulate a lagging API server that still shows the state before the cluster's start."""
    desired, responses = region.desired(), dict[str, ProxiedResponse]()
    with region.proxy.inject(record(responses), lambda request: not request.is_write):
        with_retries(region.backend.observe, desired)
        with_retries(region.backend.start, desired, desired.node_ids, fencing_token=region.next_token())
    region.await_converged(desired)
    before, namespace = region.uids(desired), region.uid(desired)

    with region.proxy.inject(replay(responses), lambda request: not request.is_write) as fault:
        # The stale read shows no cluster, so the reconciler would try to start it.
        assert not region.backend.observe(desired).exists
        with pytest.raises(Temporary):
            region.backend.start(desired, desired.node_ids, fencing_token=region.next_token())
        assert fault.hits

    assert (region.uids(desired), region.uid(desired)) == (before, namespace)
    region.await_converged(desired)
    region.remove(desired)


@pytest.mark.chaos
def test_stale_pod_list_does_not_stop_the_replacement_pod(region: ProxiedRegion) -> None:
    """`stop` deletes the pod by the UID that it read."""
    desired, responses = region.desired(), dict[str, ProxiedResponse]()
    region.harness.backend.start(desired, desired.node_ids, fencing_token=region.next_token())
    assert eventually(lambda: ready(region, desired) == 1)
    with region.proxy.inject(record(responses), reads_pods):
        region.backend.repair(desired, fencing_token=region.next_token())
    region.namespace(desired).delete_pod("engine-0")
    assert eventually(lambda: ready(region, desired) == 1)
    # `stop` only deletes the pod directly if there is no StatefulSet.
    region.namespace(desired).kubectl("delete", "statefulset/engine", "--cascade=orphan")
    now = region.uids(desired)

    with region.proxy.inject(replay(responses), reads_pods) as fault, suppress(Temporary):
        region.backend.stop(desired, (0,), fencing_token=region.next_token())

    assert fault.hits
    assert region.uids(desired) == now
    region.backend.stop(desired, (0,), fencing_token=region.next_token())
    assert eventually(lambda: "Pod/engine-0" not in region.uids(desired))
    region.remove(desired)


def reads_pods(request: ProxiedRequest) -> bool:
    return request.concerns("pods") and not request.is_write


def ready(region: ProxiedRegion, desired: DesiredCluster) -> int:
    """Return the number of ready pods."""
    pods = [Pod(obj) for obj in region.namespace(desired).get("pods")["items"]]
    return sum(pod.is_ready for pod in pods)
