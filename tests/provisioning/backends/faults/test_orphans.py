"""The database disagrees with a real region: lost rows, a deleted namespace and a stale database."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.db.models.functions import Now

from provisioning import selectors as read
from provisioning import services
from provisioning.domain.enums import OperationState, OrphanState, PauseReason
from provisioning.models import Cluster, Installation, Operation, OperationStep, Orphan
from provisioning.models import Region as RegionRow
from provisioning.reconciler import periodic
from provisioning.services import orphans, stale_database
from tenants.actor import Actor, PrincipalKind
from tenants.models import Audience, AuditEvent, Organization
from tests.kubernetes import eventually
from tests.periodic_jobs import run_jobs
from tests.provisioning.backends.contract import TIMEOUT_SECONDS
from tests.provisioning.backends.faults.customers import SLUG, Customer, Customers, desired_of, reconciliations
from tests.provisioning.backends.faults.proxy import ProxiedRequest
from tests.provisioning.backends.faults.region import ProxiedRegion
from tests.provisioning.kills import reconcile_next

# The clock process also visits the local region, whose record has another database's sequence numbers.
pytestmark = [pytest.mark.kubernetes, pytest.mark.usefixtures("fake_local_region")]
OPERATOR = Actor(kind=PrincipalKind.OPERATOR, principal_id="op", label="operator@example.com")


@dataclass(frozen=True)
class Snapshot:
    """A database snapshot of some organizations' clusters."""

    organizations: Sequence[Organization]
    rows: Mapping[Any, Sequence[Any]]
    sequence: int
    region_sequence: int

    @classmethod
    def of(cls, *customers: Customer) -> Snapshot:
        owners = [customer.person.organization for customer in customers]
        kinds: tuple[Any, ...] = (Cluster, Operation, OperationStep)
        rows = {kind: list(kind.objects.filter(organization__in=owners)) for kind in kinds}
        return cls(owners, rows, Installation.objects.get(pk=1).sequence, RegionRow.objects.get(pk=SLUG).sequence)

    def restore(self) -> None:
        """Restore the snapshot and discard everything newer."""
        for kind in reversed(list(self.rows)):
            known = [row.pk for row in self.rows[kind]]
            kind.objects.filter(organization__in=self.organizations).exclude(pk__in=known).delete()
        clusters = [row.pk for row in self.rows[Cluster]]
        Audience.objects.filter(organization__in=self.organizations).exclude(pk__in=clusters).delete()
        for rows in self.rows.values():
            for row in rows:
                row.save()
        Installation.objects.filter(pk=1).update(sequence=self.sequence)
        RegionRow.objects.filter(pk=SLUG).update(sequence=self.region_sequence)


def lose_row(cluster: Cluster) -> None:
    """Delete the cluster's rows, as if the database had been restored from an older backup."""
    Operation.objects.filter(cluster=cluster).delete()
    Cluster.objects.filter(pk=cluster.pk).delete()
    Audience.objects.filter(pk=cluster.pk).delete()


def find_orphan(cluster: Cluster) -> Orphan:
    """Take an inventory and return the cluster's entry in the orphan list."""
    periodic.take_inventories()
    return Orphan.objects.get(cluster_id=cluster.pk)


def objects_of(region: ProxiedRegion, cluster: Cluster) -> dict[str, str]:
    """Return the UID of each of the cluster's objects, including the namespace."""
    desired = desired_of(cluster.pk)
    return {"Namespace": region.uid(desired), **region.uids(desired)}


def writes(region: ProxiedRegion, since: int, fragment: str) -> list[str]:
    """Return the write requests from index `since` on whose path contains `fragment`."""

    def matches(request: ProxiedRequest) -> bool:
        return request.is_write and fragment in request.path

    return [f"{request.method} {request.path}" for request in region.proxy.requests[since:] if matches(request)]


def is_absent(region: ProxiedRegion, cluster: Cluster) -> Callable[[], bool]:
    return lambda: not region.cluster.get("namespaces", "-l", f"flowplane.dev/cluster={cluster.pk}")["items"]


# --- Lost row ---------------------------------------------------------------------------------------------------------


def test_cluster_with_a_lost_row_is_found_and_adopted_unchanged(region: ProxiedRegion, customers: Customers) -> None:
    """The orphan is listed with its age. Neither the inventory nor the adoption writes to its objects."""
    customer = customers.new()
    cluster = customer.healthy()
    region.await_converged(desired_of(cluster.pk))
    before, start = objects_of(region, cluster), len(region.proxy.requests)
    namespace = region.cluster.get("namespace", f"fp-{cluster.pk}")["metadata"]
    lose_row(cluster)

    entry = find_orphan(cluster)
    assert entry.state == OrphanState.FOUND
    assert entry.since == datetime.strptime(namespace["creationTimestamp"], "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)
    assert {f"The namespace fp-{cluster.pk}.", f"The pod engine-0 in fp-{cluster.pk}."} <= set(entry.found)
    preview, reason = orphans.preview_adoption(entry)
    assert preview is not None, reason
    assert (preview.name, preview.organization) == (cluster.name, customer.person.organization)
    assert not Cluster.objects.filter(pk=cluster.pk).exists(), "a preview must not adopt the cluster"

    adopted = orphans.adopt(actor=OPERATOR, orphan_id=entry.pk)
    assert adopted.pause_reason == PauseReason.STALE_DATABASE
    customer.run(adopted)
    region.await_converged(desired_of(cluster.pk))
    assert objects_of(region, adopted) == before
    assert writes(region, start, f"fp-{cluster.pk}") == []
    entry.refresh_from_db()
    assert (entry.state, adopted.pause_reason) == (OrphanState.ADOPTED, "")

    # The owner controls the cluster again, and the region accepts its fencing tokens.
    stop = customer.request_change(services.suspend_cluster, adopted)
    customer.run(adopted)
    assert customer.view(stop).state == OperationState.SUCCEEDED


@pytest.mark.chaos
def test_orphan_is_deleted_only_at_an_operators_request(region: ProxiedRegion, customers: Customers) -> None:
    """Its resources are listed first. The deletion leaves nothing behind and is recorded in the orphan list."""
    customer = customers.new()
    cluster, other = customer.healthy(), customers.new().healthy()
    before, other_before = objects_of(region, cluster), objects_of(region, other)
    desired, start = desired_of(cluster.pk), len(region.proxy.requests)
    lose_row(cluster)

    entry = find_orphan(cluster)
    run_jobs("removals")
    shown = {f"The namespace fp-{cluster.pk}.", f"The pod engine-0 in fp-{cluster.pk}."}
    assert shown <= set(entry.found)
    assert writes(region, start, f"fp-{cluster.pk}") == []
    assert {"Namespace": region.uid(desired), **region.uids(desired)} == before

    orphans.remove(actor=OPERATOR, orphan_id=entry.pk)

    def is_gone() -> bool:
        Orphan.objects.filter(pk=entry.pk, ended_at=None).update(due_at=Now())
        run_jobs("removals")
        entry.refresh_from_db()
        return entry.state == OrphanState.GONE

    assert eventually(is_gone, seconds=TIMEOUT_SECONDS), entry.error_message
    assert is_absent(region, cluster)()
    assert (entry.ended_at is not None, entry.due_at, entry.error_message) == (True, None, "")
    assert AuditEvent.objects.filter(
        action="operator.leftover.removal_requested", target_id=str(entry.pk), actor_label=OPERATOR.label
    ).exists()
    periodic.take_inventories()
    assert Orphan.objects.filter(cluster_id=cluster.pk).count() == 1, "the deletion must leave no new orphan"
    assert objects_of(region, other) == other_before


# --- Deleted namespace ------------------------------------------------------------------------------------------------


def test_deleted_namespace_is_reported_and_not_replaced_by_an_empty_cluster(
    region: ProxiedRegion, customers: Customers
) -> None:
    """Nothing is created once the namespace is terminating, and the customer is informed of the loss."""
    customer = customers.new()
    cluster = customer.healthy()
    region.await_converged(desired_of(cluster.pk))
    region.cluster.kubectl("delete", "namespace", f"fp-{cluster.pk}", "--wait=false")
    for result in reconciliations(cluster):
        if result.error_code == "data_gone" and is_absent(region, cluster)():
            break
    start = len(region.proxy.requests)
    for _ in range(3):
        assert reconcile_next(cluster.pk).error_code == "data_gone"
    periodic.take_inventories()

    assert writes(region, start, "fp-") == []
    assert is_absent(region, cluster)()
    Cluster.objects.filter(pk=cluster.pk).update(created_at=Now() - timedelta(hours=1))
    periodic.take_inventories()
    entry = Orphan.objects.get(cluster_id=cluster.pk)
    assert (entry.kind, entry.state, entry.ended_at) == ("loss", OrphanState.MISSING, None)
    detail = read.cluster(customer.person.actor, cluster.pk)
    assert "This cluster and its data are missing from the region" in str(detail.conditions)

    customer.request_change(services.suspend_cluster, cluster)
    customer.run(cluster)
    again = customer.request_change(services.resume_cluster, cluster)
    assert reconcile_next(cluster.pk).is_permanent
    shown = customer.view(again)
    assert (shown.state, shown.error_code) == (OperationState.FAILED, "data_gone")
    assert "No empty engine is started in its place" in shown.error_message
    assert is_absent(region, cluster)()

    gone = customer.request_change(services.request_deletion, cluster, purge=True)
    customer.run(cluster)
    assert customer.view(gone).state == OperationState.SUCCEEDED
    periodic.take_inventories()
    entry.refresh_from_db()
    assert (entry.state, entry.ended_at is not None) == (OrphanState.RESOLVED, True)


# --- Stale database ---------------------------------------------------------------------------------------------------


@pytest.fixture
def synced_customers(region: ProxiedRegion, customers: Customers) -> Iterator[Customers]:
    """Customers of a database that is not marked stale. The mark and the region record are reset afterwards."""

    def reset() -> None:
        region.cluster.kubectl("-n", "flowplane-system", "delete", "configmap/register", "--ignore-not-found")
        Installation.objects.update(stale_since=None, report={})
        Cluster.objects.filter(pause_reason=PauseReason.STALE_DATABASE).update(pause_reason="", due_at=None)

    reset()
    yield customers
    reset()


def sync_sequence(region: ProxiedRegion) -> None:
    """Advance the sequence number until the region has recorded it. A busy region may time out."""

    def is_recorded() -> bool:
        periodic.sync_region_records()
        sequence = Installation.objects.get(pk=1).sequence
        return int(region.harness.backend.read_region_record().get("beat", 0)) == sequence

    assert eventually(is_recorded, seconds=60)


def detect_stale_database() -> bool:
    periodic.sync_region_records()
    return stale_database.is_stale()


@pytest.mark.chaos
def test_stale_database_deletes_nothing_and_pauses_clusters_that_differ(
    region: ProxiedRegion, synced_customers: Customers
) -> None:
    """Nothing changes in the region until an operator has reviewed it."""
    owners = [synced_customers.new() for _ in range(4)]
    same, stopped, spared = (customer.healthy() for customer in owners[:3])
    deletion = owners[2].request_change(services.request_deletion, spared)
    for result in reconciliations(spared):
        if result.action is None:
            break
    sync_sequence(region)
    snapshot = Snapshot.of(*owners)

    owners[2].request_change(services.undo_deletion, spared)
    owners[1].request_change(services.suspend_cluster, stopped)
    newer = owners[3].healthy()
    for owner, cluster in zip(owners, (same, stopped, spared, newer), strict=True):
        owner.run(cluster)
    sync_sequence(region)
    clusters = (same, stopped, spared, newer)
    desired_states = [desired_of(cluster.pk) for cluster in clusters]
    before = [(region.uid(desired), region.uids(desired)) for desired in desired_states]
    assert "Pod/engine-0" in before[2][1]
    assert "Pod/engine-0" not in before[1][1]

    snapshot.restore()
    # The undo window has closed, and the stale database does not know that the deletion was undone.
    Cluster.objects.filter(pk=spared.pk).update(delete_after=Now() - timedelta(seconds=1))
    start = len(region.proxy.requests)
    assert eventually(detect_stale_database, seconds=60)
    for _ in range(3):
        error_codes = [reconcile_next(cluster.pk).error_code for cluster in (same, stopped, spared)]
        run_jobs("removals")
        periodic.take_inventories()

    assert error_codes == ["", "held_back", "held_back"]
    assert [(region.uid(desired), region.uids(desired)) for desired in desired_states] == before
    assert writes(region, start, "/fp-") == []
    pause_reasons = dict(Cluster.objects.filter(region=SLUG, deleted_at=None).values_list("pk", "pause_reason"))
    assert [pause_reasons.get(cluster.pk) for cluster in clusters] == [
        "",
        PauseReason.STALE_DATABASE,
        PauseReason.STALE_DATABASE,
        None,
    ]
    shown = owners[2].view(deletion)
    assert (shown.state, shown.error_code, shown.can_force) == (OperationState.RUNNING, "held_back", False)
    assert "restored from an older copy" in shown.waits_for
    assert Orphan.objects.get(cluster_id=newer.pk).state == OrphanState.FOUND

    # Only the pause prevents the deletion.
    stale_database.acknowledge(actor=OPERATOR)
    spared.refresh_from_db()
    stale_database.unpause_cluster(actor=OPERATOR, cluster=spared)
    owners[2].run(spared)
    assert is_absent(region, spared)()
    assert owners[2].view(deletion).state == OperationState.SUCCEEDED
