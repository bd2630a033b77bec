"""Region maintenance and draining, checked against the requests that the API server receives."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from provisioning import services
from provisioning.domain.enums import OperationState, Phase
from provisioning.errors import InvalidSpec
from provisioning.models import Region as RegionRow
from provisioning.reconciler import periodic
from provisioning.services import regions
from provisioning.services.operator.draining import list_relocations
from tenants.actor import SYSTEM
from tests.provisioning.backends.faults.customers import SLUG, Customers, desired_of
from tests.provisioning.backends.faults.region import ProxiedRegion
from tests.provisioning.helpers import act_on_region
from tests.provisioning.kills import reconcile_next

# The clock process also visits the local region.
pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.usefixtures("fake_local_region")]
PERIODIC_TASKS = (
    periodic.sync_region_records,
    periodic.publish_keys,
    periodic.clean_up_regions,
    periodic.take_inventories,
)


@pytest.fixture
def region_customers(customers: Customers) -> Iterator[Customers]:
    """Customers of a region whose maintenance and draining state is reset afterwards."""
    yield customers
    RegionRow.objects.filter(pk=SLUG).update(maintenance_since=None, maintenance_note="", draining_since=None)


def test_maintenance_defers_all_writes_until_it_ends(region: ProxiedRegion, region_customers: Customers) -> None:
    """Requested changes and drift repairs wait, and operations show the reason."""
    owners = [region_customers.new() for _ in range(4)]
    stopped, deleted, edited = (owner.healthy() for owner in owners[:3])
    desired = desired_of(edited.pk)
    region.await_converged(desired)
    before = region.uids(desired)
    regions.start_maintenance(actor=SYSTEM, slug=SLUG, note="Kubernetes is being upgraded.")
    start = len(region.proxy.requests)
    waiting = [
        owners[0].request_change(services.suspend_cluster, stopped),
        owners[1].request_change(services.request_deletion, deleted, purge=True),
        owners[3].create(),
    ]
    region.namespace(desired).kubectl("delete", "service/gateway")
    for _ in range(2):
        for cluster_id in (edited.pk, *(operation.cluster_id for operation in waiting)):
            assert reconcile_next(cluster_id).error_code == "in_maintenance"
        for task in PERIODIC_TASKS:
            task()

    requests = region.proxy.requests[start:]
    assert len(requests) > 8, "the clusters must still be observed"
    assert [f"{request.method} {request.path}" for request in requests if request.is_write] == []
    for owner, operation in zip((owners[0], owners[1], owners[3]), waiting, strict=True):
        shown = owner.view(operation)
        assert (shown.state, shown.error_code, shown.can_force) == (OperationState.RUNNING, "in_maintenance", False)
        assert "Kubernetes is being upgraded." in shown.waits_for

    regions.end_maintenance(actor=SYSTEM, slug=SLUG)
    for owner, cluster in zip(owners, (stopped, deleted, edited, waiting[2].cluster), strict=True):
        owner.run(cluster)
    for owner, operation in zip((owners[0], owners[1], owners[3]), waiting, strict=True):
        assert owner.view(operation).state == OperationState.SUCCEEDED
    region.await_converged(desired)
    repaired = region.uids(desired)
    assert {name for name in before if repaired[name] != before[name]} == {"Service/gateway"}
    region.await_converged(desired_of(waiting[2].cluster_id))


def test_draining_region_refuses_new_clusters_and_serves_existing_ones(
    region: ProxiedRegion, region_customers: Customers
) -> None:
    """Existing clusters can still be repaired, suspended, resumed and deleted."""
    owner, newcomer = region_customers.new(), region_customers.new()
    cluster = owner.healthy()
    desired = desired_of(cluster.pk)
    before = region.uid(desired)
    act_on_region("drain", SLUG, pace="windows")
    with pytest.raises(InvalidSpec, match="has been draining since"):
        newcomer.create()

    region.namespace(desired).kubectl("delete", "service/gateway")
    owner.run(cluster)
    region.await_converged(desired)
    for service in (services.suspend_cluster, services.resume_cluster):
        operation = owner.request_change(service, cluster)
        owner.run(cluster)
        assert owner.view(operation).state == OperationState.SUCCEEDED
    region.await_converged(desired_of(cluster.pk))
    assert region.uid(desired) == before
    listed = list_relocations(RegionRow.objects.get(pk=SLUG), limit=1000)
    assert [relocation.phase for relocation in listed if relocation.row.pk == cluster.pk] == [Phase.HEALTHY]

    owner.request_change(services.request_deletion, cluster, purge=True)
    owner.run(cluster)
    assert region.uid(desired) == ""
    act_on_region("stop-draining", SLUG)
    region.await_converged(desired_of(newcomer.healthy().pk))
