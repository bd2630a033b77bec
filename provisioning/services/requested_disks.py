"""Remember which disks a region was asked for. It may deliver them after their expansion has ended.

The record is the attempt of the expansion's step.
"""

from __future__ import annotations

from django.db import transaction
from django.db.models.functions import Now

from provisioning.domain.enums import OPEN_STATES, StepKind
from provisioning.domain.spec import ObservedCluster
from provisioning.errors import Fenced
from provisioning.models import Cluster, Operation, OperationStep
from provisioning.selectors import ReconcileInput
from provisioning.selectors.quota import select_requested_disks


@transaction.atomic
def record_request(operation: Operation) -> None:
    """Call this before asking the region, because a cancellation discards the reconciliation's result.

    Raises:
        Fenced: the expansion has ended meanwhile.
    """
    if not Operation.objects.select_for_update().filter(pk=operation.pk, state__in=OPEN_STATES).exists():
        raise Fenced("The expansion has ended.")
    operation.steps.filter(attempts=0).update(attempts=1)


def forget_requests(row: Cluster, *, from_mib: int = 0) -> None:
    """Free the plan's room of disks that will not arrive."""
    steps = OperationStep.objects.filter(operation__cluster=row, kind=StepKind.EXPAND_DISK)
    steps.filter(operation__changes__disk_mib__1__gte=from_mib).update(attempts=0)


def list_awaited_nodes(inputs: ReconcileInput, observed: ObservedCluster) -> list[int]:
    """Return the nodes that must have a disk before it is billed: all but those that the cluster serves without."""
    health = inputs.assess(observed)
    absent = [node_id for node_id in health.down_nodes if health.serves and not observed.node(node_id).responds]
    return [node_id for node_id in inputs.desired.node_ids if node_id not in absent]


def adopt_late_disk(inputs: ReconcileInput, observed: ObservedCluster | None) -> None:
    """Give a cluster the disk of an ended expansion once it has arrived. An open change may still replace volumes."""
    if observed is None or inputs.open_operation_id is not None:
        return
    row = inputs.row
    arrived_mib = min((observed.node(it).disk_mib for it in list_awaited_nodes(inputs, observed)), default=0)
    if arrived_mib <= row.disk_mib:
        return
    ended = select_requested_disks(row.pk).exclude(state__in=OPEN_STATES)
    if disk_mib := next((mib for mib in ended if row.disk_mib < mib <= arrived_mib), 0):
        record_arrival(row, disk_mib)


def record_arrival(row: Cluster, disk_mib: int) -> None:
    """Start billing a disk. The next reconciliation gives it to the history, and to the template for new nodes."""
    smaller = Cluster.objects.filter(pk=row.pk, fencing_token=row.fencing_token, expanded_disk_mib__lt=disk_mib)
    smaller.update(expanded_disk_mib=disk_mib, due_at=Now())
