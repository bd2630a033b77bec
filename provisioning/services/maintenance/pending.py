"""Schedule, start and cancel pending maintenance. The lock order is organization, cluster, maintenance."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime

from django.db.models import QuerySet

from provisioning.models import Cluster, Operation, PendingMaintenance
from provisioning.policy.maintenance import MAX_PER_REGION, REMINDER, UNFINISHED, MaintenanceKind, MaintenanceState
from provisioning.selectors.maintenance import planned_start
from provisioning.services.maintenance.kinds import KINDS, STARTERS
from tenants.actor import Actor


def schedule(
    clusters: QuerySet[Cluster],
    kind: MaintenanceKind,
    *,
    reason: str,
    not_before: datetime,
    deadline: datetime | None,
    target: str = "",
    max_parallel: int = MAX_PER_REGION,
) -> list[PendingMaintenance]:
    """Give maintenance to each of these clusters that has none of this kind unfinished. Two statements.

    The usual dates are `NOTICE` from now, and `GRACE` after that. With both now, it ignores the windows. The caller
    holds a lock that keeps others from scheduling the same.
    """
    taken = PendingMaintenance.objects.filter(kind=kind, state__in=UNFINISHED).values("cluster")
    rows = [
        PendingMaintenance(
            organization_id=cluster.organization_id,
            cluster=cluster,
            kind=kind,
            source=getattr(cluster, KINDS[kind].source_field),
            target=target,
            reason=reason,
            not_before=not_before,
            deadline=deadline,
            max_parallel=max_parallel,
        )
        for cluster in clusters.exclude(pk__in=taken).select_related("window")
    ]
    for row in rows:
        row.due_at = planned_start(row, not_before)
    return PendingMaintenance.objects.bulk_create(rows)


def cancel(rows: QuerySet[PendingMaintenance]) -> int:
    """Cancel those that have not started, and return their number. One statement."""
    # The state is outside the subquery, so that it is checked again after a wait for the row's lock.
    waiting = PendingMaintenance.objects.filter(pk__in=rows.values("pk"), state=MaintenanceState.WAITING)
    return waiting.update(state=MaintenanceState.CANCELLED)


def replan(rows: Iterable[PendingMaintenance], now: datetime) -> None:
    """Save the dates of locked rows, with their next start. One that is far away again gets another reminder."""
    rows = list(rows)
    for row in rows:
        row.due_at = planned_start(row, now)
        row.is_reminded = row.is_reminded and row.due_at is not None and row.due_at <= now + REMINDER
    # An upsert, because `bulk_update` takes quadratic time.
    fields = ["state", "operation", "not_before", "deadline", "due_at", "is_reminded", "refusal"]
    PendingMaintenance.objects.bulk_create(rows, update_conflicts=True, unique_fields=["id"], update_fields=fields)


def is_needed(row: PendingMaintenance) -> bool:
    """Return whether the cluster is still where this would take it from."""
    return bool(getattr(row.cluster, KINDS[row.kind].source_field) == row.source)


def start(actor: Actor, row: PendingMaintenance) -> Operation:
    """Request a locked row's operation. One transaction has both, so a crash neither loses nor repeats it."""
    row.operation = operation = STARTERS[row.kind](actor, row)
    row.state, row.refusal = MaintenanceState.STARTED, ""
    row.save()
    return operation
