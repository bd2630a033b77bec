"""API server outages: changes are accepted, status is accurate, other regions work, and recovery is rate limited."""

from __future__ import annotations

import threading
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from django.db.models.functions import Now

from provisioning import reconciler, services
from provisioning import selectors as read
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.client.throttle import FAILURES_TO_OPEN, MAX_OPEN_SECONDS
from provisioning.domain.enums import OPEN_STATES, OperationState
from provisioning.domain.operator_notes import TEAM_TEXTS
from provisioning.errors import RegionUnreachable
from provisioning.models import Cluster, Operation
from provisioning.reconciler.delays import MAX_BACKOFF_SECONDS
from tenants.paging import Page
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.faults import control_plane
from tests.provisioning.backends.faults.customers import (
    TIMEOUT_SECONDS,
    Customer,
    Customers,
    desired_of,
    loop_until,
    register_backend,
)
from tests.provisioning.backends.faults.proxy import Proxy, ProxyHandler, proxied, write_proxy_kubeconfig
from tests.provisioning.backends.faults.region import ProxiedRegion, with_kubeconfig
from tests.provisioning.backends.kubernetes_harness import make_settings
from tests.provisioning.kills import reconcile_next

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]
CLUSTERS = 12
# Higher than any real fencing token, so that only authentication can reject a write.
MAX_TOKEN = 2**62
# Recovery waits for each cluster's backoff and the circuit breaker. No clock process runs here to shorten that.
RECOVERY_TIMEOUT_SECONDS = MAX_BACKOFF_SECONDS + MAX_OPEN_SECONDS + TIMEOUT_SECONDS


def are_finished(operations: Sequence[Operation]) -> bool:
    ids = [operation.pk for operation in operations]
    return not Operation.objects.filter(pk__in=ids, state__in=OPEN_STATES).exists()


def max_requests(seconds: float) -> float:
    """Return the most requests that one process may send during an outage of this length.

    Once open, the circuit breaker allows one attempt after 5, 10, 20 and 40 s, then one every 60 s. A dropped
    connection is retried once.
    """
    return 2 * (FAILURES_TO_OPEN + 4 + seconds / MAX_OPEN_SECONDS)


def peak_requests(proxy: Proxy, since: float, seconds: float) -> int:
    """Return the highest number of requests in any window of this length."""
    times = sorted(request.at for request in proxy.requests if request.at >= since)
    return max((bisect_right(times, at + seconds) - index for index, at in enumerate(times)), default=0)


def test_clusters_converge_after_an_api_server_outage(
    region: ProxiedRegion, customers: Customers, request: pytest.FixtureRequest
) -> None:
    """Changes are accepted during the outage and show the cause. Recovery stays within the request budget."""
    budget, seconds = region.settings.budget, request.config.getoption("outage_seconds")
    owners = [customers.new() for _ in range(CLUSTERS // 2)]
    creations = [owner.create() for owner in owners]
    loop_until(lambda: are_finished(creations))
    before = [region.uids(desired_of(operation.cluster_id)) for operation in creations]
    with control_plane.without_api_server():
        started_at = time.monotonic()
        new = [(owner, owner.create(name="second")) for owner in owners]
        stops = [
            (owner, owner.request_change(services.suspend_cluster, first.cluster))
            for owner, first in zip(owners, creations, strict=True)
        ]
        timer = threading.Event()
        while time.monotonic() - started_at < seconds:
            reconciler.process_due(seconds=1.0)
            timer.wait(0.2)
        for customer, operation in (*new, *stops):
            shown = customer.view(operation)
            assert shown.state in OPEN_STATES
            assert (shown.error_code, shown.error_message) == ("region_unreachable", TEAM_TEXTS["region_unreachable"])
        sent = sum(entry.at >= started_at for entry in region.proxy.requests)
        assert sent <= max_requests(seconds)
    recovered_at = time.monotonic()
    operations = [operation for _, operation in (*new, *stops)]
    loop_until(lambda: are_finished(operations), seconds=RECOVERY_TIMEOUT_SECONDS)

    states = set(
        Operation.objects.filter(pk__in=[operation.pk for operation in operations]).values_list("state", flat=True)
    )
    assert states == {OperationState.SUCCEEDED}
    for length in (1.0, 5.0, 20.0):
        assert peak_requests(region.proxy, recovered_at, length) <= budget.burst + budget.per_second * length
    for operation in (operation for _, operation in new):
        region.await_converged(desired_of(operation.cluster_id))
    for operation, objects in zip(creations, before, strict=True):
        left = region.uids(desired_of(operation.cluster_id))
        assert left == {name: uid for name, uid in objects.items() if not name.startswith("Pod/")}
    print(f"\n{seconds} s outage: {sent} requests during it; all {len(operations)} operations completed "
          f"{time.monotonic() - recovered_at:.1f} s after it ended, at most "
          f"{peak_requests(region.proxy, recovered_at, 1.0)} requests within a second")  # fmt: skip


# --- Two regions ------------------------------------------------------------------------------------------------------


@pytest.fixture
def second(customers: Customers, tmp_path: Path) -> Iterator[ProxiedRegion]:
    """A region with the slug "second", behind its own proxy."""
    with control_plane.second_region() as plane:
        cluster = Kubernetes(plane.kubeconfig, plane.domain)
        direct = replace(make_settings(cluster, tmp_path), region="second")
        assert direct.kubeconfig is not None
        with proxied(direct.kubeconfig) as proxy:
            path = write_proxy_kubeconfig(proxy, direct.kubeconfig, tmp_path / "second.yaml")
            region = ProxiedRegion(cluster, direct, proxy, with_kubeconfig(direct, path))
            customers.add_region("second", region.settings)
            yield region
            # The whole region is about to be removed, so its clusters need no cleanup.
            Cluster.objects.filter(region_id="second").update(due_at=None, deleted_at=Now())


def test_outage_of_one_region_does_not_affect_another(customers: Customers, second: ProxiedRegion) -> None:
    """Only the unreachable region's operations wait and report it. Clusters of both regions can still be listed."""
    near, far = customers.new(), Customer(customers.new().person, "second")
    creations = [near.create(), far.create()]
    loop_until(lambda: are_finished(creations))
    with second.proxy.outage() as fault:
        cut_off = far.request_change(services.suspend_cluster, creations[1].cluster)
        others = [
            near.request_change(services.suspend_cluster, creations[0].cluster),
            *(customers.new().create() for _ in range(5)),
        ]
        loop_until(lambda: are_finished(others) and len(fault.hits) >= 6)
        shown = far.view(cut_off)
        assert (shown.state in OPEN_STATES, shown.error_code) == (True, "region_unreachable")
        for customer, operation in ((near, creations[0]), (far, creations[1])):
            listed = read.clusters_of(customer.person.actor, Page())
            assert [detail.row.pk for detail in listed.items] == [operation.cluster_id]
        states = Operation.objects.filter(pk__in=[operation.pk for operation in others]).values_list("state", flat=True)
        assert set(states) == {OperationState.SUCCEEDED}
    loop_until(lambda: are_finished([cut_off]))

    cut_off.refresh_from_db()
    assert cut_off.state == OperationState.SUCCEEDED


def test_credentials_of_one_region_are_rejected_by_another(
    region: ProxiedRegion, customers: Customers, second: ProxiedRegion, tmp_path: Path
) -> None:
    """They allow no reads, changes or deletions there."""
    far = Customer(customers.new().person, "second")
    cluster = far.healthy()
    desired = desired_of(cluster.pk)
    second.await_converged(desired)
    before = second.uid(desired), second.uids(desired)
    assert region.direct.kubeconfig is not None
    foreign = with_kubeconfig(
        second.settings, write_proxy_kubeconfig(second.proxy, region.direct.kubeconfig, tmp_path / "foreign.yaml")
    )
    statuses: list[int] = []

    def record_status(handler: ProxyHandler) -> None:
        response = handler.fetch()
        statuses.append(response.status)
        handler.respond(response)

    def refused(call: Callable[[KubernetesBackend], object]) -> None:
        with pytest.raises(RegionUnreachable, match="rejected Flowplane's credentials"):
            call(KubernetesBackend(foreign))

    with second.proxy.inject(record_status):
        refused(lambda backend: backend.observe(desired))
        refused(lambda backend: backend.start(desired, desired.node_ids, fencing_token=MAX_TOKEN))
        refused(lambda backend: backend.stop(desired, desired.node_ids, fencing_token=MAX_TOKEN))
        refused(lambda backend: backend.delete(desired.cluster_id, fencing_token=MAX_TOKEN))
        refused(lambda backend: backend.write_region_record({"beat": MAX_TOKEN}))
        refused(lambda backend: list(backend.inventory()))
        register_backend("second", foreign)
        operation = far.request_change(services.request_deletion, cluster, purge=True)
        reconcile_next(cluster.pk)
    assert set(statuses) == {401}
    shown = far.view(operation)
    assert (shown.state in OPEN_STATES, shown.error_code) == (True, "region_unreachable")
    assert "rejected Flowplane's credentials" in Operation.objects.get(pk=operation.pk).error_message
    assert (second.uid(desired), second.uids(desired)) == before

    register_backend("second", second.settings)
    far.run(cluster)
    assert far.view(operation).state == OperationState.SUCCEEDED
    assert second.uid(desired) == ""
