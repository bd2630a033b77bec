"""Expand a cluster's disks. The operation holds the target, and the cluster gets it only once the space is there."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from provisioning.domain.enums import OPEN_STATES, OperationKind, StepKind
from provisioning.domain.sizing import MIB_PER_GIB
from provisioning.errors import OperationInProgress
from provisioning.models import Cluster, Operation
from provisioning.policy.kinds import NO_OP_KIND
from provisioning.services.changes import lock_for_change, save_change
from provisioning.services.validating import limits, spending
from provisioning.services.validating.ceilings import clean_disk
from provisioning.services.validating.validation import ValidatedChange
from tenants.actor import Actor


@transaction.atomic
def expand_disk(*, actor: Actor, cluster_id: UUID, disk_gib: int, expected_generation: int | None = None) -> Operation:
    """Give each node a larger disk, without a restart. A repeated request returns the expansion in progress.

    Raises:
        InvalidSpec: the disk would shrink.
        LimitReached: the plan has no room for it.
    """
    row, _ = lock_for_change(actor, cluster_id, expected_generation, OperationKind.EXPAND_DISK)
    if current := row.operations.filter(kind=OperationKind.EXPAND_DISK, state__in=OPEN_STATES).first():
        if current.changes["disk_mib"][1] == disk_gib * MIB_PER_GIB:
            return current
        raise OperationInProgress("The disk is being expanded already. Wait for that to finish, or cancel it.")
    return save_change(actor, row, _validate(actor, row, disk_gib))


def check_retry(actor: Actor, operation: Operation) -> None:
    """Admit a failed expansion again. One that the region has refused holds no room in the plan."""
    row, _ = lock_for_change(actor, operation.cluster_id, None, OperationKind.EXPAND_DISK)
    _validate(actor, row, operation.changes["disk_mib"][1] // MIB_PER_GIB)


def _validate(actor: Actor, row: Cluster, disk_gib: int) -> ValidatedChange:
    disk_mib = clean_disk(row, disk_gib, field="disk_gib")
    if disk_mib == row.disk_mib:
        _require_arrival(row)
        return ValidatedChange(NO_OP_KIND, {}, {}, steps=())
    if not row.was_healthy or row.is_recovering:
        raise OperationInProgress("The disk can be expanded once the cluster has run in its region.")
    limits.require_capacity_to_resize(row, row.size, disk_mib)
    if row.previous_size is not None and row.previous_size.nodes > row.size.nodes:
        # A rollback ignores the plan, and would give this disk to more nodes.
        limits.require_capacity_to_resize(row, row.previous_size, disk_mib)
    changes = {"disk_mib": [row.disk_mib, disk_mib]}
    spending.check_change(actor, row, OperationKind.EXPAND_DISK, {}, changes)
    return ValidatedChange(OperationKind.EXPAND_DISK, {}, changes, (StepKind.EXPAND_DISK,))


def _require_arrival(row: Cluster) -> None:
    """Refuse to report success for a disk that only an unfinished resize promises."""
    earlier = row.size_until_disk or row.previous_size
    if earlier is not None and max(earlier.disk_mib, row.expanded_disk_mib) < row.disk_mib:
        raise OperationInProgress("An unfinished resize brings this disk. Wait for it, or choose a larger one.")
