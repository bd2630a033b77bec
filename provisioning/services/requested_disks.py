"""Remember which disks a region was asked for. It may deliver them after their expansion has ended.

The record is the attempt of the expansion's step.
"""

from __future__ import annotations

from django.db import transaction
from django.db.models.functions import Now

from provisioning.domain.enums import OPEN_STATES, OperationKind, StepKind
from provisioning.domain.spec import ObservedCluster
from provisioning.errors import Fenced
from provisioning.models import Cluster, Operation, OperationStep
from provisioning.policy.ranks import is_leaving_region
from provisioning.selectors import ReconcileInput
from provisioning.selectors.quota import IS_REFUSED, select_requested_disks
from provisioning.services.outcomes import ReconcileResult


@transaction.atomic
def record_request(operation: Operation) -> None:
    """Call this before asking the region, because a cancellation discards the reconciliation's result.

    Raises:
        Fenced: the expansion has ended meanwhile.
    """
    if not Operation.objects.select_for_update().filter(pk=operation.pk, state__in=OPEN_STATES).exists():
        raise Fenced("The expansion has ended.")
    operation.steps.filter(attempts=0).update(attempts=1)


def record_expansion(inputs: ReconcileInput, expansion: Operation) -> None:
    """Give the cluster the disk of an expansion that has succeeded."""
    record_arrival(inputs.row, expansion.changes["disk_mib"][1])


def forget_earlier_requests(inputs: ReconcileInput, move: Operation) -> None:
    """Forget the requests for the volumes that a cluster has left behind in another region."""
    steps = OperationStep.objects.filter(operation__cluster=inputs.row, kind=StepKind.EXPAND_DISK)
    steps.filter(operation__created_at__lte=move.created_at).update(attempts=0)


def forget_smaller_requests(inputs: ReconcileInput, _resize: Operation) -> None:
    """Forget the requests that a larger size has made void."""
    steps = OperationStep.objects.filter(operation__cluster=inputs.row, kind=StepKind.EXPAND_DISK)
    steps.filter(operation__changes__disk_mib__1__lte=inputs.row.size.disk_mib).update(attempts=0)


def forget_refusals(row: Cluster) -> None:
    """Call this before a resize. Its volumes outlast a rollback, and must not pass for those of a refused expansion."""
    if not row.uneven_disks_mib:
        refused = row.operations.filter(IS_REFUSED)
        OperationStep.objects.filter(operation__in=refused, kind=StepKind.EXPAND_DISK).update(attempts=0)


def list_awaited_nodes(inputs: ReconcileInput, observed: ObservedCluster, *, has_acted: bool) -> list[int]:
    """Return the nodes that must have a disk before the cluster gets it.

    Left out are those that the cluster serves without, and those that a resize has yet to add. An action since the
    observation may have added them, with the earlier disk.
    """
    health = inputs.assess(observed)
    absent = [node_id for node_id in health.down_nodes if health.serves and not observed.node(node_id).responds]
    awaited = [node_id for node_id in inputs.desired.node_ids if node_id not in absent]
    existing = [node_id for node_id in awaited if observed.node(node_id).running or observed.node(node_id).disk_mib]
    return existing if existing and not has_acted else awaited


def adopt_late_disks(inputs: ReconcileInput, result: ReconcileResult) -> None:
    """Bill each volume that has grown, and give the cluster an ended expansion's disk once its nodes have it."""
    row, observed = inputs.row, result.observed
    if observed is None or not observed.nodes or is_leaving_region(inputs.situation):
        return
    if not row.uneven_disks_mib and all(node.disk_mib <= row.disk_mib for node in observed.nodes):
        return
    requested = [mib for mib in select_requested_disks(row.pk) if mib > row.disk_mib]
    disks = {it: _choose_billed_mib(row, observed.node(it).disk_mib, requested) for it in inputs.desired.node_ids}
    uneven_mib = sum(disks.values()) if max(disks.values()) > row.disk_mib else 0
    if uneven_mib != row.uneven_disks_mib:
        Cluster.objects.filter(pk=row.pk, fencing_token=row.fencing_token).update(uneven_disks_mib=uneven_mib)
    awaited = list_awaited_nodes(inputs, observed, has_acted=result.executed)
    arrived_mib = min((disks[node_id] for node_id in awaited), default=0)
    if arrived_mib > row.disk_mib and all(it.kind != OperationKind.EXPAND_DISK for it in inputs.side_operations):
        record_arrival(row, arrived_mib)


def _choose_billed_mib(row: Cluster, capacity_mib: int, requested: list[int]) -> int:
    """A region may give a volume more than the team has asked for, which is free."""
    return max((mib for mib in requested if mib <= capacity_mib), default=min(capacity_mib, row.disk_mib))


def record_arrival(row: Cluster, disk_mib: int) -> None:
    """Start billing a disk. The next reconciliation gives it to the history, and to the template for new nodes."""
    smaller = Cluster.objects.filter(pk=row.pk, fencing_token=row.fencing_token, expanded_disk_mib__lt=disk_mib)
    smaller.update(expanded_disk_mib=disk_mib, due_at=Now())
