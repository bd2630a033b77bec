"""Blockers in a region (foreign objects, finalizers, no capacity), and safeguards against Flowplane's own errors."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from uuid import UUID, uuid4

import pytest
import urllib3
from django.db.models.functions import Now

from common.errors import Permanent
from provisioning import planner, services
from provisioning.backends.kubernetes import fence, system
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.client import api as api_module
from provisioning.domain.enums import OperationState, StepKind
from provisioning.domain.spec import DesiredCluster
from provisioning.domain.verdicts import Verdict
from provisioning.errors import Fenced
from provisioning.models import Cluster
from tests.kubernetes import eventually
from tests.provisioning.backends.contract import TIMEOUT_SECONDS, await_observed, with_retries
from tests.provisioning.backends.contract_harnesses import suspend
from tests.provisioning.backends.faults.customers import SLUG, Customers, desired_of, reconciliations, register_backend
from tests.provisioning.backends.faults.proxy import ProxiedRequest, ProxyHandler, forward
from tests.provisioning.backends.faults.region import ProxiedRegion
from tests.provisioning.kills import reconcile_next

pytestmark = [pytest.mark.kubernetes]
SHORT_ROUNDS = 3


# --- Ownership and fencing --------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "labels",
    [
        {"app.kubernetes.io/managed-by": "flowplane"},
        {"flowplane.dev/cluster": "CLUSTER_ID"},
        {"app.kubernetes.io/managed-by": "flowplane", "flowplane.dev/cluster": "5eed0f1a-0000-4000-8000-000000000000"},
    ],
    ids=["no cluster", "no manager", "another cluster"],
)
def test_partly_labelled_namespace_is_neither_used_nor_deleted(region: ProxiedRegion, labels: dict[str, str]) -> None:
    """Ownership requires both labels. test_kubernetes.py covers a namespace with neither."""
    desired = region.desired()
    name = f"fp-{desired.cluster_id}"
    resolved = {key: value.replace("CLUSTER_ID", str(desired.cluster_id)) for key, value in labels.items()}
    region.cluster.apply(
        json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": resolved}})
    )
    before = region.cluster.get("namespace", name)["metadata"]
    for call in (
        lambda: with_retries(region.backend.observe, desired),
        lambda: with_retries(region.backend.start, desired, desired.node_ids, fencing_token=region.next_token()),
        lambda: with_retries(region.backend.delete, desired.cluster_id, fencing_token=region.next_token()),
    ):
        with pytest.raises(Permanent, match="not labelled as this cluster's"):
            call()
    after = region.cluster.get("namespace", name)["metadata"]
    region.cluster.kubectl("delete", "namespace", name, "--wait=false")

    assert after == before


@pytest.mark.chaos
def test_namespace_replaced_during_a_deletion_survives(region: ProxiedRegion, monkeypatch: pytest.MonkeyPatch) -> None:
    """The namespace is replaced between the read and the delete request, which still has the old UID."""
    # The response is delayed for the few seconds that deleting a namespace takes.
    monkeypatch.setattr(api_module, "TIMEOUT", urllib3.Timeout(connect=2.0, read=90.0))
    desired = region.healthy()
    name, foreign = f"fp-{desired.cluster_id}", ""

    def replaced_first(handler: ProxyHandler) -> None:
        nonlocal foreign
        region.cluster.kubectl("delete", "namespace", name, "--wait=true")
        region.cluster.kubectl("create", "namespace", name)
        foreign = region.cluster.get("namespace", name)["metadata"]["uid"]
        forward(handler)

    def is_delete(request: ProxiedRequest) -> bool:
        return request.method == "DELETE"

    with region.proxy.inject(replaced_first, is_delete, times=1) as fault:
        assert not region.backend.delete(desired.cluster_id, fencing_token=region.next_token())
    left = region.cluster.get("namespace", name)["metadata"]
    region.cluster.kubectl("delete", "namespace", name, "--wait=false")

    assert len(fault.hits) == 1
    assert left["uid"] == foreign
    assert "deletionTimestamp" not in left


def test_deletion_catches_a_namespace_created_by_an_older_reconciliation(
    region: ProxiedRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A deletion looks for the namespace after writing its record. A creation checks the record after creating it."""
    # The response is delayed for a whole start.
    monkeypatch.setattr(api_module, "TIMEOUT", urllib3.Timeout(connect=2.0, read=90.0))
    desired, older = region.desired(), region.next_token()

    def start_with_older_token(handler: ProxyHandler) -> None:
        region.harness.backend.start(desired, desired.node_ids, fencing_token=older)
        forward(handler)

    def is_fence(request: ProxiedRequest) -> bool:
        return request.path.endswith("/configmaps/fences")

    with region.proxy.inject(start_with_older_token, is_fence, times=1) as fault:
        is_deleted = region.backend.delete(desired.cluster_id, fencing_token=region.next_token())
    assert len(fault.hits) == 1
    assert not is_deleted
    assert region.uid(desired)
    assert eventually(
        lambda: with_retries(region.backend.delete, desired.cluster_id, fencing_token=region.next_token()),
        seconds=TIMEOUT_SECONDS,
    )
    assert not region.uid(desired)


def test_concurrent_deletions_are_recorded_with_one_request_each(region: ProxiedRegion) -> None:
    """They write to the same ConfigMap without conflicts."""
    ids = [uuid4() for _ in range(40)]

    def requests_for(cluster_id: UUID) -> int:
        api = region.another_backend()._api
        fence.record_deletion(api, cluster_id, 7, is_first=True)
        return api.requests

    fence.record_deletion(region.backend._api, uuid4(), 1, is_first=True)
    with ThreadPoolExecutor(len(ids)) as pool:
        assert set(pool.map(requests_for, ids)) == {1}
    known = region.cluster.get("configmap/fences", "-n", "flowplane-system")["data"]
    assert {known[str(cluster_id)] for cluster_id in ids} == {"7"}


def test_deletion_with_an_older_fencing_token_is_refused(region: ProxiedRegion) -> None:
    """The highest token is kept, even if `is_first` is wrong."""
    api, cluster_id = region.backend._api, uuid4()
    fence.record_deletion(api, cluster_id, 7, is_first=True)
    for is_first in (True, False):
        with pytest.raises(Fenced):
            fence.record_deletion(api, cluster_id, 6, is_first=is_first)
        fence.record_deletion(api, cluster_id, 7, is_first=is_first)
    fence.record_deletion(api, cluster_id, 8, is_first=True)
    fence.record_deletion(api, cluster_id, 9, is_first=False)
    fence.require_not_deleted(api, cluster_id, 9)
    with pytest.raises(Fenced):
        fence.require_not_deleted(api, cluster_id, 8)


@pytest.mark.parametrize("data", [None, {}], ids=["none", "empty from an earlier release"])
def test_deletion_records_are_created_on_demand(
    region: ProxiedRegion, monkeypatch: pytest.MonkeyPatch, data: dict[str, str] | None
) -> None:
    monkeypatch.setattr(fence, "FENCES", "fences-of-a-test")
    api, cluster_id, other = region.backend._api, uuid4(), uuid4()
    if data is not None:
        system.ensure_config_map(api, "fences-of-a-test", data)
    try:
        fence.record_deletion(api, cluster_id, 7, is_first=True)
        fence.record_deletion(api, other, 7, is_first=False)
        assert [fence._read_deletions(api)[str(key)] for key in (cluster_id, other)] == ["7", "7"]
        monkeypatch.setattr(fence, "MAX_DELETION_RECORDS", 1)
        fence.record_deletion(api, uuid4(), 7, is_first=True)
        assert len(fence._read_deletions(api)) == 2, "expected one record and the description key"
    finally:
        region.cluster.kubectl("-n", "flowplane-system", "delete", "configmap/fences-of-a-test")


# --- Blocked deletions ------------------------------------------------------------------------------------------------


@pytest.mark.chaos
def test_foreign_finalizer_blocks_one_deletion_and_is_not_stripped(region: ProxiedRegion) -> None:
    """The status names the finalizer, and other clusters can still be created and deleted."""
    stuck, other = region.healthy(), region.desired()
    finalizers = {"metadata": {"finalizers": ["other.example/x"]}}
    region.patch(stuck, "service/gateway", finalizers)
    try:
        region.backend.delete(stuck.cluster_id, fencing_token=region.next_token())
        observed = await_observed(region.backend, stuck, lambda observed: "other.example/x" in observed.waits_for)
        assert "cannot be deleted yet" in observed.waits_for
        for _ in range(3):
            assert not region.backend.delete(stuck.cluster_id, fencing_token=region.next_token())
        region.backend.start(other, other.node_ids, fencing_token=region.next_token())
        region.await_converged(other)
        region.backend.delete(other.cluster_id, fencing_token=region.next_token())
        assert eventually(lambda: region.uid(other) == "", seconds=60)
        assert region.namespace(stuck).get("service/gateway")["metadata"]["finalizers"] == ["other.example/x"]
    finally:
        region.patch(stuck, "service/gateway", {"metadata": {"finalizers": None}})
    assert eventually(
        lambda: with_retries(region.backend.delete, stuck.cluster_id, fencing_token=region.next_token()),
        seconds=TIMEOUT_SECONDS,
    )


def test_blocked_deletion_reports_the_cause_and_completes_once_unblocked(
    region: ProxiedRegion, customers: Customers
) -> None:
    """The operation stays in progress and is only marked stuck after some time."""
    customer = customers.new()
    cluster = customer.healthy()
    desired = desired_of(cluster.pk)
    resources = {
        f"{name.replace('/', ' ')}" for name in region.names(desired) if not name.startswith("PersistentVolumeClaim")
    }
    region.patch(desired, "service/gateway", {"metadata": {"finalizers": ["other.example/x"]}})
    operation = customer.request_change(services.request_deletion, cluster, purge=True)
    try:
        for _ in reconciliations(cluster):
            shown = customer.view(operation)
            assert (shown.state, shown.error_code) == (OperationState.RUNNING, "")
            if operation.steps.filter(waits_for__contains="other.example/x").exists():
                break
        assert "cannot be deleted yet" in shown.waits_for
        for _ in range(4):
            reconcile_next(cluster.pk)
        # Every deletion repeats its action, so repetition alone does not mean that it is stuck.
        operation.steps.filter(kind=StepKind.REMOVE).update(started_at=Now())
        assert customer.view(operation).verdict is Verdict.PROGRESSING
        operation.steps.filter(kind=StepKind.REMOVE).update(started_at=Now() - timedelta(hours=1))
        reconcile_next(cluster.pk)
        shown = customer.view(operation)
        assert (shown.state, shown.verdict) == (OperationState.RUNNING, Verdict.STUCK)
        assert operation.steps.filter(waits_for__contains="other.example/x").exists()
        assert "other.example/x" not in shown.waits_for
        assert shown.deletion_report is not None
        assert {f"Namespace fp-{cluster.pk}", *resources} <= set(shown.deletion_report["removed"])
    finally:
        region.patch(desired, "service/gateway", {"metadata": {"finalizers": None}})
    customer.run(cluster)

    completed = customer.view(operation)
    assert (completed.state, completed.is_confirmed, completed.verdict) == (OperationState.SUCCEEDED, True, None)
    assert completed.deletion_report == shown.deletion_report
    assert region.uid(desired) == ""


BROKEN_API = {
    "apiVersion": "apiregistration.k8s.io/v1",
    "kind": "APIService",
    "metadata": {"name": "v1.broken.example"},
    "spec": {
        "group": "broken.example",
        "version": "v1",
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "insecureSkipTLSVerify": True,
        "service": {"name": "missing", "namespace": "kube-system"},
    },
}


@pytest.mark.chaos
def test_broken_api_extension_blocks_only_deletions(region: ProxiedRegion) -> None:
    """The cause is reported, new clusters still start, and the deletion resumes once the extension is removed."""
    stuck, other = region.healthy(), region.desired()
    region.cluster.apply(json.dumps(BROKEN_API))
    try:
        region.backend.delete(stuck.cluster_id, fencing_token=region.next_token())
        observed = await_observed(region.backend, stuck, lambda observed: "broken.example" in observed.waits_for)
        assert "cannot be deleted yet" in observed.waits_for
        region.backend.start(other, other.node_ids, fencing_token=region.next_token())
        region.await_converged(other)
        assert region.cluster.get("namespace", f"fp-{stuck.cluster_id}")["spec"]["finalizers"] == ["kubernetes"]
    finally:
        region.cluster.kubectl("delete", "apiservice", "v1.broken.example")
    assert eventually(
        lambda: with_retries(region.backend.delete, stuck.cluster_id, fencing_token=region.next_token()), seconds=120
    )
    region.remove(other)


# --- Name reuse -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "is_long",
    [False, pytest.param(True, marks=[pytest.mark.chaos, pytest.mark.timeout(900)])],
    ids=["short", "long"],
)
def test_reused_cluster_name_never_collides_with_a_terminating_namespace(
    customers: Customers, is_long: bool, request: pytest.FixtureRequest
) -> None:
    """Namespaces are named by cluster id, so a new cluster never waits for an earlier one with the same name."""
    rounds = request.config.getoption("rounds") if is_long else SHORT_ROUNDS
    customer, clusters = customers.new(), list[Cluster]()
    for _ in range(rounds):
        operation = customer.create(name="orders")
        result = reconcile_next(operation.cluster_id)
        assert isinstance(result.action, planner.StartEngine)
        assert (result.executed, result.error_code) == (True, "")
        customer.request_change(services.request_deletion, operation.cluster, purge=True)
        assert reconcile_next(operation.cluster_id).error_code == ""
        clusters.append(operation.cluster)
    for cluster in clusters:
        customer.run(cluster)

    assert len({cluster.pk for cluster in clusters}) == rounds
    assert all(cluster.deleted_at is not None for cluster in clusters)
    for cluster in clusters:
        assert customers.region.cluster.get("namespaces", "-l", f"flowplane.dev/cluster={cluster.pk}")["items"] == []


# --- Missing capacity -------------------------------------------------------------------------------------------------


def without_node(customers: Customers) -> None:
    """Select a node type that does not exist."""
    _values(customers, scheduling={"nodeSelector": {"type": "nowhere"}})


def without_volume(customers: Customers) -> None:
    """Select a storage class that does not exist."""
    _values(customers, storage={"className": "missing"})


def _values(customers: Customers, **values: object) -> None:
    settings = customers.region.direct
    register_backend(SLUG, replace(settings, values={**settings.values, **values}))


NO_CAPACITY = [
    (without_node, "cannot be scheduled"),
    (without_volume, "is waiting for its volume"),
]


@pytest.mark.chaos
@pytest.mark.parametrize(("remove_capacity", "message"), NO_CAPACITY, ids=["node", "volume"])
def test_unschedulable_cluster_reports_why_and_can_be_deleted(
    customers: Customers, remove_capacity: Callable[[Customers], None], message: str
) -> None:
    """The operation stays in progress and is eventually marked stuck. Deleting the cluster leaves nothing behind."""
    remove_capacity(customers)
    customer = customers.new()
    operation = customer.create()
    for _ in reconciliations(operation.cluster):
        shown = customer.view(operation)
        if message in shown.waits_for:
            break
    assert (shown.state, shown.error_code) == (OperationState.RUNNING, "")
    operation.steps.filter(finished_at=None).update(started_at=Now() - timedelta(hours=1))
    reconcile_next(operation.cluster_id)
    shown = customer.view(operation)
    assert (shown.state, shown.verdict, message in shown.waits_for) == (OperationState.RUNNING, Verdict.STUCK, True)

    customer.request_change(services.request_deletion, operation.cluster, purge=True)
    customer.run(operation.cluster)

    assert operation.cluster.deleted_at is not None
    assert (
        customers.region.cluster.get("namespaces", "-l", f"flowplane.dev/cluster={operation.cluster_id}")["items"] == []
    )


@pytest.mark.chaos
def test_exceeded_quota_is_reported_and_the_cluster_recovers_when_it_is_lifted(region: ProxiedRegion) -> None:
    desired = region.healthy()
    namespace = region.namespace(desired)
    namespace.kubectl("create", "quota", "owners", "--hard=pods=0")
    namespace.delete_pod("engine-0")
    try:
        observed = await_observed(
            region.backend, desired, lambda observed: "quota does not allow" in observed.waits_for
        )
        assert not observed.available
        assert "owners" in observed.waits_for
    finally:
        namespace.kubectl("delete", "quota", "owners")
    region.await_converged(desired)
    region.remove(desired)


@pytest.mark.chaos
def test_a_suspension_withdraws_a_pod_that_a_quota_has_refused(region: ProxiedRegion) -> None:
    desired = region.healthy()
    namespace = region.namespace(desired)
    namespace.kubectl("create", "quota", "owners", "--hard=pods=0")
    namespace.delete_pod("engine-0")
    await_observed(region.backend, desired, lambda observed: "quota does not allow" in observed.waits_for)

    suspend(region.harness, desired)

    assert namespace.get("statefulset/engine")["spec"]["replicas"] == 0
    region.remove(desired)


# --- Corrupt desired state --------------------------------------------------------------------------------------------


@pytest.mark.chaos
def test_unrequested_mass_deletion_deletes_nothing(customers: Customers) -> None:
    """Above the deletion limit, even the first unrequested deletion is paused."""
    rows = [customers.new().healthy() for _ in range(4)]
    before = [customers.region.uids(desired_of(row.pk)) for row in rows]
    Cluster.objects.filter(pk__in=[row.pk for row in rows]).update(lifecycle="deleted", delete_after=Now())
    rounds = [[reconcile_next(row.pk) for row in rows] for _ in range(3)]

    assert not any(result.executed for results in rounds for result in results)
    error_codes = [{result.error_code for result in results} for results in rounds]
    assert error_codes == [{"removals_held"}, {"held_back"}, {"held_back"}]
    Cluster.objects.filter(pk__in=[row.pk for row in rows]).update(lifecycle="running", delete_after=None)
    assert [customers.region.uids(desired_of(row.pk)) for row in rows] == before
    for row in rows:
        customers.region.await_converged(desired_of(row.pk))


def test_incomplete_chart_deletes_nothing(region: ProxiedRegion, healthy: DesiredCluster, tmp_path: Path) -> None:
    """Objects that are not rendered are normally pruned, but not if the chart renders nothing."""
    before = region.uids(healthy)
    shutil.copytree(region.settings.chart, tmp_path / "chart")
    for template in (tmp_path / "chart" / "templates").glob("*.yaml"):
        template.unlink()
    broken = KubernetesBackend(replace(region.settings, chart=tmp_path / "chart"))
    for call in (
        lambda: broken.observe(healthy),
        lambda: broken.repair(healthy, fencing_token=region.next_token()),
        lambda: broken.start(healthy, healthy.node_ids, fencing_token=region.next_token()),
    ):
        with pytest.raises(Permanent, match="does not render all"):
            call()

    assert region.uids(healthy) == before
    region.await_converged(healthy)


def test_cluster_without_namespace_labels_is_left_untouched(region: ProxiedRegion, healthy: DesiredCluster) -> None:
    """The cluster is neither reported absent nor recreated, and recovers once the labels are restored."""
    before, name = region.uids(healthy), f"fp-{healthy.cluster_id}"
    labels = {"app.kubernetes.io/managed-by": "flowplane", "flowplane.dev/cluster": str(healthy.cluster_id)}
    region.cluster.kubectl("label", "namespace", name, *(f"{key}-" for key in labels))
    try:
        assert not [
            found for found in region.backend.inventory() if found.cluster_id == healthy.cluster_id and found.manifest
        ]
        for call in (
            lambda: with_retries(region.backend.observe, healthy),
            lambda: with_retries(region.backend.start, healthy, healthy.node_ids, fencing_token=region.next_token()),
            lambda: with_retries(region.backend.delete, healthy.cluster_id, fencing_token=region.next_token()),
        ):
            with pytest.raises(Permanent, match="restore its labels"):
                call()
    finally:
        region.cluster.kubectl("label", "namespace", name, *(f"{key}={value}" for key, value in labels.items()))

    assert region.uids(healthy) == before
    region.await_converged(healthy)
