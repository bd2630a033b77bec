"""Drain a region: each of its clusters gets a pending move, which starts in its maintenance window."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db import transaction
from django.db.models import OuterRef, Subquery

from common.errors import Conflict
from provisioning import policy
from provisioning import selectors as read
from provisioning.domain.enums import OperationKind, Phase, label_of
from provisioning.domain.placement import format_minute
from provisioning.domain.spec import Lifecycle
from provisioning.errors import InvalidSpec, NoRegionAvailable
from provisioning.models import Cluster, PendingMaintenance, Region
from provisioning.policy.kinds import MOVE_KINDS
from provisioning.policy.maintenance import GRACE, NOTICE, MaintenanceKind, MaintenanceState
from provisioning.selectors.moves import choose_target, list_targets
from provisioning.selectors.situations import situation_of
from provisioning.services.maintenance import pending
from provisioning.services.moves.warnings import MAX_NAMED, describe_lost_labels
from provisioning.services.operator.run import ActionRun
from tenants.db_time import database_now
from tenants.periodic import skip_locked

# How soon the clusters move -> the time until the deadline.
PACES = {"windows": NOTICE + GRACE, "now": timedelta(0)}
# A move that has failed is not planned again before this.
RETRY_DELAY = timedelta(hours=6)


@dataclass(frozen=True, slots=True)
class Relocation:
    """A cluster, and where it would move or why it cannot."""

    row: Cluster
    phase: Phase
    due_at: datetime | None
    outlook: str

    @property
    def phase_label(self) -> str:
        """The phase as shown to operators."""
        return label_of(self.phase)


def start_draining(run: ActionRun, region: Region, pace: str) -> None:
    """Close a locked region to new clusters, and set its moves' deadline. A repeat can only bring that forward."""
    if pace not in PACES:
        raise InvalidSpec(f"Choose one of: {', '.join(PACES)}.", field="pace")
    now = database_now()
    deadline = now + PACES[pace]
    if region.drain_deadline is not None and region.drain_deadline <= deadline:
        raise Conflict("This region is already draining.")
    region.draining_since, region.drain_deadline, region.drain_reason = (
        region.draining_since or now,
        deadline,
        run.reason,
    )
    region.save(update_fields=["draining_since", "drain_deadline", "drain_reason"])
    _cancel_moves(region)
    when = f"in their windows, by {format_minute(deadline)}" if PACES[pace] else "now, a few at a time"
    run.notes.append(f"Its clusters ({region.cluster_count:,}) move {when}.")
    if run.is_dry_run:
        run.notes += [f"“{it.row.name}”: {it.outlook}" for it in list_relocations(region, MAX_NAMED)]


def stop_draining(run: ActionRun, region: Region) -> None:
    """Cancel the moves that have not begun. A locked region is then open or closed as it was before."""
    if region.draining_since is None:
        raise Conflict("This region is not draining.")
    Region.objects.filter(pk=region.pk).update(draining_since=None, drain_deadline=None, drain_reason="")
    run.notes.append(
        f"Pending moves ({_cancel_moves(region):,}) are cancelled. Clusters that have moved stay in their new regions."
    )


def _cancel_moves(region: Region) -> int:
    return pending.cancel(PendingMaintenance.objects.filter(kind=MaintenanceKind.MOVE, source=region.pk))


@transaction.atomic
def plan_moves() -> None:
    """Give a pending move to each cluster of a draining region that lacks one, also after an undone deletion."""
    draining = Region.objects.exclude(drain_deadline=None).filter(cluster_count__gt=0, lost_since=None)
    for region in skip_locked(draining):
        assert region.drain_deadline is not None
        now = database_now()
        failed = PendingMaintenance.objects.filter(
            kind=MaintenanceKind.MOVE, state=MaintenanceState.FAILED, operation__finished_at__gt=now - RETRY_DELAY
        )
        pending.schedule(
            Cluster.objects.counted().filter(region=region).exclude(pk__in=failed.values("cluster")),
            MaintenanceKind.MOVE,
            reason=region.drain_reason,
            not_before=max(now, region.drain_deadline - GRACE),
            deadline=max(now, region.drain_deadline),
        )
    # One that its team had interrupted may have come back since the draining ended.
    pending.cancel(PendingMaintenance.objects.filter(kind=MaintenanceKind.MOVE, cluster__region__drain_deadline=None))


def list_relocations(region: Region, limit: int) -> list[Relocation]:
    """Return a region's oldest clusters. Three queries. For operators."""
    moves = PendingMaintenance.objects.filter(
        cluster=OuterRef("pk"), kind=MaintenanceKind.MOVE, state=MaintenanceState.WAITING
    )
    rows = read.with_operation(Cluster.objects.live().filter(region=region))
    rows = rows.select_related("organization", "size", "region").annotate(moves_at=Subquery(moves.values("due_at")[:1]))
    targets = list_targets()
    return [
        Relocation(row, read.phase_of(row), row.moves_at, _describe_outlook(row, targets))
        for row in rows.order_by("created_at")[:limit]
    ]


def _describe_outlook(row: Any, targets: Sequence[Region]) -> str:
    if row.drill_of_id is not None or (row.lifecycle == Lifecycle.DELETED and not row.is_deletion_paused):
        return "It will be deleted, so it does not move."
    if row.open_operation_kind in MOVE_KINDS:
        return "It is moving now."
    change = OperationKind.RECOVER if row.region.lost_since else OperationKind.MOVE
    if refusal := policy.change_refusal(change, situation_of(row, now=row.now, operation_kind=None)):
        return refusal.message
    try:
        target = choose_target(row, targets)
    except NoRegionAvailable as error:
        return error.message
    target.cluster_count += 1
    return f"It can go to “{target.pk}”. {describe_lost_labels(row.region, target)}".strip()
